#!/bin/sh
# image.sh DIR NAME [LABEL=VALUE...]: makes the container image of the release in DIR (release.sh), for x86-64
# and arm64, as buildah's manifest list NAME. It pushes nothing.
#
# The image has the layout and the base of docker/Dockerfile, but its program is the one of the release.
# Nothing runs in the image, so the other machine needs no emulator. VLOCK_IMAGE_BASE names another base.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"
[ $# -ge 2 ] || die "usage: image.sh DIR NAME [LABEL=VALUE...]"
dist=$1 name=$2
shift 2
have buildah || die "there is no buildah here: install it"
base=${VLOCK_IMAGE_BASE:-$(sed -n 's/^FROM //p' "$here/docker/Dockerfile" | tail -n 1)}
umask 022

work=$(mktemp -d) container=''
trap 'rm -rf "$work"; [ -z "$container" ] || buildah rm "$container" >/dev/null' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP

buildah manifest rm "$name" >/dev/null 2>&1 || : # of an earlier run
buildah manifest create "$name" >/dev/null
for pair in x86_64:amd64 aarch64:arm64; do
    machine=${pair%:*} architecture=${pair#*:}
    usr=$work/$machine/usr
    mkdir -p "$usr"
    tar -xf "$dist"/vlock-static-*-linux-"$machine".tar.gz -C "$usr" --strip-components=1
    mv "$usr/LICENSE" "$usr/share/doc/valkey-lock/copyright"

    container=$(buildah from --quiet --pull-always --arch "$architecture" "$base")
    # For a base that lacks this architecture, buildah takes another one.
    [ "$(buildah inspect --type container --format '{{.OCIv1.Architecture}}' "$container")" = "$architecture" ] ||
        die "the base $base has no image for $architecture"
    buildah copy --quiet "$container" "$usr" /usr
    buildah config --cmd '[]' "$container"
    buildah config --entrypoint '["vlock"]' "$container"
    for label; do buildah config --label "$label" "$container"; done
    # The time of the files is that of the commit.
    image=$(buildah commit --quiet --rm --timestamp "$(stat -c %Y "$usr/bin/vlock")" "$container")
    container=''
    buildah manifest add "$name" "containers-storage:$image" >/dev/null
done
