#!/bin/sh
# newcomer.sh: does what the README says, to the letter: "Install, run, test" and "Use it" on this machine,
# and the build by hand of docs/install.md. It installs vlock, so it is for a fresh root: roots.sh runs it
# there. It reports how many packages each of the README's two scripts has installed, and how long it took.
set -eu
unset CDPATH
cd "$(dirname "$0")/../.."

# section_commands TITLE [PAGE]: prints the commands in the section TITLE, without their comments.
section_commands() { sed -n "/^## $1\$/,/^## /{s/  *# .*//; s/^    //p}" "${2:-README.md}"; }
run_commands() {
    [ -n "$1" ] || { echo "the README has lost its commands"; exit 1; }
    sh -eux -c "$1"
}
count_packages() { dpkg-query -W | wc -l; }
# run_and_measure TITLE COMMANDS: runs COMMANDS, and prints their duration and the number of new packages to stderr.
run_and_measure() {
    before=$(count_packages) begun=$(date +%s)
    run_commands "$2"
    echo "measured: $1: $(($(count_packages) - before)) packages, $(($(date +%s) - begun)) s" >&2
}

install_commands=$(section_commands 'Install, run, test')
run_and_measure 'the quick start' "$(echo "$install_commands" | grep -v '^sh tests/run.sh$')" | tee "$HOME/log"
[ "$(tail -n 1 "$HOME/log")" = 'it works' ]

source=$PWD
mkdir "$HOME/project"
cd "$HOME/project"
printf 'deploy:\n\t@echo deployed under $$VLOCK_NAME\n' >Makefile
usage_commands=$(cd "$source" && section_commands 'Use it')
# No server has the README's name, so the lines that take a lock use the option that it gives for one machine.
run_commands "$(echo "$usage_commands" | sed 's/^vlock /&-u local: /')" | tee log
[ "$(grep -c 'deployed under deploy' log)" -eq 3 ]
sudo vlock config | grep -F valkey://locks.example
sudo rm /etc/vlock/vlock.conf
vlock help >/dev/null
[ -e /usr/local/share/man/man1/vlock.1 ]

cd "$source"
run_and_measure 'the tests' "$(echo "$install_commands" | grep '^sh tests/run.sh$')"
run_commands "$(section_commands 'From source' docs/install.md)"
