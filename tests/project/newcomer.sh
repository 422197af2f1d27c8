#!/bin/sh
# newcomer.sh: does what the README says, to the letter: "Install, run, test" and "Use it" on this machine,
# and the build by hand of docs/install.md. It installs vlock, so it is for a fresh root: roots.sh runs it
# there. It reports how many packages each of the README's two scripts has installed, and how long it took.
set -eu
cd "$(dirname "$0")/../.."

# commands TITLE [PAGE]: those in the section with this title, without their comments
commands() { sed -n "/^## $1\$/,/^## /{s/  *# .*//; s/^    //p}" "${2:-README.md}"; }
follow() {
    [ -n "$1" ] || { echo "the README has lost its commands"; exit 1; }
    sh -eux -c "$1"
}
packages() { dpkg-query -W | wc -l; }
# measure TITLE COMMANDS: follows them. The report goes to standard error.
measure() {
    before=$(packages) begun=$(date +%s)
    follow "$2"
    echo "measured: $1: $(($(packages) - before)) packages, $(($(date +%s) - begun)) s" >&2
}

first=$(commands 'Install, run, test')
measure 'the quick start' "$(echo "$first" | grep -v '^sh tests/run.sh$')" | tee "$HOME/log"
[ "$(tail -n 1 "$HOME/log")" = 'it works' ]

source=$PWD
mkdir "$HOME/project"
cd "$HOME/project"
printf 'deploy:\n\t@echo deployed under $$VLOCK_NAME\n' >Makefile
used=$(cd "$source" && commands 'Use it')
follow "$used" | tee log
[ "$(grep -c 'deployed under deploy' log)" -eq 3 ]
sudo vlock config | grep -F valkey://locks.example
sudo rm /etc/vlock/vlock.conf
vlock help >/dev/null
[ -e /usr/local/share/man/man1/vlock.1 ]

cd "$source"
measure 'the tests' "$(echo "$first" | grep '^sh tests/run.sh$')"
follow "$(commands 'From source' docs/install.md)"
