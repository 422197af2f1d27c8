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

# shows TEXT COMMAND...: what COMMAND prints, to stdout or stderr, has TEXT in it.
shows() {
    text=$1
    shift
    printed=$("$@" 2>&1) || :
    case $printed in
        *"$text"*) say "ok: $*: $text" ;;
        *) die "$*: '$text' is not in: $printed" ;;
    esac
}

# works COMMAND...: COMMAND, a vlock, holds a lock, and finds a host by /etc/hosts.
works() {
    shows 'it ran' "$@" -u local: run x -- echo it ran
    shows 'cannot connect to valkey://locks.test:1: Connection refused' \
        "$@" -u valkey://locks.test:1 locked x
}

# Nobody listens there, but that is only seen if OpenSSL could be loaded.
has_tls() {
    shows 'cannot connect to valkeys://127.0.0.1:1: Connection refused' \
        "$@" -u valkeys://127.0.0.1:1 locked x
}

# has_docs PREFIX: the manual is there. docs.bats follows its links, in the same component.
has_docs() {
    for file in README.md CONTRIBUTING.md SECURITY.md docs/*.md docs/img/*; do
        cmp "$file" "$1/share/doc/valkey-lock/$file"
    done
}

# All files but those that are meant to change: logs, caches, lists of packages.
files() {
    find / -xdev \( -path /root -o -path /tmp -o -path /var/cache -o -path /var/log -o \
        -path /var/lib/apt -o -name '*-old' \) -prune -o -print | sort
}

# root DIR: a directory that has nothing but a static shell, and what the kernel provides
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
files >/tmp/before
apt-get -q -y install "$packages"/*.deb
works vlock
has_tls vlock
has_docs /usr
shows "vlock: no command: see 'vlock help'" vlock -v
shows /usr/share/man/man1/vlock.1.gz man -w vlock
for page in man/*; do
    page=${page#man/}
    shows "/$page.gz" man -w "${page%.*}"
done
for command in pause resume break forget; do shows /vlock-stop.1.gz man -w "vlock-$command"; done
# The function that loads completions has had several names.
# shellcheck disable=SC2016 # of the shell inside
shows '-F _vlock vlock' bash -c '. /usr/share/bash-completion/bash_completion
    _comp_load vlock || __load_completion vlock
    complete -p vlock'
# shellcheck disable=SC2016
shows _vlock zsh -fc 'autoload -Uz compinit; compinit -D; print $_comps[vlock]'
shows acquire fish -c 'complete -C "vlock acq"'
files | grep -qx /usr/bin/vlock || die "/usr/bin/vlock is not in the list of files"
apt-get -q -y purge valkey-lock
files >/tmp/after
diff /tmp/before /tmp/after || die "the package has left these files"

title "vlock.tar.gz"
unpack=$(sed -n 's/.*`sudo \(tar [^`]*\)`.*/\1/p' docs/install.md)
(cd "$release" && sh -euxc "${unpack:?docs/install.md has lost it}")
works vlock
has_tls vlock
has_docs /usr/local
shows /usr/local/ man -w vlock

apt_install lintian rpm busybox-static
title "lintian"
lintian --allow-root --fail-on error "$packages"/*.deb

title "valkey-lock.rpm"
shows /usr/bin/valkey-lock rpm -qpl "$packages"/*.rpm
rpm --root /tmp/rpm -i --nodeps "$packages"/*.rpm
[ ! -e /tmp/rpm/usr/bin/vlock ] || die "/usr/bin/vlock belongs to another package"
shows ' valkey-lock run -E' cat /tmp/rpm/usr/share/doc/valkey-lock/examples/systemd/vlock@.service
works /tmp/rpm/usr/bin/valkey-lock
shows "vlock: no command: see 'valkey-lock help'" /tmp/rpm/usr/bin/valkey-lock -v
works /tmp/rpm/usr/lib/valkey-lock/bin/vlock
has_tls /tmp/rpm/usr/bin/valkey-lock
has_docs /tmp/rpm/usr
shows /tmp/rpm/usr/share/man/man1/valkey-lock.1.gz \
    env PATH="/tmp/rpm/usr/lib/valkey-lock/bin:$PATH" man -w vlock
shows '-F _vlock valkey-lock' bash -c '. "$0"; complete -p valkey-lock' \
    /tmp/rpm/usr/share/bash-completion/completions/valkey-lock

title "vlock-static.tar.gz"
make_root /tmp/static
tar -xzf "$packages"/vlock-static-*.tar.gz -C /tmp/static --strip-components=1
works chroot /tmp/static /bin/vlock
has_tls chroot /tmp/static /bin/vlock --insecure # that root has no CAs
