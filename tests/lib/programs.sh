# programs.sh - finds out which programs of the tests are missing, without asking a package manager.
# POSIX sh, sourced by run.sh after packaging/lib.sh.
# shellcheck shell=sh

# programs_of PACKAGE: prints the programs that the tests use from this Debian package. A Python module is
# printed as python3:MODULE. A package needs a line here unless its program has the package's name.
programs_of() {
    case $1 in
        need | wish | backport) ;; # keywords of provide()
        gcc | make | cmake | pkg-config) ;; # missing_for_build() checks these
        lib* | *-dev | *-dev:* | *-keyring | ca-certificates) ;; # no program
        ansible-core) say ansible-playbook ;;
        bsdextrautils) say col ;;
        busybox-static) say busybox ;;
        e2fsprogs) say mke2fs ;;
        gcc-*) say "${1#gcc-}-gcc" ;;
        iproute2) say ip ;;
        locales) say localedef ;;
        lua-check) say luacheck ;;
        moreutils) say chronic ;;
        musl-tools) say musl-gcc ;;
        nftables) say nft ;;
        nodejs) say node ;;
        openssh-server) say sshd ;;
        postgresql) say psql ;;
        procps) say ps pgrep pkill ;;
        prometheus) say promtool ;;
        psmisc) say pstree ;;
        python3-*) say "python3:${1#python3-}" | tr - _ ;;
        qemu-user*) say "qemu-$(uname -m)${1#qemu-user}" ;;
        redis-tools | valkey-tools) say "${1%-tools}-cli" ;;
        supervisor) say supervisord ;;
        systemd) say systemd-analyze ;;
        util-linux) say flock prlimit setpriv setsid unshare ;;
        *) say "$1" ;;
    esac
}

has_program() (
    case $1 in
        python3:*) /usr/bin/python3 -c "import ${1#*:}" || python3 -c "import ${1#*:}" ;;
        cron | sshd) [ -x "/usr/sbin/$1" ] ;; # not in the PATH of an ordinary user
        *) have "$1" ;;
    esac
) 2>/dev/null

# missing_programs PACKAGE...: prints those of their programs that this machine lacks, one on each line.
missing_programs() (
    for package; do
        for program in $(programs_of "$package"); do
            has_program "$program" || say "$program"
        done
    done
)

# has_store_server valkey|redis: succeeds if that server and its client are in PATH.
has_store_server() { have "$1-server" && have "$1-cli"; }
