#!/usr/bin/env bats
# packaging/publish.sh, with the real gh, git and buildah. GitHub and its registry are a server on loopback
# (tools/github_api.py), and the repository there is a bare one.
# bats file_tags=once

load ../lib/helpers
load ../lib/recipes

setup_file() { make_certificates; }

# start_github: starts the server in ./github, and makes ./repo, a clone of ./origin.git with the scripts.
start_github() {
    command -v gh >/dev/null || skip 'there is no gh here'
    mkdir github
    background env -C github python3 "$TESTS/tools/github_api.py" "$CERTS" sesame
    SERVER=$!
    until_true 30 test -e github/port
    HOST=127.0.0.1:$(<github/port)
    unset "${!GH_@}" "${!GIT_@}"
    export GITHUB_SERVER_URL=https://$HOST GITHUB_REPOSITORY=Team/Locks GITHUB_ACTOR=someone
    export GITHUB_OUTPUT=$PWD/outputs VLOCK_REGISTRY=$HOST VLOCK_IMAGE_BASE=$HOST/base:1
    export GH_TOKEN=sesame GH_NO_UPDATE_NOTIFIER=1 GH_TELEMETRY=false
    export SSL_CERT_FILE=$CERTS/ca.crt CURL_CA_BUNDLE=$CERTS/ca.crt no_proxy=127.0.0.1 NO_PROXY=127.0.0.1
    export GIT_{AUTHOR,COMMITTER}_{NAME=a,EMAIL=a@example.org}
    git init -q --bare origin.git
    git init -q -b main repo
    git -C repo remote add origin "$PWD/origin.git"
    cp -R "$TESTS"/../{packaging,.gitignore} repo
}

teardown() {
    [ -z "${SERVER-}" ] || { kill "$SERVER" && wait "$SERVER"; } || :
    end_processes
}

# commit_version VERSION: commits a CMakeLists.txt and a CHANGELOG.md for VERSION.
commit_version() {
    echo "project(vlock VERSION $1 LANGUAGES C" >repo/CMakeLists.txt
    printf '%s\n' '# Changelog' '' '## 99.0.0 - 2030-01-01' 'Later.' '' "## $1 - 2027-01-01" '' \
        'See [Upgrading](docs/upgrading.md#steps) and [this](https://example.org/a).' '' '### Added' '' \
        '- A thing.' '' '## 0.0.1 - 2020-01-01' 'Earlier.' >repo/CHANGELOG.md
    git -C repo add .
    git -C repo commit -q --allow-empty -m "$1"
}

# make_release_files VERSION: fills repo/build/dist as release.sh does. Each program is a text file that
# names its architecture.
make_release_files() {
    local machine top dist=$PWD/repo/build/dist
    rm -rf "$dist"
    sh repo/packaging/source.sh "$dist"
    for machine in x86_64 aarch64; do
        top=vlock-static-$1-linux-$machine
        mkdir -p "$top"/{bin,share/doc/valkey-lock/licenses}
        echo "$machine" | tee "$top"/{bin/vlock,LICENSE} >"$top/share/doc/valkey-lock/licenses/Apache-2.0"
        chmod 755 "$top/bin/vlock"
        tar -czf "$dist/$top.tar.gz" "$top"
    done
    (cd "$dist" && sha256sum -- *.tar.gz >SHA256SUMS)
    mkdir "$dist/github-action"
}

# tag_version VERSION: commits VERSION, pushes its tag, and makes the release files.
tag_version() {
    commit_version "$1"
    git -C repo tag -a -m "vlock $1" "v$1"
    git -C repo push -q origin "v$1"
    make_release_files "$1"
}

# publish_step STATUS STEP TAG: runs publish.sh, which must exit with STATUS and must not print the token.
publish_step() {
    observe sh repo/packaging/publish.sh "${@:2}"
    [ "$status" -eq "$1" ]
    hides sesame
}

# publish_version VERSION: tags and publishes VERSION, without a container image.
publish_version() {
    tag_version "$1"
    publish_step 0 draft "v$1"
    publish_step 0 finish "v$1"
}

# query_releases FILTER: applies a jq filter to the server's list of releases.
query_releases() { jq -r "$1" github/releases.json; }
remote_commit_of() { git -C origin.git rev-parse --quiet --verify "$1^{commit}"; }
github_got_no_writes() { not grep -v '^GET \|^HEAD \|^POST /api/graphql' github/requests; }

