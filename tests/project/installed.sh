#!/bin/sh
# installed.sh DIR: installs each package of DIR as its users do, and looks whether vlock works
# there. It changes the system: packages.bats starts it, as root, in fresh minimal roots of Debian
# (roots.sh).
set -eu
. packaging/lib.sh
release=$1
packages=$(mktemp -d) # those for this machine
cp "$1"/*"$(uname -m)".* "$1"/*_"$(dpkg --print-architecture)".deb "$packages"
# A second name of this machine, which no name server knows.
echo '127.0.0.1 locks.test' >>/etc/hosts

title() { printf '\n== %s\n' "$*"; }

# expect_output TEXT COMMAND...: fails unless the stdout or stderr of COMMAND contains TEXT.
expect_output() {
    text=$1
    shift
    printed=$("$@" 2>&1) || :
    case $printed in
        *"$text"*) say "ok: $*: $text" ;;
        *) die "$*: '$text' is not in: $printed" ;;
    esac
}

# check_basic_use COMMAND...: checks that this vlock can hold a lock, and resolves a host from /etc/hosts.
check_basic_use() {
    expect_output 'it ran' "$@" -u local: run x -- echo it ran
    expect_output 'cannot connect to valkey://locks.test:1: Connection refused' \
        "$@" -u valkey://locks.test:1 locked x
}

# Checks that OpenSSL can be loaded: only then does vlock get as far as the refused connection.
has_tls() {
    expect_output 'cannot connect to valkeys://127.0.0.1:1: Connection refused' \
        "$@" -u valkeys://127.0.0.1:1 locked x
}

# has_docs PREFIX: checks that the documentation is installed below PREFIX. docs.bats checks its links.
has_docs() {
    for file in README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md docs/*.md docs/contributing/* docs/img/*; do
        cmp "$file" "$1/share/doc/valkey-lock/$file"
    done
}

# Lists the system's files, except those that are expected to change: logs, caches and package lists.
list_system_files() {
    find / -xdev \( -path /root -o -path /tmp -o -path /var/cache -o -path /var/log -o \
        -path /var/lib/apt -o -name '*-old' \) -prune -o -print | sort
}

# make_root DIR: creates a chroot with only a static shell, /etc/hosts and /proc.
make_root() {
    mkdir -p "$1/bin" "$1/etc" "$1/proc" "$1/dev/shm" "$1/run/lock"
    cp "$(command -v busybox)" "$1/bin/sh"
    cp "$1/bin/sh" "$1/bin/echo"
    cp /etc/hosts "$1/etc"
    mount -t proc proc "$1/proc"
}

title "valkey-lock.deb"
export DEBIAN_FRONTEND=noninteractive
apt_update
apt_install man-db bash-completion zsh fish
list_system_files >/tmp/before
apt-get -q -y install "$packages"/*.deb
check_basic_use vlock
has_tls vlock
has_docs /usr
expect_output "vlock: no command: see 'vlock help'" vlock -v
expect_output /usr/share/man/man1/vlock.1.gz man -w vlock
for page in man/*; do
    page=${page#man/}
    expect_output "/$page.gz" man -w "${page%.*}"
done
for command in pause resume break queue forget; do expect_output /vlock-stop.1.gz man -w "vlock-$command"; done
# The function that loads completions has had several names.
# shellcheck disable=SC2016 # the inner shell expands the variables
expect_output '-F _vlock vlock' bash -c '. /usr/share/bash-completion/bash_completion
    _comp_load vlock || __load_completion vlock
    complete -p vlock'
# shellcheck disable=SC2016
expect_output _vlock zsh -fc 'autoload -Uz compinit; compinit -D; print $_comps[vlock]'
expect_output acquire fish -c 'complete -C "vlock acq"'
list_system_files | grep -qx /usr/bin/vlock || die "/usr/bin/vlock is not in the list of files"
apt-get -q -y purge valkey-lock
list_system_files >/tmp/after
diff /tmp/before /tmp/after || die "the package has left these files"

title "vlock.tar.gz"
unpack=$(sed -n 's/.*with GNU tar | `sudo \(tar [^`]*\)`.*/\1/p' docs/install.md)
version=$(cd "$release" && echo vlock-static-*-"$(uname -m)".tar.gz | cut -d- -f3)
# First the file that the page downloads, and then the one with the manual.
for file in "$(sed -n 's/^    file=//p' docs/install.md)" "vlock-$version-linux-$(uname -m).tar.gz"; do
    rm -f /usr/local/bin/vlock
    (cd "$release" && sh -euxc "version=$version; file=$file; ${unpack:?docs/install.md has lost it}")
    check_basic_use vlock
done
has_tls vlock
has_docs /usr/local
expect_output /usr/local/ man -w vlock

apt_install lintian rpm busybox-static
title "lintian"
lintian --allow-root --fail-on error "$packages"/*.deb

title "valkey-lock.rpm"
expect_output /usr/bin/valkey-lock rpm -qpl "$packages"/*.rpm
rpm --root /tmp/rpm -i --nodeps "$packages"/*.rpm
[ ! -e /tmp/rpm/usr/bin/vlock ] || die "/usr/bin/vlock belongs to another package"
expect_output ' valkey-lock run -E' cat /tmp/rpm/usr/share/doc/valkey-lock/examples/systemd/vlock@.service
check_basic_use /tmp/rpm/usr/bin/valkey-lock
expect_output "vlock: no command: see 'valkey-lock help'" /tmp/rpm/usr/bin/valkey-lock -v
check_basic_use /tmp/rpm/usr/lib/valkey-lock/bin/vlock
has_tls /tmp/rpm/usr/bin/valkey-lock
has_docs /tmp/rpm/usr
expect_output /tmp/rpm/usr/share/man/man1/valkey-lock.1.gz \
    env PATH="/tmp/rpm/usr/lib/valkey-lock/bin:$PATH" man -w vlock
expect_output '-F _vlock valkey-lock' bash -c '. "$0"; complete -p valkey-lock' \
    /tmp/rpm/usr/share/bash-completion/completions/valkey-lock

title "vlock-static.tar.gz"
make_root /tmp/static
tar -xzf "$packages"/vlock-static-*.tar.gz -C /tmp/static --strip-components=1
check_basic_use chroot /tmp/static /bin/vlock
has_tls chroot /tmp/static /bin/vlock --insecure # that root has no CAs
