# checkout.bash - a git checkout of the files under test, including the changes that are not committed.
# shellcheck shell=bash

# make_checkout FOLDER: copies the source into a new git repository in FOLDER. The author and date are fixed, so the
# same files always give the same commit.
make_checkout() {
    command -v git >/dev/null || skip 'there is no git here'
    mkdir -p "$1"
    tar -C "$TESTS/.." -c --exclude=./build --exclude=./.git . | tar -x --no-same-owner -C "$1"
    git -C "$1" init -q -b main
    git -C "$1" add .
    env GIT_{AUTHOR,COMMITTER}_{NAME=a,EMAIL=a@example.org,DATE=2026-01-02T12:00:00Z} git -C "$1" commit -qm source
}