@test "a release is a draft until it has all files, and then is published with its notes and the tag v1" {
    start_github
    tag_version 1.4.0
    publish_step 0 draft v1.4.0
    [ "$(query_releases '.[] | "\(.tag_name) \(.draft) \(.name)"')" = 'v1.4.0 true vlock 1.4.0' ]
    not remote_commit_of v1
    publish_step 0 finish v1.4.0
    [ "$(query_releases '.[] | "\(.tag_name) \(.draft) \(.make_latest)"')" = 'v1.4.0 false true' ]
    [ "$(query_releases '[.[].assets[].name] | sort | join(" ")')" = \
        "SHA256SUMS vlock-1.4.0.tar.gz $(echo vlock-static-1.4.0-linux-{aarch64,x86_64}.tar.gz)" ]
    [ "$(query_releases '.[].body')" = "$(printf '%s\n' \
        "See [Upgrading](https://$HOST/Team/Locks/blob/v1.4.0/docs/upgrading.md#steps) and [this](https://example.org/a)." \
        '' '### Added' '' '- A thing.')" ]
    [ "$(remote_commit_of v1)" = "$(remote_commit_of v1.4.0)" ]
}

# each_download_gives 0|1: ./download succeeds or fails, each time in a new folder of ./downloads: with the system's tools,
# with curl and BusyBox's tools, and with BusyBox's wget in place of curl, which needs openssl as the page says.
each_download_gives() {
    rm -rf downloads
    mkdir -p downloads/{system,curl,wget} curl openssl
    for program in curl openssl; do ln -sf "$(command -v $program)" $program; done
    grep -F 'write `wget` in place of `curl` and its options' "$TESTS/../docs/install.md"
    sed -E 's/^curl( -[-A-Za-z]+)+/wget/; s/127.0.0.1/localhost/' download >download-wget # it verifies only names
    observe env -C downloads/system sh ../../download
    ((!!status == $1))
    observe env -C downloads/curl PATH="$PWD/curl:$PWD/busybox" sh ../../download
    ((!!status == $1))
    observe env -C downloads/wget PATH="$PWD/openssl:$PWD/busybox" sh ../../download-wget
    ((!!status == $1))
}

@test "the manual's commands download and verify a release, also with BusyBox, and stop at a damaged, missing or unlisted file" {
    command -v curl >/dev/null || skip 'there is no curl here'
    start_github
    publish_version 1.4.0
    sed -n '/^## From a release/,/^#/s/^    //p' "$TESTS/../docs/install.md" |
        sed "s|^repository=.*|repository=https://$HOST/Team/Locks|; s|^version=.*|version=1.4.0|" >download
    grep -q "^repository=https://$HOST" download
    link_busybox
    each_download_gives 0
    for folder in downloads/*; do
        cmp "$folder"/vlock-static-*.tar.gz "repo/build/dist/vlock-static-1.4.0-linux-$(uname -m).tar.gz"
    done
    SSL_CERT_FILE=/dev/null CURL_CA_BUNDLE=/dev/null each_download_gives 1
    sums=$(echo github/store/*SHA256SUMS)
    cp "$sums" sums
    grep -v "static.*$(uname -m)" sums >"$sums"
    each_download_gives 1
    cp sums "$sums"
    truncate -s 100 github/store/*vlock-static*
    each_download_gives 1
    rm github/store/*vlock-static*
    each_download_gives 1
}

@test "the release steps of CONTRIBUTING.md push the tag and its branch, or nothing if the version is wrong" {
    start_github
    commit_version 1.4.0
    steps=$(sed -n '/^   ```sh/,/^   ```$/{/```/d;p}' "$TESTS/../CONTRIBUTING.md")
    not env -C repo VERSION=1.5.0 sh -c "$steps"
    [ -z "$(git -C origin.git for-each-ref)" ]
    env -C repo VERSION=1.4.0 sh -c "$steps"
    [ "$(remote_commit_of v1.4.0)" = "$(remote_commit_of main)" ]
}

@test "a tag is refused unless it fits the commit, the version and the changelog" {
    start_github
    tag_version 1.4.0
    publish_step 0 check v1.4.0
    [ "${lines[-1]}" = '- A thing.' ]
    for tag in v1 1.4.0 v1.4.0-rc1 ''; do
        publish_step 1 draft "$tag"
        says 'write vX.Y.Z'
    done
    git -C repo tag v1.5.0
    publish_step 1 draft v1.5.0
    says 'CMakeLists.txt has the version 1.4.0'
    sed -i 's/^## 1.4.0 /## 1.4.01 /' repo/CHANGELOG.md
    publish_step 1 draft v1.4.0
    says 'CHANGELOG.md has no section'
    commit_version 1.4.0
    publish_step 1 draft v1.4.0
    says 'not on the commit that is checked out'
    rm -rf repo/.git
    publish_step 1 check v1.4.0
    says 'no git checkout'
    [ ! -s github/requests ]
}

@test "damaged files, missing files and those of another commit are refused" {
    start_github
    commit_version 1.4.0
    make_release_files 1.4.0
    mv repo/build/dist earlier
    tag_version 1.4.0
    publish_step 1 draft v1.4.0 earlier
    says 'another commit'
    echo >>repo/build/dist/vlock-1.4.0.tar.gz
    publish_step 1 draft v1.4.0
    says 'missing or damaged'
    sed -i '/ vlock-1.4.0.tar.gz/d' repo/build/dist/SHA256SUMS
    publish_step 1 draft v1.4.0
    says 'lacks vlock-1.4.0.tar.gz'
    github_got_no_writes
}

@test "a tag that was moved or deleted during the build is not published" {
    start_github
    tag_version 1.4.0
    publish_step 0 draft v1.4.0
    git -C repo push -q -f origin "$(git -C repo commit-tree -m other 'HEAD^{tree}'):refs/tags/v1.4.0"
    publish_step 1 finish v1.4.0
    says 'on the server, the tag v1.4.0 is not on this commit'
    git -C origin.git tag -d v1.4.0
    publish_step 1 finish v1.4.0
    [ "$(query_releases '.[].draft')" = true ]
    git -C repo push -q origin HEAD:refs/tags/v1.4.0 # not annotated
    publish_step 0 finish v1.4.0
}

@test "after a failed upload nothing is published, and a second run completes the release" {
    start_github
    tag_version 1.4.0
    publish_step 1 finish v1.4.0
    says 'there is no draft'
    echo 'uploads.*aarch64' >github/refuse
    publish_step 1 draft v1.4.0
    publish_step 1 finish v1.4.0
    [ "$(query_releases 'all(.draft)')" = true ]
    not remote_commit_of v1
    rm github/refuse
    publish_step 0 draft v1.4.0
    publish_step 0 draft v1.4.0
    publish_step 0 finish v1.4.0
    [ "$(query_releases '.[] | "\(.draft) \(.assets | length)"')" = 'false 4' ]
}

@test "a second run leaves a published release unchanged, even if the request for the list of releases fails" {
    start_github
    publish_version 1.4.0
    : >github/requests
    for name in draft image finish; do publish_step 0 $name v1.4.0; done
    echo '^GET .*/releases$' >github/refuse
    for name in draft image finish; do publish_step 1 $name v1.4.0; done
    github_got_no_writes
    [ ! -e outputs ]
}

@test "v1 does not move to a release that was published by hand, without its files" {
    start_github
    tag_version 1.4.0
    GH_ENTERPRISE_TOKEN=$GH_TOKEN gh release create v1.4.0 --repo "$HOST/Team/Locks" --notes 'by hand'
    for name in draft image finish; do
        publish_step 1 $name v1.4.0
        says 'published without SHA256SUMS'
    done
    not remote_commit_of v1
}

@test "the tag of a major version and the latest release only move forward" {
    start_github
    for version in 1.9.0 1.10.0 1.9.1; do publish_version $version; done
    [ "$(remote_commit_of v1)" = "$(remote_commit_of v1.10.0)" ]
    tag_version 1.99.0
    publish_step 0 draft v1.99.0
    for version in 10.0.0 1.10.1; do publish_version $version; done
    [ "$(remote_commit_of v1) $(remote_commit_of v10)" = "$(remote_commit_of v1.10.1) $(remote_commit_of v10.0.0)" ]
    [ "$(query_releases '[.[] | select(.make_latest == "true").tag_name] | join(" ")')" = 'v1.9.0 v1.10.0 v10.0.0' ]
    git -C repo switch -q --detach v1.10.0
    publish_step 0 finish v1.10.0
    [ "$(remote_commit_of v1)" = "$(remote_commit_of v1.10.1)" ]
}

@test "a patch release with two digits is later than one with a single digit" {
    start_github
    for version in 1.5.9 1.5.10 1.5.1; do publish_version $version; done
    [ "$(remote_commit_of v1)" = "$(remote_commit_of v1.5.10)" ]
    [ "$(query_releases '[.[] | select(.make_latest == "true").tag_name] | join(" ")')" = 'v1.5.9 v1.5.10' ]
}

@test "if the server refuses to move v1, the release stays published, and the advised command moves it" {
    start_github
    tag_version 1.4.0
    publish_step 0 draft v1.4.0
    printf '#!/bin/sh\nexit 1\n' | install /dev/stdin origin.git/hooks/pre-receive
    publish_step 1 finish v1.4.0
    [ "$(query_releases '.[].draft')" = false ]
    rm origin.git/hooks/pre-receive
    (cd repo && sh -c "${stderr##*was not moved: run }")
    [ "$(remote_commit_of v1)" = "$(remote_commit_of v1.4.0)" ]
}

# push_base_image ARCHITECTURE...: pushes a base image to the test's registry. Its only file names its architecture.
push_base_image() {
    local architecture container
    command -v buildah >/dev/null || skip 'there is no buildah here'
    ((EUID == 0)) || skip 'buildah needs root here'
    printf '[storage]\ndriver = "vfs"\ngraphroot = "%s/images"\nrunroot = "%s/run"\n' "$PWD" "$PWD" >storage.conf
    export CONTAINERS_STORAGE_CONF=$PWD/storage.conf
    buildah manifest create base
    for architecture; do
        container=$(buildah from scratch)
        echo "$architecture" >base-file
        buildah copy "$container" base-file /
        buildah config --arch "$architecture" --cmd /bin/sh "$container"
        buildah manifest add base "containers-storage:$(buildah commit -q --rm "$container")"
    done
    buildah manifest push --all --rm --creds someone:sesame base "docker://$VLOCK_IMAGE_BASE"
}

# bats test_tags=all
@test "the image has the right program and base for each architecture, and the step outputs its digest" {
    start_github
    push_base_image amd64 arm64
    tag_version 1.4.0
    publish_step 0 image v1.4.0
    digest=$(sha256sum <github/store/team%2Flocks%2Fmanifests%2F1.4.0)
    [ "$(<outputs)" = "name=$HOST/team/locks"$'\n'"digest=sha256:${digest%% *}" ]
    publish_step 0 image v1.4.0
    [ "$(sha256sum <github/store/team%2Flocks%2Fmanifests%2F1.4.0)" = "$digest" ]
    for pair in amd64:x86_64 arm64:aarch64; do
        container=$(buildah from --pull-always --arch "${pair%:*}" "$HOST/team/locks:1.4.0")
        root=$(buildah mount "$container")
        [ "$(<"$root/base-file"):$(<"$root/usr/bin/vlock")" = "$pair" ]
        [ "$(stat -c '%a %u' "$root"/usr{,/bin/vlock} | uniq)" = '755 0' ]
        ls "$root"/usr/share/doc/valkey-lock/{copyright,licenses/Apache-2.0}
        buildah inspect --type container "$container" | jq -e --arg commit "$(remote_commit_of v1.4.0)" '.OCIv1.config |
            .Entrypoint == ["vlock"] and .Cmd == null and .Labels["org.opencontainers.image.revision"] == $commit'
    done
    not grep -rl "sesame\|$(printf someone:sesame | base64)" run images outputs
}

# bats test_tags=all
@test "no image is pushed if the base image lacks an architecture, and a refused push outputs no digest" {
    start_github
    push_base_image amd64
    tag_version 1.4.0
    observe sh repo/packaging/publish.sh image v1.4.0
    [ "$status" -ne 0 ]
    says arm64
    not grep team/locks github/requests
    push_base_image amd64 arm64
    echo '^PUT /v2/team/locks/manifests/1.4.0' >github/refuse
    observe sh repo/packaging/publish.sh image v1.4.0
    [ "$status" -ne 0 ]
    grep -f github/refuse github/requests
    [ ! -e outputs ]
}
