#!/bin/sh
# provide.sh [need PACKAGE...] [wish PACKAGE...] [backport PACKAGE...]: what provide() of lib.sh has run
# as root: the one part of setting a machine up that needs it.
set -eu
unset CDPATH
here=$(cd "$(dirname "$0")" && pwd)
. "$here/lib.sh"

needed='' wished='' backported='' kind=need
for word; do
    case $word in
        need | wish | backport) kind=$word; continue ;;
    esac
    case $kind in
        need) needed="$needed $word" ;;
        wish) wished="$wished $word" ;;
        backport) backported="$backported $word" ;;
    esac
done
for package in $needed; do
    case $package in *:*) dpkg --add-architecture "${package#*:}" ;; esac
done
apt_update
for package in $wished; do
    if offers "$package" 0; then needed="$needed $package"; fi
done
# shellcheck disable=SC2086 # package names hold no blanks
[ -z "$needed" ] || apt_install $needed
# shellcheck disable=SC2086
[ -z "$backported" ] || backport $backported
