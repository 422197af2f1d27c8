#!/usr/bin/env bats
# The set-up: what needs root is announced and asked for once. In fresh systems
# roots.sh tries the whole of it.
# bats file_tags=once

load ../lib/helpers

# on_system COMMAND...: runs it as an ordinary user with sudo, on a system of our own that has the
# packages in ./installed and offers those in ./offered. ./log has what has changed that system.
# A private apt answers with ./simulation. apt-cache answers in German, except in the locale C.
on_system() {
    mkdir -p bin
    cat >bin/stub <<'SH'
#!/bin/sh
case ${0##*/} in
    id) if [ -e as-root ]; then echo 0; else echo 1000; fi ;;
    sudo) echo "sudo $*" >>log; : >as-root; "$@"; status=$?; rm as-root; exit $status ;;
    dpkg-query) for package; do :; done; grep -qx "$package" installed && echo installed ;;
    apt-cache)
        grep -qx "$2" offered || exit
        if [ "$LC_ALL" = C ]; then echo '  Candidate: 1.0'; else echo '  Installationskandidat: 1.0'; fi
        ;;
    dpkg)
        case $1 in
            --compare-versions) exec /usr/bin/dpkg "$@" ;;
            --print-architecture) echo amd64 ;;
            --add-architecture) echo "dpkg $*" >>log ;;
        esac
        ;;
    systemctl) echo "systemctl $*" >>log ;;
    tee | chmod | rm) case $* in *policy-rc.d) ;; *) exec "/usr/bin/${0##*/}" "$@" ;; esac ;;
    apt-get)
        [ "$1" != indextargets ] || exec cat targets
        if [ -z "${APT_CONFIG-}" ]; then echo "apt-get $*" >>log; exit; fi
        cp "$APT_CONFIG" private.conf
        case $* in
            *--simulate*) cat simulation ;;
            *update) [ ! -e archived ] || grep archive.debian.org "${APT_CONFIG%/*}/sources.list" ;;
        esac
        ;;
esac
SH
    chmod +x bin/stub
    for program in id sudo dpkg dpkg-query apt-cache apt-get systemctl tee chmod rm; do
        ln -sf stub "bin/$program"
    done
    : >log
    observe env PATH="$PWD/bin:$PATH" "$@"
    [ "$status" -eq 0 ]
}

# provides WORD...: provide() of lib.sh, there
provides() {
    # shellcheck disable=SC2016 # of the shell inside
    on_system sh -euc 'here=$1; shift; . "$here/lib.sh"; provide "$@"' sh "$TESTS/../packaging" "$@"
}

