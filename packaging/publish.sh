#!/bin/sh
# publish.sh STEP TAG [DIR]: publishes the release that release.sh has made in DIR (default: build/dist) on
# GitHub. Run it in a checkout of TAG. .github/workflows/release.yml calls the steps in this order:
#
#   check    TAG is vX.Y.Z, names this commit and its version, and has a section in CHANGELOG.md. Prints
#            that section, which becomes the notes. Needs neither DIR nor GitHub.
#   draft    makes a draft release with the notes and the files. Replaces the draft of an earlier run.
#   image    pushes the image REGISTRY/OWNER/REPOSITORY:X.Y.Z (image.sh). Appends its `name` and `digest`
#            to $GITHUB_OUTPUT.
#   finish   publishes the draft. Then moves the tag vX here, unless a later X.Y.Z is published.
#
# Each step may be repeated. Once the release is published, no step changes it or its image, and `finish`
# only moves vX. The steps take these variables:
#
#   GITHUB_SERVER_URL, GITHUB_REPOSITORY   where the repository is, as GitHub sets them
#   GH_TOKEN                               for gh and the registry
#   VLOCK_REGISTRY, GITHUB_ACTOR           for `image`: the registry's host, and the user there
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
case $#:${1-} in
    [23]:check | [23]:draft | [23]:image | [23]:finish) ;;
    *) die "usage: publish.sh check|draft|image|finish TAG [DIR]" ;;
esac
step=$1 tag=$2 version=${2#v}
case ${3-} in
    '') dist=$(dirname "$here")/build/dist ;;
    /*) dist=$3 ;;
    *) dist=$PWD/$3 ;;
esac
cd "$here/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

# In a container, the checkout belongs to another user.
git() { command git -c safe.directory='*' "$@"; }

release_tag='v[0-9]+\.[0-9]+\.[0-9]+'

# The section of this version, without its heading.
changes() {
    awk -v version="$version" '/^## / { inside = $2 == version; next } inside && (begun || NF) { begun = 1; print }' \
        CHANGELOG.md
}

check_tag() {
    say "$tag" | grep -qxE "$release_tag" || die "'$tag' is not the tag of a release: write vX.Y.Z"
    [ -e .git ] || die "this is no git checkout: install git, and clone the repository"
    commit=$(git rev-parse HEAD)
    [ "$(git rev-parse --quiet --verify "refs/tags/$tag^{commit}")" = "$commit" ] ||
        die "the tag $tag is not on the commit that is checked out"
    built=$(sed -n 's/^project(vlock VERSION \([0-9.]*\) .*/\1/p' CMakeLists.txt)
    [ "$built" = "$version" ] || die "the tag is $tag, but CMakeLists.txt has the version $built"
    [ -n "$(changes)" ] || die "CHANGELOG.md has no section '## $version - DATE'"
}

# first_missing LIST: prints an essential file that the file LIST does not name. The GitHub action downloads
# the checksums and the static tarballs by these names.
first_missing() {
    printf '%s\n' SHA256SUMS "vlock-$version.tar.gz" "vlock-static-$version-linux-x86_64.tar.gz" \
        "vlock-static-$version-linux-aarch64.tar.gz" | grep -vxFf "$1" | head -n 1
}

# Writes the names of the release's files, sorted, to $work/files.
check_files() {
    (cd "$dist" && sha256sum --quiet --strict --check SHA256SUMS) ||
        die "the files in $dist are missing or damaged: run packaging/release.sh"
    { sed 's/^[0-9a-f]*  //' "$dist/SHA256SUMS" && say SHA256SUMS; } | LC_ALL=C sort >"$work/files"
    file=$(first_missing "$work/files")
    [ -z "$file" ] || die "$dist/SHA256SUMS lacks $file: run packaging/release.sh"
    gzip -dc "$dist/vlock-$version.tar.gz" >"$work/source.tar"
    [ "$(git get-tar-commit-id <"$work/source.tar")" = "$commit" ] ||
        die "the files in $dist are those of another commit: run packaging/release.sh"
}

# The tag may have been moved or deleted since the build began. An annotated tag has a second line.
check_remote_tag() {
    git ls-remote origin "refs/tags/$tag" "refs/tags/$tag^{}" >"$work/remote"
    [ "$(tail -n 1 "$work/remote" | cut -f 1)" = "$commit" ] ||
        die "on the server, the tag $tag is not on this commit: nothing is published"
}