# announces TEXT...: the output has these, in this order, whatever its line breaks.
announces() {
    local text rest
    rest=$(tr -s ' \n' ' ' <<<"$output")
    for text; do
        [[ $rest == *"$text"* ]] || { echo "not announced: $text"; return 1; }
        rest=${rest#*"$text"}
    done
}

setup_system() {
    [ -e /etc/debian_version ] || skip 'the set-up is for Debian'
    printf 'here\n' >installed
    : >simulation
    printf 'gone\ngone-too\nwished\n' >offered
    (. /etc/os-release && echo "Debian ${VERSION_CODENAME-} stable http://mirror.test/debian") >targets
}

@test "what is missing is announced, and installed in one call of sudo" {
    setup_system
    provides need here gone gone-too wish wished unknown
    [[ $output == *'to be installed, as root'*'gone gone-too wished'* ]]
    [ "$(grep -c '^sudo ' log)" = 1 ]
    [ "$(grep -c '^apt-get ' log)" = 2 ]
    grep -q 'apt-get .*update' log
    grep -q 'apt-get .* install gone gone-too wished$' log
}

@test "an architecture, upgrades, removals and services are announced before root is asked for" {
    setup_system
    printf '%s\n' 'Inst libc6 [1] (2 Debian [amd64]) []' 'Inst libc6:arm64 (2 Debian [arm64])' \
        'Inst gone:arm64 (1 Debian [arm64])' 'Remv old [1]' 'Conf libc6 (2 Debian [amd64])' >simulation
    provides need gone:amd64 gone:arm64 prometheus a-server
    announces 'architectures, for good: arm64 -' 'install: gone:amd64 gone:arm64 prometheus a-server -' \
        'what they need: libc6:arm64 -' 'UPGRADE what is installed: libc6 -' 'would have to REMOVE: old -' \
        'disable the services'
    grep -q 'apt-get .* --no-remove .* install ' log
    grep -qx 'APT::Architectures:: "arm64";' private.conf
    [[ $(head -n 1 log) == 'sudo '* ]]
    grep -qx 'dpkg --add-architecture arm64' log
    [ "$(grep -cE '^systemctl .*disable (prometheus|a-server)$' log)" = 2 ]
    rm simulation
    provides need gone
    announces 'install: gone -' 'apt cannot tell yet'
    [[ $output != *architectures* && $output != *services* ]]
}

@test "release.sh --dry-run announces all packages of a release, and changes nothing" {
    setup_system
    cp -R "$TESTS/../packaging" .
    on_system sh packaging/release.sh --packages
    packages=$output
    [[ $packages == *libssl-dev:arm64*archive-keyring ]]
    on_system sh packaging/release.sh --dry-run dist
    announces "to be written: $PWD/dist" 'for good: arm64' "install: $packages"
    [ ! -s log ]
    [ ! -e dist ]
    [ ! -e build ]
}

@test "the tar line of the manual leaves existing folders as they are, and ignores the umask" {
    mkdir dist
    for machine in "$(uname -m)" other; do
        top=$PWD/vlock-1.0-linux-$machine
        mkdir -p "$top"/{bin,share/{man/man1,doc/valkey-lock}}
        echo "$machine" | tee "$top"/{bin/vlock,share/man/man1/vlock.1} >"$top/share/doc/valkey-lock/README.md"
        SOURCE_DATE_EPOCH=1 cmake -DCPACK_GENERATOR=TGZ "-DCPACK_TEMPORARY_DIRECTORY=$top" \
            "-DCPACK_PACKAGE_FILES=$PWD/dist/${top##*/}.tar.gz" -P "$TESTS/../cmake/package_sort.cmake"
        rm -r "$top"
    done
    mkdir -p local/{bin,man,share}
    chmod 2775 local/bin local/share
    ln -s ../man local/share/man
    line=$(sed -n 's/.*with GNU tar | `sudo \(tar [^`]*\)`.*/\1/p' "$TESTS/../docs/install.md")
    (cd dist && umask 077 && file=vlock-1.0-linux-$(uname -m).tar.gz sh -euc "${line/\/usr\/local/../local}")
    [ "$(sort -u local/{bin/vlock,man/man1/vlock.1,share/doc/valkey-lock/README.md})" = "$(uname -m)" ]
    [ "$(stat -c %a local/bin local/share | xargs)" = '2775 2775' ]
    [ -z "$(find local/ -mindepth 1 ! -perm -o=r)" ]
    (umask 077 && tar -xpf dist/*-other.tar.gz)
    [ -z "$(find vlock-1.0-linux-other ! -perm -o=r)" ]
}

@test "where nothing is missing there is no sudo, and no network" {
    setup_system
    provides need here wish unknown backport here
    [ -z "$output" ]
    [ ! -s log ]
}

@test "a wish is also asked for where the lists of packages were never fetched" {
    setup_system
    : >targets
    : >offered
    provides need here wish wished
    [ "$(grep -c '^sudo ' log)" = 1 ]
    run ! grep install log
}

@test "backports that have left the mirror come from the archive, with their signature checked" {
    setup_system
    # shellcheck disable=SC2016 # of the shell inside
    fetch=(sh -euc '. "$0"; private_apt deb bookworm-backports main' "$TESTS/../packaging/lib.sh")
    on_system "${fetch[@]}"
    hides archive.debian.org
    : >archived
    on_system "${fetch[@]}"
    announces 'deb [signed-by=' 'archive.debian.org/debian bookworm-backports main'
}

@test "the source of hiredis comes from the archive once its release has left the mirror" {
    setup_system
    grep -qx ID=debian /etc/os-release || skip 'another distribution has other sources'
    # shellcheck disable=SC2016 # of the shell inside
    fetch=(sh -euc '. "$0"; find_sources; private_apt deb-src "$suite" main' "$TESTS/../packaging/lib.sh")
    on_system "${fetch[@]}"
    hides archive.debian.org
    : >archived
    on_system "${fetch[@]}"
    announces 'deb-src [signed-by=' 'archive.debian.org/debian '
}

# stub FILE TEXT: a script
stub() { printf '#!/bin/sh\n%s\n' "$2" | install -D /dev/stdin "$1"; }

@test "run.sh refuses an old bats before it installs anything, and --search asks for libFuzzer" {
    mkdir tests
    cp -R "$TESTS"/{run.sh,lint.sh,lib} tests
    cp -R "$TESTS/../packaging" .
    echo 'provide() { say "$*"; exit; }' >>packaging/lib.sh
    stub bin/bats 'echo Bats 1.2.1'
    observe env PATH="$PWD/bin:$PATH" sh tests/run.sh
    [ "$status/$output" = 1/ ]
    says 'need bats 1.8'
    stub bin/bats 'echo Bats 1.11.1'
    observe env PATH="$PWD/bin:$PATH" sh tests/run.sh --search
    announces ' clang ' ' libclang-rt-dev '
}

# checkout: run.sh and what it calls, on a system without hiredis. The build fails at once.
checkout() {
    unset VLOCK_TEST_SERVER
    setup_system
    mkdir tests
    cp -R "$TESTS"/{run.sh,lint.sh,lib} tests
    cp -R "$TESTS/../packaging" .
    stub bin/pkg-config 'exit 1'
    stub bin/cmake 'echo >built; exit 1'
}

@test "the quick run needs few packages, each other run needs those too, and --packages changes nothing" {
    checkout
    on_system sh tests/run.sh --packages
    echo "$output" >quick
    grep -x valkey-server quick
    not grep -xE 'need|wish|backport|clang|systemd|nodejs|qemu-user|redis-server|zsh|' quick
    [ "$(wc -l <quick)" -le 22 ]
    for run in --rest --all --search; do
        on_system sh tests/run.sh $run --packages
        [ -z "$(LC_ALL=C comm -23 quick - <<<"$output")" ]
        announces clang systemd
        [ ! -s log ]
    done
    [ ! -e build ]
}

@test "run.sh asks for a busybox only if there is none" {
    checkout
    for tool in sh dirname grep sort tr uname sed awk cat; do ln -s "$(command -v $tool)" bin; done
    on_system env PATH="$PWD/bin" sh tests/run.sh --packages
    announces busybox-static
    stub bin/busybox :
    on_system env PATH="$PWD/bin" sh tests/run.sh --rest --packages
    hides busybox
}

@test "run.sh --dry-run says what it would install and download, and changes nothing" {
    checkout
    link_programs_except system 'valkey-.*'
    PATH=$PWD/system on_system sh tests/run.sh --dry-run
    announces redis-server 'install: gcc ' 'from the backports' valkey-server 'the source of hiredis' "to be written: $PWD/build"
    hides 'Redis 6.0'
    [ ! -s log ]
    on_system sh tests/run.sh --dry-run --all
    announces 'install: gcc ' 'Redis 6.0' gVisor
    [ ! -s log ]
    [ ! -e build ]
    [ ! -e built ]
}

@test "where nothing is missing, the quick run begins to build without sudo and without a download" {
    checkout
    install -D /dev/null build/hiredis/hiredis.h
    stub bin/jq 'echo jq-1.6'
    stub bin/micromamba 'echo micromamba >>log'
    on_system sh tests/run.sh --packages
    echo "$output" >installed
    on_system sh tests/run.sh --dry-run
    announces 'to be installed: nothing'
    hides downloaded
    on_system sh -c '! sh tests/run.sh 3>&-'
    [ -e built ] || [[ $stderr == *'would read /etc/vlock/vlock.conf'* ]]
    [ ! -s log ]
    [ ! -e private.conf ]
}

@test "a named file installs and downloads only what the quick run does, unless --all is given" {
    checkout
    for option in --packages --dry-run; do
        on_system sh tests/run.sh $option
        quick=$output
        on_system sh tests/run.sh $option list.bats packages.bats builds.bats
        prints "$quick"
    done
    on_system sh tests/run.sh --all --dry-run list.bats
    announces clang gVisor
}

@test "the quick run installs no server if a Valkey is in PATH, although dpkg does not know it" {
    checkout
    stub bin/valkey-server :
    stub bin/valkey-cli :
    on_system sh tests/run.sh --dry-run
    announces 'install: gcc '
    hides valkey-server redis-server backports
}

@test "if there is no server and the backports fail, the quick run installs Redis" {
    checkout
    install -D /dev/null build/hiredis/hiredis.h
    echo 'private_apt() { return 100; }' >>packaging/lib.sh
    link_programs_except system '(valkey|redis)-.*'
    PATH=$PWD/system on_system sh -c '! sh tests/run.sh 3>&-'
    announces 'from the backports' valkey-server 'the tests use Redis' 'install:' redis-server
    grep 'apt-get .* install .* redis-server redis-tools$' log
}

@test "without apt, run.sh names the missing programs, and accepts Valkey or Redis" {
    checkout
    stub bin/pkg-config :
    link_programs_except bin 'apt.*|dpkg.*|make|strace|pgrep|(valkey|redis)-.*'
    observe env PATH="$PWD/bin" sh tests/run.sh
    [ "$status" -eq 1 ]
    says 'missing: make pgrep strace valkey-server valkey-cli:'
    for program in make strace pgrep redis-server redis-cli; do stub bin/$program :; done
    observe env PATH="$PWD/bin" sh tests/run.sh --dry-run
    [ "$status/$stderr" = 0/ ]
    announces 'the tests use Redis'
    for program in valkey-server valkey-cli; do stub bin/$program :; done
    observe env PATH="$PWD/bin" sh tests/run.sh --dry-run
    [ "$status/$stderr" = 0/ ]
    hides Redis
}

@test "without apt, quickstart.sh names what is missing, and builds when all is there" {
    cp -R "$TESTS/../packaging" .
    stub bin/pkg-config 'case $* in *hiredis) [ -e has-hiredis ] ;; esac'
    for tool in sh dirname paste cc make; do ln -s "$(command -v $tool)" bin; done
    observe env -u CC PATH="$PWD/bin" sh packaging/quickstart.sh
    [ "$status" -eq 1 ]
    says 'missing: cmake hiredis>=1.1:' 'dnf install' 'apk add' docs/install.md
    : >has-hiredis
    stub bin/cmake '[ "$1" != --build ] || exit 42'
    observe env -u CC PATH="$PWD/bin" sh packaging/quickstart.sh
    [ "$status" -eq 42 ]
}

# with_finished_build: makes a checkout in which quickstart.sh has nothing to install, and finds vlock built.
with_finished_build() {
    cp -R "$TESTS/../packaging" .
    echo 'provide() { :; }' >>packaging/lib.sh
    install -D /dev/null build/hiredis/hiredis.h
    install -D "$VLOCK_BIN" build/release/vlock
}

@test "after a signal in its demo, quickstart.sh ends its workers before itself, in silence, and leaves no file" {
    with_finished_build
    stub bin/cmake :
    # The workers stay in their job, in the part of the demo that has the file $COUNTER, until the test lets them go.
    stub bin/sleep '[ -e "$TMPDIR"/*/$COUNTER ] || exit 0; : >working; until [ -e go ]; do /bin/sleep 0.02; done'
    mkdir temporary
    for counter in unguarded guarded; do
        for case in INT:130 TERM:143 HUP:143; do
            rm -f working go
            background env COUNTER=$counter TMPDIR="$PWD/temporary" PATH="$PWD/bin:$PATH" \
                setsid flock -F alive sh packaging/quickstart.sh
            until_true 30 eval '[ -e working ] && (($(pgrep -c -g $! -f worker.sh) >= 8))'
            kill -"${case%:*}" -- -$!
            until_true 30 eval "[ -e temporary/*/stop ] || is_over $!"
            kill -INT -- -$! # an impatient user
            : >go
            ends "${case#*:}" $!
            flock -n alive true
            diff /dev/null err
            [ -z "$(ls temporary)" ]
            not has out '25 added'
        done
    done
}

@test "quickstart.sh shows its demo in under 80 lines, and the output of the build only if that fails" {
    with_finished_build
    stub bin/cmake '[ "$1" = --build ] || exit 0; seq -f "[%3g%%] Building" 100; [ ! -e broken ] || cat broken missing'
    PATH=$PWD/bin:$PATH observe sh packaging/quickstart.sh
    [ "$status" -eq 0 ]
    announces '20 % 40 % 60 % 80 % 100 %' '200 of 200' 'done:'
    hides Building
    [ "$(wc -l <<<"$output$stderr")" -lt 80 ]
    echo 'a.c: error' >broken
    PATH=$PWD/bin:$PATH observe sh packaging/quickstart.sh
    [ "$status" -eq 1 ]
    says '[  1%] Building' 'a.c: error' 'missing: No such file' 'the build has failed'
}

@test "a debootstrap that is killed leaves no mount behind" {
    mkdir bin roots
    cat >bin/debootstrap <<'SH'
#!/bin/sh
shift $(($# - 2)) # TARGET MIRROR
echo "$1" >"$HOME/target"
mkdir -p "$1/proc" && mount -t proc proc "$1/proc" && : >"$HOME/mounted"
exit 137
SH
    chmod +x bin/debootstrap
    observe env PATH="$PWD/bin:$PATH" VLOCK_TEST_ROOTS="$PWD/roots" sh "$TESTS/project/roots.sh" bookworm/root
    [ "$status" -ne 77 ] || skip "${lines[-1]}"
    [ -s target ]
    [ -e mounted ] || skip 'proc cannot be mounted here'
    [ "${lines[-1]}" = '0 passed, 1 failed' ]
    if mountpoint -q "$(<target)/proc"; then
        umount "$(<target)/proc"
        return 1
    fi
}

@test "a command in a root of roots.sh can read the kernel's settings, and cannot change them" {
    # A base root with nothing but a shell, which roots.sh takes for debootstrap's.
    mkdir -p roots/shell/{dev,etc,proc,root,run,sys}
    for file in /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*'); do install -D "$file" "roots/shell$file"; done
    stub bin/debootstrap 'exit 1'
    observe env PATH="$PWD/bin:$PATH" VLOCK_TEST_ROOTS="$PWD/roots" sh "$TESTS/project/roots.sh" shell/root -- \
        sh -ec '[ -r /proc/sys/kernel/pid_max ]; [ ! -w /proc/sys/kernel/pid_max ]'
    [ "$status" -ne 77 ] || skip "${lines[-1]}"
    [ "${lines[-1]}" = '1 passed, 0 failed' ]
}

@test "the scripts find their files with an exported CDPATH" {
    mkdir tests packaging
    cd "$TESTS/.."
    for script in tests/{run,lint}.sh packaging/{get-source,release}.sh; do
        CDPATH=$BATS_TEST_TMPDIR:. sh "$script" --packages
    done
    [ -z "$(grep -rlE --include='*.sh' --include=run 'cd "[$][(]dirname' .ci packaging tests | xargs grep -Lx 'unset CDPATH')" ]
}