# Writes a line "TAG draft|prerelease|published" for each release to $work/releases, and sets `state` to
# that of TAG, or to nothing. Unlike `gh release view`, this tells a missing release from a failed request.
read_releases() {
    gh api --paginate "repos/$GITHUB_REPOSITORY/releases" --jq '.[] | .tag_name + " " +
        (if .draft then "draft" elif .prerelease then "prerelease" else "published" end)' >"$work/releases"
    state=$(awk -v tag="$tag" '$1 == tag { print $2 == "draft" ? $2 : "published" }' "$work/releases" | sort | tail -n 1)
}

# Writes the names of the files that GitHub has of TAG to $work/uploaded.
read_uploaded() {
    gh release view "$tag" --json assets --jq '.assets[] | select(.state == "uploaded") | .name' >"$work/uploaded"
}

# is_newest PREFIX: of the published releases whose tags begin so, none is later than TAG.
is_newest() {
    [ "$({ say "$tag" && sed -En "s/^($release_tag) published\$/\\1/p" "$work/releases"; } |
        grep "^$1" | sort -V | tail -n 1)" = "$tag" ]
}

draft() {
    # On the page of a release, a relative link would lead nowhere.
    changes | sed -E "s|\]\(([^):#][^):]*)\)|]($home/blob/$tag/\1)|g" >"$work/notes.md"
    [ -z "$state" ] || gh release delete "$tag" --yes
    (cd "$dist" && xargs gh release create "$tag" --draft --verify-tag --title "vlock $version" \
        --notes-file "$work/notes.md" -- <"$work/files") || die "the draft is not complete: run this step again"
}

image() {
    : "${VLOCK_REGISTRY:?}" "${GITHUB_ACTOR:?}"
    name=$(say "$VLOCK_REGISTRY/$GITHUB_REPOSITORY" | tr '[:upper:]' '[:lower:]')
    label=org.opencontainers.image
    sh packaging/image.sh "$dist" "localhost/vlock:$version" "$label.source=$home" "$label.version=$version" \
        "$label.revision=$commit"
    printf %s "$GH_TOKEN" |
        buildah login --authfile "$work/auth.json" --username "$GITHUB_ACTOR" --password-stdin "$VLOCK_REGISTRY"
    buildah manifest push --quiet --all --authfile "$work/auth.json" --digestfile "$work/digest" \
        "localhost/vlock:$version" "docker://$name:$version"
    # With --digestfile, buildah 1.28 exits with 0 after a failed push, and leaves the file empty.
    digest=$(grep -xE 'sha256:[0-9a-f]{64}' "$work/digest") ||
        die "$name:$version was not pushed: check that the token may write this package"
    say "pushed $name:$version@$digest"
    [ -z "${GITHUB_OUTPUT-}" ] || printf 'name=%s\ndigest=%s\n' "$name" "$digest" >>"$GITHUB_OUTPUT"
}

publish_draft() {
    [ -n "$state" ] || die "there is no draft of $tag: run the step draft first"
    # GitHub can make a published release immutable, so a missing file could never be added.
    read_uploaded
    LC_ALL=C sort "$work/uploaded" | cmp -s - "$work/files" ||
        die "the draft of $tag does not have the files of $dist: run the step draft again"
    latest=false
    if is_newest v; then latest=true; fi
    gh release edit "$tag" --draft=false --latest=$latest
}

# The tag for `uses: ...@v1`. It must never have a release of its own, which could make it immutable.
move_major_tag() {
    major=${tag%%.*}
    if ! is_newest "$major\\."; then
        say "$major stays where it is, because a later release is published"
    elif ! git push --quiet --force origin "$commit:refs/tags/$major"; then
        # A workflow's token may not push a tag whose workflow files differ from those of every branch.
        die "$tag is published, but $major was not moved: run git push --force origin $commit:refs/tags/$major"
    fi
}

check_tag
if [ "$step" = check ]; then
    changes
    exit
fi

: "${GITHUB_SERVER_URL:?}" "${GITHUB_REPOSITORY:?}" "${GH_TOKEN:?}"
home=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
export GH_HOST="${GITHUB_SERVER_URL#*://}"
export GH_ENTERPRISE_TOKEN="${GH_ENTERPRISE_TOKEN:-$GH_TOKEN}" # gh ignores GH_TOKEN for an Enterprise Server
export GH_REPO="$GH_HOST/$GITHUB_REPOSITORY"
check_remote_tag
read_releases
if [ "$state" = published ]; then
    # A release that is made on GitHub's page also creates its tag, and so starts the workflow.
    read_uploaded
    file=$(first_missing "$work/uploaded")
    [ -z "$file" ] || die "$tag is published without $file: release a new version, and only push its tag"
    say "$tag is published already, and stays as it is"
else
    check_files
    case $step in
        draft) draft ;;
        image) image ;;
        finish) publish_draft ;;
    esac
fi
[ "$step" != finish ] || move_major_tag
