#!/usr/bin/env bats
# The suite itself: what is run, what counts as passed and as failed, what ends when.
# bats file_tags=once

load ../lib/helpers

# one: one.sh on the unit test ./unit_it, for the build asan. Its results are in $RESULTS.
RESULTS=asan/tests/results/unit_it
one() {
    mkdir -p temporary
    chmod +x unit_it
    VLOCK_TEST_TEMPORARY=$PWD/temporary TEST_MARK=$TEST_MARK.one \
        observe sh "$TESTS/lib/one.sh" "$PWD/asan" unit_it "$PWD/unit_it"
}

# counted TEXT: one.sh on a program that ends with 0 after writing TEXT where a sanitizer would.
counted() {
    cat >unit_it <<'SH'
#!/bin/sh
for option in $(echo "$ASAN_OPTIONS" | tr : ' '); do
    case $option in log_path=*) printf '%b' "$TEXT" >"${option#log_path=}.$$" ;; esac
done
echo 'ok 1 - it works'
echo 1..1
SH
    TEXT=$1 one
    [ -z "$(ls temporary)" ]
    read -r passed failed skipped <"$RESULTS.count"
    [ "$status" -eq "$failed" ]
}

@test "what a sanitizer finds is a failure, and is shown" {
    for text in '==7==ERROR: AddressSanitizer: heap-use-after-free on address 0x1\n' \
        '==7==ERROR: LeakSanitizer: detected memory leaks\n\nDirect leak of 1 byte(s)\n' \
        'src/a.c:1:2: runtime error: signed integer overflow\n' 'anything\n' \
        '==7==Unable to get registers from thread 8.\n==7==ERROR: LeakSanitizer: leaks\n' \
        '==7==Unable to get registers from thread 8.\nAddressSanitizer:DEADLYSIGNAL\n'; do
        counted "$text"
        [ "$passed $failed $skipped" = '1 1 0' ]
        [[ ${lines[0]} == 'FAILED  asan/unit_it: 1 ok, 1 not ok, '* ]]
        [[ $output == *"# $(printf '%b' "$text" | head -n 1)"* ]]
    done
}

@test "what the leak check says of its own work is none, and is kept" {
    for text in '' '==30940==Unable to get registers from thread 30923.\n' \
        '==7==Unable to get registers from thread 8.\n==7==Unable to get registers from thread 9.\n' \
        '==7==LeakSanitizer has encountered a fatal error.\n==7==HINT: For debugging, try setting'\
' environment variable LSAN_OPTIONS=verbosity=1:log_threads=1\n==7==HINT: LeakSanitizer does'\
' not work under ptrace (strace, gdb, etc)\n'; do
        counted "$text"
        [ "$passed $failed $skipped" = '1 0 0' ]
        [[ $output == 'ok      asan/unit_it: 1 ok, '* ]]
        [ "${#lines[@]}" -eq 1 ]
        [ -z "$text" ] || has "$RESULTS.tap" "# $(printf '%b' "$text" | head -n 1)"
    done
}

# count_of TEXT STATUS: what one.sh makes of a program that prints TEXT and ends with STATUS.
count_of() {
    printf '#!/bin/sh\nprintf "%s"\nexit %s\n' "$1" "$2" >unit_it
    one >shown
    cat "$RESULTS.count"
}

@test "every test of a file's plan counts, whether it ran or not, and so does the status" {
    [ "$(count_of 'ok 1 - a\nok 2 - b # skip no\n1..2\n' 0)" = '1 0 1' ]
    [ "$(count_of 'ok 1 - a\nnot ok 2 - b\n1..2\n' 1)" = '1 1 0' ]
    [ "$(count_of '1..3\nok 1 - a\n' 0)" = '1 2 0' ]
    [ "$(count_of '1..1\nok 1 - a\n' 1)" = '1 1 0' ]
    [ "$(count_of '' 0)" = '1 0 0' ]
    [ "$(count_of '' 139)" = '0 1 0' ]
}

# unit_test: compiles the C on stdin, after check.h, to ./unit_it.
unit_test() { cc -D_GNU_SOURCE -include "$TESTS/unit/check.h" -o unit_it -x c -; }

@test "a failed fork in any process of a unit test ends the test and its processes at once" {
    unit_test <<'C'
#include <sys/resource.h>
int main(int argc, char **argv) {
    for (int depth = atoi(argv[1]); depth > 0; depth--)
        if (fork() > 0)
            pause();
    setsid();
    if (getuid() == 0 && setuid(54321) < 0) /* the limit does not bind root */
        return 77;
    setrlimit(RLIMIT_NPROC, &(struct rlimit){0, 0});
    fork();
    pause();
}
C
    for depth in 0 1 3; do
        observe flock -F alive ./unit_it $depth
        [ "$status" -eq 1 ]
        prints 'not ok 0 a process could not be started: see ulimit -u, pids.max'
        [ ! -e /proc/thread-self/children ] || flock -n alive true
    done
}

# --- run.sh ----------------------------------------------------------------------------------

# A repository without a source: run.sh, tests as put() writes them, and a cmake that builds nothing.
# Its one unit test says on which build it runs.
repository() {
    mkdir -p repo/tests/{lib,project,unit} repo/packaging bin
    cp "$TESTS"/{run.sh,CMakeLists.txt} repo/tests
    cp "$TESTS"/lib/{one.sh,leaks.supp,machine.sh,processes.sh,programs.sh,timing.sh,helpers.bash,stores.bash} repo/tests/lib
    cat >repo/packaging/lib.sh <<'SH'
say() { printf '%s\n' "$*"; }
die() { say "$*" >&2 && exit 1; }
have() { command -v "$1" >/dev/null; }
provide() { :; }
dry_run=
SH
    : >repo/packaging/get-source.sh
    : >repo/packaging/release.sh
    echo '[ $# -gt 0 ] || echo linted >>"$LOG"' >repo/tests/lint.sh
    echo 'exit "${ROOTS:-0}"' >repo/tests/project/roots.sh
    printf '%s\n' 'cmake_minimum_required(VERSION 3.22)' 'project(none NONE)' 'enable_testing()' \
        'add_subdirectory(tests)' >repo/CMakeLists.txt
    printf '%s\n' 'add_custom_target(unit_x_test)' 'file(COPY unit_x_test DESTINATION .)' \
        >repo/tests/unit/CMakeLists.txt
    printf '%s\n' '#!/bin/sh' 'echo "$(basename "${VLOCK_BIN%/*}") unit" >>"$LOG.units"' >repo/tests/unit/unit_x_test
    cat >bin/cmake <<SH
#!/bin/sh
echo "\$*" >>cmake.log
[ "\$1" = --preset ] || exit 0
build=\$2 && shift 2
exec '$(command -v cmake)' -B "build/\$build" "\$@"
SH
    ln -s "$(command -v ctest)" bin
    chmod +x bin/cmake repo/tests/unit/unit_x_test
}

# put FILE TAGS NAME [BODY...]: adds a test to a file. Without a BODY, it tells in the log how it is run.
put() {
    local file=repo/tests/project/$1 name=$3
    [ -e "$file" ] || printf '#!/usr/bin/env bats\nload ../lib/helpers\n' >"$file"
    printf '# bats test_tags=%s\n@test "%s" {\n' "$2" "$3" >>"$file"
    shift 3
    [ $# -gt 0 ] || set -- 'build=${VLOCK_BIN%/*}; echo "full: ${VLOCK_TEST_FULL:-no}" >>"$LOG"' \
        "echo \"\${build##*/} $name\${VLOCK_TEST_STORE:+@\$(store_of_this_file)}\" >>\"\$LOG\""
    printf '%s\n' "$@" '}' >>"$file"
}

# also FILE STORES
also() { sed -i "1a # also on: $2" "repo/tests/project/$1"; }

# runs [NAME=VALUE...] [ARG...]: run.sh ARG..., with nothing of this environment; its last line is
# in $last, what the tests wrote in the file log. AROUND is a command that it runs under.
runs() {
    local settings=(LOG="$PWD/log" TMPDIR="$(find_temporary_parent)" PATH="$PWD/bin:/usr/bin:/bin:/usr/sbin:/sbin")
    while [[ ${1-} == *=* ]]; do settings+=("$1") && shift; done
    rm -f log && : >log.units
    observe sh -c 'exec 3>&-; exec "$@"' sh "${AROUND[@]}" env -i "${settings[@]}" sh repo/tests/run.sh "$@"
    last=${output##*$'\n'}
}

# logged: what was run, sorted, each BUILD NAME on a line of its own
logged() { LC_ALL=C sort -u log | paste -sd, -; }

@test "the quick run and the rest run each test once, --all and --search everything, and a name that file" {
    repository
    put plain.bats '' plain
    also plain.bats 'valkey redis cluster! other'
    put tags.bats asan,quick 'both, by default'
    put tags.bats all,quick 'all (only)'
    put tags.bats long,asan alone
    put tags.bats once,quick,slow 'whatever build'
    put tags.bats search,quick,asan searching
    put same.bats same,quick any
    put same.bats same,server,quick,both server
    also same.bats valkey
    runs
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'full: no,release any,release both, by default,release server@valkey' ]
    [ "$last" = '5 passed, 0 failed' ] # and the build, and the unit test
    [ "$(grep -ci 'passed' <<<"$output")" = 1 ]
    runs --rest
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'asan alone,asan both, by default,full: no,release alone,'\
'release plain,release plain@cluster,release plain@valkey,release whatever build' ]
    [ "$last" = '10 passed, 0 failed' ] # and two builds, and the unit test
    runs --all
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'asan all (only),asan alone,asan any,asan both, by default,'\
'asan plain,asan plain@other,asan plain@valkey,asan server@valkey,'\
'full: yes,linted,release all (only),release alone,release any,'\
'release both, by default,release plain,release plain@cluster,release plain@other,release plain@redis,'\
'release plain@valkey,release server@valkey,release whatever build' ]
    [ "$last" = '26 passed, 0 failed' ] # and 3 builds, the unit test twice, the linters, the README
    runs --search
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'asan plain@cluster,asan searching,full: yes,release searching' ]
    [ "$last" = '6 passed, 0 failed' ] # and two builds, and the fuzzing
    runs plain.bats tests/plain@redis.bats
    [ "$(logged)" = 'asan plain,full: yes,release plain,release plain@redis' ]
    runs plan.bats
    [ "$status" -eq 1 ]
    [[ $output == *'FAILED  there is no test plan.bats'* ]]
    for wrong in --fast '--all --search' 'plain.bats --resume'; do
        # shellcheck disable=SC2086 # words
        runs $wrong
        [ "$status" -ne 0 ]
        says usage
    done
}

@test "a quick test runs on its further stores in the rest, and with the tag both on Valkey in the quick run" {
    repository
    put file.bats quick first
    put file.bats quick,both second
    also file.bats 'valkey quorum!'
    runs
    [ "$(logged)" = 'full: no,release first,release second,release second@valkey' ]
    runs --rest
    [ "$(logged)" = 'full: no,release first@quorum,release first@valkey,release second@quorum' ]
}

@test "a run leaves the jobs of a build's own CTest as they were" {
    repository
    put quick.bats quick quick
    put other.bats '' other
    sed -i 's/^add_subdirectory.*/if(VLOCK_TESTS)\n&\nendif()/' repo/CMakeLists.txt
    for tests in ON OFF; do
        cmake -S repo -B repo/build/release -DVLOCK_TESTS=$tests
        ctest --test-dir repo/build/release -N >before
        runs other.bats
        [ "$(logged)" = 'asan other,full: yes,release other' ]
        ctest --test-dir repo/build/release -N | diff before -
    done
}

# registered RUN BUILD: configures the project's own suites for this run, and prints CTest's list of them.
registered() {
    VLOCK_CTEST_RUN=$1 VLOCK_CTEST_BUILDS='release asan' cmake -S repo -B "$2" >/dev/null
    ctest --test-dir "$2" --show-only=json-v1
}

@test "the runs together leave out no test of the project, and no suite of a run is empty" {
    repository
    (cd "$TESTS" && cp --parents ./*/*.bats "$OLDPWD/repo/tests")
    for run in quick rest all search; do
        for build in release asan; do registered $run $build >"$run.$build.json"; done
    done
    python3 - repo/tests <<'PY'
import glob, json, re, sys

tags = {}
for file in glob.glob(sys.argv[1] + "/*/*.bats"):
    of_file, of_test, tests = "", "", tags.setdefault(file.split("/")[-1], {})
    for line in open(file, errors="replace"):
        if match := re.match(r"# bats (file|test)_tags=(.*)", line):
            of_file, of_test = (match[2], of_test) if match[1] == "file" else (of_file, match[2])
        elif line.startswith("@test "):
            tests[line], of_test = {*of_file.split(","), *of_test.split(",")}, ""

def executions(run):
    found = set()
    for build in ["release"] if run == "quick" else ["release", "asan"]:
        for job in json.load(open(f"{run}.{build}.json"))["tests"]:
            if job["name"].endswith(".bats"):
                *_, path, store, filters = job["command"]
                file = path.split("/")[-1]
                chosen = {(file, test, store, build) for test, has in tags[file].items() if any(
                    all((tag.lstrip("!") in has) != tag.startswith("!") for tag in one.split(","))
                    for one in filters.split())}
                assert chosen, f"{run}: {job['name']} is empty"
                found |= chosen
    return found

quick, rest, everything, search = map(executions, ("quick", "rest", "all", "search"))
assert not quick & rest and not everything & search
in_ci, anywhere = ({one[:2] for one in runs} for runs in (quick | rest, everything | search))
for file, tests in tags.items():
    for test, has in tests.items():
        assert (file, test) in anywhere, (file, test)
        assert (file, test) in in_ci or has & {"all", "search"}, (file, test)
PY
}

@test "tests have labels, and with --all a suite that computes has a processor and begins first" {
    repository
    put light.bats quick,long light
    put heavy.bats quick,cpu heavy
    for case in quick:1 all:7; do
        registered "${case%:*}" release | jq -r '.tests[] | (.properties | from_entries) as $has |
            "\(.name) \($has.LABELS | join(",")) \($has.PROCESSORS // 1)"' | sort >got
        diff got - <<TEXT
release/heavy.bats project,suite ${case#*:}
release/light.bats project,suite 1
release/unit_x_test unit 1
TEXT
    done
    runs VLOCK_TEST_BUILDS=release VLOCK_TEST_JOBS=7 heavy.bats light.bats
    [ "$(sed -n 's/^release //p' log | paste -sd/)" = heavy/light ]
}

@test "--feature runs the suites that features.txt lists for it, and names the features if there is no such one" {
    repository
    printf '%s\n' '# late: `-l`: c' '' 'once: `--once`: a b' 'other: `-o`, `-p`: c' >repo/tests/features.txt
    for name in a b c; do put $name.bats once $name; done
    runs VLOCK_TEST_BUILDS=release --feature once
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'full: yes,release a,release b' ]
    runs VLOCK_TEST_BUILDS=release --feature other a.bats
    [ "$(logged)" = 'full: yes,release a,release c' ]
    runs --feature late
    [ "$status" -ne 0 ]
    says "there is no feature 'late': use one of once other"
    [ ! -e log ]
}

# feature_rows: prints the features of features.txt.
feature_rows() { grep '^[a-z]' "$TESTS/features.txt"; }

@test "each suite that features.txt lists for a feature exists, and uses that feature" {
    feature_rows >rows
    has rows 'once: `--once`:'
    while IFS=: read -r feature subject suites; do
        echo "$feature"
        files=()
        for suite in $suites; do files+=("$TESTS"/*/"$suite.bats"); done
        ls "${files[@]}" >/dev/null
        [[ $subject == *'`'* ]] || continue
        grep -o '`[^`]*`' <<<"$subject" | tr -d '`' >words
        grep -LwFf words "${files[@]}" | diff /dev/null -
    done <rows
}

@test "each suite is in a line of features.txt" {
    feature_rows | cut -d : -f 3 | tr -s ' ' '\n' >listed
    basename -s .bats "$TESTS"/*/*.bats | grep -vxFf listed | sed 's/$/.bats has no row/' | diff /dev/null -
}

@test "--label runs only the tests with that label" {
    repository
    put here.bats '' here
    put there.bats '' there
    install -D repo/tests/project/there.bats repo/tests/pro/there.bats
    rm repo/tests/project/there.bats
    runs --rest --label pro
    [ "$status" -eq 0 ]
    [ "$(logged)" = 'full: no,release there' ]
    [ ! -s log.units ]
    runs --rest --label unit
    [ "$status" -eq 0 ]
    [ ! -e log ]
    has log.units 'asan unit'
    runs --rest --label misspelt
    [ "$status" -eq 1 ]
}

# add_ci_script: adds .ci/run to the repository. Its run.sh and lint.sh print how they were called, and fail if that
# text is $FAILING.
add_ci_script() {
    install -D "$TESTS/../.ci/run" repo/.ci/run
    echo 'make_scratch() { scratch=.; }; localedef() { :; }' >>repo/packaging/lib.sh
    for script in run lint; do
        echo "set -- $script"' "$@"; echo "$*"; [ "$*" != "${FAILING-}" ]' >repo/tests/$script.sh
    done
}

@test ".ci/run fails if any of its phases does, and names that phase" {
    repository
    add_ci_script
    for case in "lint --install:the linters' installation" 'lint:the linters' 'run:the quick run' 'run --rest:the rest'; do
        FAILING=${case%:*} observe sh repo/.ci/run
        [ "$status" -eq 1 ]
        [[ $(grep ^FAILED <<<"$output") =~ ^"FAILED  ${case#*:}, "[0-9]+' s'[^$'\n']*$ ]]
    done
    observe sh repo/.ci/run
    [ "$status/$stderr" = 0/ ]
}

@test ".ci/run lints beside the tests at a low priority, and a signal ends the linters too" {
    repository
    add_ci_script
    echo '[ $# -gt 0 ] || { sleep 1000 & echo $! >linter; wait; }' >repo/tests/lint.sh
    echo 'until [ -s linter ]; do sleep 0.1; done; : >"tested$*"' >repo/tests/run.sh
    background sh repo/.ci/run
    until_true 30 test -e repo/tested--rest
    [[ $(ps -o cls=,ni= -p "$(<repo/linter)") == *@(IDL|19)* ]]
    kill $!
    ends 143 $!
    until_true 5 is_no_more "$(<repo/linter)"
}

@test "the parallel jobs of the workflow together run all that .ci/run runs" {
    repository
    (cd "$TESTS" && cp --parents ./*/*.bats "$OLDPWD/repo/tests")
    add_ci_script
    [ "$(sh repo/.ci/run | grep -E '^(lint|run)' | paste -sd,)" = 'lint --install,run,run --rest,lint' ]
    has "$TESTS/../.github/workflows/ci.yml" 'run: sh .ci/run ${{ matrix.part }}'
    sed -n 's/^ *part: \[\(.*\)\]$/\1/p' "$TESTS/../.github/workflows/ci.yml" | tr -d , | xargs -n 1 sh repo/.ci/run | sort >parts
    for build in release asan; do registered rest $build; done |
        jq -r '.tests[].properties | from_entries | "run --rest --label \(.LABELS - ["suite"] | join(" "))"' |
        cat - <(printf '%s\n' lint run) | sort -u | diff - parts
}

@test "--resume runs only what has not passed, unless a file or the kind of run is another" {
    repository
    put good.bats quick good
    put bad.bats quick bad 'echo bad >>"$LOG"' '[ -n "${MENDED-}" ]'
    echo 'echo roots >>"$LOG"; [ -n "${MENDED-}" ]' >repo/tests/project/roots.sh
    everything='bad,full: yes,linted,release good,roots'
    runs VLOCK_TEST_BUILDS=release --resume
    [ "$(logged)/$last" = "$everything/5 passed, 2 failed" ]
    runs MENDED=yes # the quick run neither counts for --all, nor makes it start again
    runs VLOCK_TEST_BUILDS=release --all --resume
    [ "$status/$(logged)/$last" = '1/bad,roots/5 passed, 2 failed' ]
    [ ! -s log.units ]
    runs VLOCK_TEST_BUILDS=release MENDED=yes --resume
    [ "$status/$(logged)/$last" = '0/bad,roots/7 passed, 0 failed' ]
    runs VLOCK_TEST_BUILDS=release bad.bats # a later failure counts
    runs VLOCK_TEST_BUILDS=release MENDED=yes --resume
    [ "$(logged)/$last" = 'bad/7 passed, 0 failed' ]
    echo '# changed' >>repo/tests/lib/stores.bash
    runs VLOCK_TEST_BUILDS=release MENDED=yes --resume
    [ "$(logged)/$last" = "$everything/7 passed, 0 failed" ]
}

@test "a named file that passes without the further packages does not count for --resume" {
    repository
    put good.bats '' good
    runs VLOCK_TEST_BUILDS=release good.bats
    runs VLOCK_TEST_BUILDS=release --resume good.bats
    [ "$(logged)" = 'full: yes,release good' ]
}

@test "a named file says which program it lacks, even if the test hides the error or is skipped" {
    repository
    link_programs_except bin 'zsh|fish|mksh'
    put shells.bats '' hidden 'env zsh -c : 2>/dev/null'
    put shells.bats '' skipped 'skip "there is no fish here"'
    runs PATH="$PWD/bin" VLOCK_TEST_BUILDS=release shells.bats
    [ "$status/$last" = '1/1 passed, 1 failed, 1 skipped' ]
    grep -x ' *1 skipped: there is no fish here' <<<"$output"
    grep -x 'not installed, and named by these tests: fish zsh' <<<"$output"
    grep 'probably not needed here:.* mksh' <<<"$output"
}

@test "before its last line, the quick run counts the reasons for skips, of suites and of unit tests" {
    repository
    put skips.bats quick first 'skip "it needs root"'
    put skips.bats quick second 'skip "it needs IPv6"'
    printf '%s\n' 'echo "ok 1 - a unit # SKIP it needs root"' 'echo 1..1' >>repo/tests/unit/unit_x_test
    runs
    [ "$(tail -n 3 <<<"$output" | xargs)" = '2 skipped: it needs root 1 skipped: it needs IPv6 1 passed, 0 failed, 3 skipped' ]
    hides 'left out'
}

@test "if Valkey cannot be installed, the quick run says so, and Redis also serves under Valkey's names" {
    repository
    link_programs_except bin 'valkey-.*'
    put server.bats quick server '[ "$VLOCK_TEST_SERVER" = redis ]' 'valkey-server --version | grep ^Redis'
    runs PATH="$PWD/bin"
    [[ $output == *'the tests use Redis'* ]]
    [ "$last" = '3 passed, 0 failed' ]
}

@test "only --search has a seed, and after a finding it says how to use that seed again" {
    repository
    put seed.bats '' fixed '[ -z "${VLOCK_TEST_SEED-}" ]'
    put seed.bats search,once random 'echo "$VLOCK_TEST_SEED" >"$LOG"; false'
    runs VLOCK_TEST_BUILDS=release VLOCK_TEST_SEED=5 seed.bats
    [ "$status" -eq 0 ]
    for seed in '' 5; do
        runs VLOCK_TEST_BUILDS=release VLOCK_TEST_SEED=$seed --search seed.bats
        [ "$status" -eq 1 ]
        [[ $(<log) =~ ^${seed:-[0-9]+}$ ]]
        [[ ${lines[-2]} == *": VLOCK_TEST_SEED=$(<log) sh tests/run.sh --search seed.bats" ]]
    done
}

@test "the quick run and the rest have the unit tests of one build each, and --all those of both" {
    repository
    put plain.bats '' plain
    for case in :release --rest:asan plain.bats: unit_x_test:release,asan --all:release,asan --search:; do
        : >repo/cmake.log
        # shellcheck disable=SC2086 # one argument or none
        runs ${case%:*}
        [ "$(sort -r log.units | cut -d' ' -f1 | paste -sd,)" = "${case#*:}" ]
        [ "$(sed -n 's/^--build --preset \([a-z]*\)$/\1/p' repo/cmake.log | paste -sd,)" = "${case#*:}" ]
    done
}

@test "a soak runs alone, after all other suites" {
    repository
    put soak.bats long soak 'echo soak >>"$LOG"'
    put first.bats '' first 'echo first >>"$LOG"'
    runs VLOCK_TEST_BUILDS=release --rest
    [ "$(paste -sd/ log)" = first/soak ]
    ctest --test-dir repo/build/tests -R soak --show-only=json-v1 |
        jq -e '.tests[0].properties | any(.name == "RUN_SERIAL" and .value)'
}

@test "the README in fresh roots is part of --all, and skipped, with the reason, where it cannot be" {
    repository
    put plain.bats '' plain
    echo 'echo only root can; exit "${ROOTS-}"' >repo/tests/project/roots.sh
    runs ROOTS=77 VLOCK_TEST_BUILDS=release --all
    [ "$status" -eq 0 ]
    [[ $output == *'skipped the README, followed in fresh roots of Debian'*' 1 skipped: only root can'* ]]
    [ "$last" = '5 passed, 0 failed, 1 skipped' ]
    runs ROOTS=1 VLOCK_TEST_BUILDS=release --all
    [ "$status" -eq 1 ]
    [[ $output == *'FAILED  the README, followed in fresh roots of Debian'* ]]
    runs ROOTS=1 VLOCK_TEST_BUILDS=release
    [ "$status" -eq 0 ]
}

@test "the tests do not see the machine's vlock.conf" {
    unshare -m true || skip 'only root can make that file for one test'
    repository
    put plain.bats quick 'it is hidden' '[ ! -e /etc/vlock/vlock.conf ]'
    mkdir -p etc/vlock
    echo 'url = local:' >etc/vlock/vlock.conf
    script='mount -t overlay -o lowerdir=etc:/etc none /etc || exit 77
        [ -e /etc/vlock/vlock.conf ]
        exec "$@" env -i PATH="$PWD/bin:/usr/bin:/bin" TMPDIR="$PARENT" LOG="$PWD/log" sh repo/tests/run.sh 3>&-'
    PARENT=$(find_temporary_parent) && export PARENT
    observe unshare -m sh -ec "$script"
    [ "$status" -ne 77 ] || skip 'there is no overlay file system here'
    [ "${lines[-1]}" = '3 passed, 0 failed' ]
    observe unshare -m sh -ec "$script" sh setpriv --bounding-set -sys_admin --inh-caps -all # as in a container
    [ "$status" -eq 1 ]
    says 'move it away'
    hides 'as root'
}

# with_noexec DIRECTORY...: sets AROUND to a command that mounts these with noexec, for its own processes only. The
# test's directory stays as it is.
with_noexec() {
    AROUND=(unshare -m sh -ec 'mount --bind "$PWD" "$PWD"
        for directory in $0; do mount --rbind $directory $directory; mount -o remount,bind,noexec $directory; done
        cd "$PWD"
        exec "$@"' "$*")
    "${AROUND[@]}" true || skip 'only root can mount a directory with noexec'
}

@test "if /tmp is mounted noexec, run.sh and CTest use another place, and bats by hand says so" {
    with_noexec /tmp /var/tmp
    by_hand=("${AROUND[@]}" env -i LOG="$PWD/log" PATH=/usr/bin:/bin)
    can_run_programs_in /var/lib || skip 'no other place allows programs'
    repository
    put script.bats quick script 'echo : | install /dev/stdin script' ./script 'echo "$TMPDIR" >"$LOG"'
    runs TMPDIR=/tmp
    [ "$last" = '3 passed, 0 failed' ]
    [ ! -e "$(dirname "$(<log)")" ]
    install /bin/true repo/build/release/vlock
    observe "${by_hand[@]}" ctest --test-dir repo/build/release 3>&-
    [ "$status" -eq 0 ]
    observe "${by_hand[@]}" bats repo/tests/project/script.bats 3>&-
    [ "$status" -eq 1 ]
    [[ $output$stderr == *'set TMPDIR to a directory that is not mounted noexec'* ]]
}

@test "without a place for temporary programs, run.sh says so before it installs or builds" {
    with_noexec /tmp /var/tmp /var/lib
    repository
    echo 'provide() { : >installed; }' >>repo/packaging/lib.sh
    runs TMPDIR=
    [ "$status" -eq 1 ]
    says 'set TMPDIR to a directory' noexec
    [ "$(cd repo && echo *)" = 'CMakeLists.txt packaging tests' ]
}

@test "the run uses TMPDIR, unless the tests could not work with that path" {
    repository
    place=$(mktemp -d "$(find_temporary_parent)/XXX")
    ((${#place} <= 26)) || { rmdir "$place" && skip 'the path of the temporary directory is too long'; }
    chmod 755 "$place"
    install -d -m 755 "$place"/{a,'a b',"$(printf 'a%.0s' {1..30})",c/d}
    chmod 700 "$place/c"
    for directory in "$place"/{a*,c/d,missing}; do
        runs TMPDIR="$directory" --dry-run
        [[ $last != *" in $directory" ]] || echo "${directory#"$place/"}" >>used
    done
    rm -r "$place"
    if ((EUID == 0)); then [ "$(<used)" = a ]; else [ "$(xargs <used)" = 'a c/d' ]; fi
}

# crowds_are_skipped: checks a run under AROUND, which allows 1,024 processes, on a machine with 64 processors.
crowds_are_skipped() {
    repository
    echo 'int main(void) {
        if (check_has_processes(256, "some")) check(true, "some");
        if (check_has_processes(257, "many")) check(false, "many");
        return check_done();
    }' | unit_test
    cp unit_it repo/tests/unit/unit_x_test
    put crowd.bats quick some 'need_processes 256'
    put crowd.bats quick many 'need_processes 257' false
    echo 'echo 64' | install /dev/stdin bin/nproc
    echo "echo \"\$*\" >>ctest.log; exec '$(command -v ctest)' \"\$@\"" | install /dev/stdin bin/ctest
    runs
    [ "$last" = '3 passed, 0 failed, 2 skipped' ]
    [[ $output == *' 2 skipped: the limit of processes is too low'* ]]
    has repo/ctest.log ' -j 16 '
}

@test "under a low ulimit -u, fewer suites run at a time, and a test of a crowd is skipped with the reason" {
    ((EUID == 0)) || skip 'the limit would also count the other processes of this user'
    need_processes 256
    AROUND=(prlimit --nproc=1024)
    crowds_are_skipped
}

@test "the same holds under a low pids.max of a parent cgroup, with version 1 and 2" {
    unshare -m mount -t tmpfs none /sys/fs/cgroup || skip 'only root can stand in for the cgroups'
    need_processes 256
    stand_in='mount -t tmpfs none /sys/fs/cgroup
        mkdir -p "/sys/fs/cgroup/$0/a/b"
        echo 1024 >"/sys/fs/cgroup/$0/a/pids.max"
        echo max >"/sys/fs/cgroup/$0/a/b/pids.max"
        printf "%s\n" 2:cpu:/ "1:$0:/a/b" >/sys/fs/cgroup/own
        mount --bind /sys/fs/cgroup/own /proc/$$/cgroup
        . "$TESTS/lib/machine.sh"
        process_limit'
    for controller in pids ''; do
        [ "$(unshare -m sh -ec "$stand_in" "$controller")" = 1024 ]
    done
    AROUND=(unshare -m sh -ec 'mount -t tmpfs none /sys/fs/cgroup; echo 1024 >/sys/fs/cgroup/pids.max; exec "$@"' sh)
    crowds_are_skipped
}

@test "a test in which a user must see root's processes is skipped with the reason under hidepid, and only there" {
    ((EUID == 0)) && unshare -mpf mount -t proc -o hidepid=2 none /proc || skip 'only root can mount a /proc'
    repository
    put view.bats quick view 'need_view_of_others setpriv --reuid 54321 --regid 54321 --clear-groups'
    AROUND=(unshare -mpf sh -c 'mount -t proc -o "$0" none /proc && "$@"; exit')
    AROUND+=(hidepid=0)
    runs
    [ "$last" = '3 passed, 0 failed' ]
    AROUND[-1]=hidepid=2
    runs
    [ "$last" = '2 passed, 0 failed, 1 skipped' ]
    [[ $output == *"1 skipped: /proc hides other users' processes (hidepid)"* ]]
}

@test "another user can run the program of a checkout that is closed, and cannot enter a test's directory" {
    [ "$(id -u)" = 0 ] || skip 'only root can become another user'
    repository
    mkdir -p repo/build/release
    printf '#!/bin/sh\ncat "$1"\n' | install -m 700 /dev/stdin repo/build/release/vlock
    put user.bats quick 'as another user' 'other=(setpriv --reuid 54321 --regid 54321 --clear-groups env)' \
        'suppressions=${LSAN_OPTIONS#*=}' '"${other[@]}" "$VLOCK_BIN" "${suppressions%%:*}"' \
        '[ -f "${VLOCK_BIN%/*}/CMakeCache.txt" ]' 'not "${other[@]}" test -e "$PWD"' 'echo "$VLOCK_BIN" >"$LOG"'
    chmod 700 repo
    runs
    [ "$last" = '3 passed, 0 failed' ]
    [[ $(<log) == */release/vlock ]]
    [ ! -e "$(<log)" ]
}

@test "a suite that takes long is begun first" {
    repository
    put large.bats quick large
    put large.bats quick 'large, too'
    put slow.bats quick,long slow
    put brief.bats quick brief
    runs VLOCK_TEST_BUILDS=release VLOCK_TEST_JOBS=1
    [ "$last" = '6 passed, 0 failed' ]
    [ "$(sed -n 's/^release //p' log | paste -sd/)" = 'slow/large/large, too/brief' ]
}

@test "the end of the output names each failed test again, after the reasons for skips" {
    repository
    put first.bats quick,long 'it fails' 'seq 100; false'
    put second.bats quick 'it passes' true
    put third.bats quick 'it is skipped' 'skip "it needs root"'
    runs VLOCK_TEST_JOBS=1
    [[ $(tail -n 6 <<<"$output") == *$'it needs root\nfailed in release/first.bats:\nnot ok 1 it fails'* ]]
    [ "$status/$last" = '1/3 passed, 1 failed, 1 skipped' ]
}

@test "a long run names its ten slowest jobs, the slowest first" {
    repository
    for number in {1..11}; do put "$number.bats" '' any; done
    echo 'echo 0 0 0 >"$(mkdir -p "$1/tests/results"; echo "$1/tests/results/$2.count")"
        echo "ok      release/$2: 1 ok, ${2%.*} s, $((20 - ${2%.*})) s of a processor"' >repo/tests/lib/one.sh
    runs VLOCK_TEST_BUILDS=release --rest
    sed '1,/^the ten slowest:$/d; $d' <<<"$output" | tr -s ' ' >got
    for number in {11..2}; do echo " $number s, $((20 - number)) s of a processor: release/$number.bats"; done | diff - got
}

@test "a suite that did not run has failed" {
    repository
    put plain.bats '' plain
    for end in 'exit 0' 'exit 1' 'kill -KILL $(ps -o ppid= -p $PPID)'; do
        printf '#!/bin/sh\n[ "$1" != --version ] || exit 0\n%s\n' "$end" >bin/bats
        chmod +x bin/bats
        runs VLOCK_TEST_BUILDS=release plain.bats
        [ "$status" -eq 1 ]
        [[ $output == *'FAILED  release/plain.bats: '* ]]
        [ "$last" = '1 passed, 1 failed' ]
    done
}

@test "when the time for all is over, what was not run is named, and has failed" {
    repository
    put first.bats quick,long 'it hangs' 'sleep 600'
    put second.bats quick 'not begun' true
    runs VLOCK_TEST_LIMIT=15 VLOCK_TEST_JOBS=1 VLOCK_TEST_BUILDS=release
    [ "$status" -eq 1 ]
    [[ $output == *'FAILED  release/first.bats: 0 ok, 1 not ok, '*'out of time'* ]]
    [[ $output == *'FAILED  release/second.bats: not run, as the 15 s were over'* ]]
    [ "$last" = '1 passed, 3 failed' ] # and the unit test
}

@test "a test that hangs fails, and what it has started ends with it" {
    repository
    put file.bats quick 'it hangs' 'env -i setsid sleep 601 3>&- &
        echo $! >>"$LOG"; until false; do sleep 0.1; done'
    runs BATS_TEST_TIMEOUT=20 VLOCK_TEST_BUILDS=release
    [[ $output == *'not ok 1 it hangs'*'timeout after 20s'* ]]
    [ "$last" = '2 passed, 1 failed' ]
    until_true 5 is_no_more "$(<log)"
}

@test "what a test that fails has started ends before the next, also what is stopped" {
    repository
    put file.bats quick 'it fails' '(setsid sh -c "echo \$\$ >\"$LOG\"; kill -STOP \$\$" 3>&- &)
        until_true 10 test -s "$LOG"; until_true 10 state_is "$(<"$LOG")" T; false'
    put file.bats quick 'next' 'until_true 5 is_no_more "$(<"$LOG")"'
    runs VLOCK_TEST_BUILDS=release
    [[ $output == *'not ok 1 it fails'* ]]
    [ "$last" = '3 passed, 1 failed' ]
}

@test "what a test leaves behind that has passed is a failure, is named, and ends" {
    repository
    put file.bats quick 'leaves something' 'setsid sleep 603 3>&- &
        echo $! >>"$LOG"; until_true 10 grep -q sleep /proc/$!/comm'
    runs VLOCK_TEST_GRACE=2 VLOCK_TEST_BUILDS=release
    [ "$last" = '3 passed, 1 failed' ]
    [[ $output == *'left these processes behind'*'sleep 603'*'TEST_MARK='*'.file.bats.1'* ]]
    until_true 5 is_no_more "$(<log)"
}

@test "the tags same and server leave no test out on every store" {
    cd "$TESTS"
    for file in */*.bats; do
        several=$(sed -n 's/^# also on://p' "$file")
        awk -v file="$file" -v several="$several" '
            /^# bats file_tags=/ { all = $0; next }
            /^# bats test_tags=/ { own = $0; next }
            /^@test / { name = $0; tags = all own; own = "" }
            !several && tags ~ /same|server/ { print file ": " name ": there is no other store"; tags = "" }
            tags ~ /same/ && /^ *on_server \|\| skip/ && tags !~ /server/ { print file ": " name ": lacks server" }
        ' "$file"
    done >"$BATS_TEST_TMPDIR/left-out"
    diff "$BATS_TEST_TMPDIR/left-out" /dev/null
}

@test "not fails for a command that is not found" {
    not false
    if not true || not no-such-command; then false; fi
}

@test "bats by hand finds the program of a usual build, or says how to get one" {
    repository
    put which.bats '' which 'vlock' 'echo "$output" >"$LOG"'
    by_hand=(env -i LOG="$PWD/log" TMPDIR="$(find_temporary_parent)" PATH=/usr/bin:/bin bats repo/tests/project/which.bats)
    observe "${by_hand[@]}" 3>&-
    [ "$status" -eq 1 ]
    [ "$(grep -c 'cmake --build build.*VLOCK_BIN' <<<"$output$stderr")" -eq 1 ]
    for build in build/release build build/dev; do
        printf '#!/bin/sh\necho %s\n' $build | install -D /dev/stdin repo/$build/vlock
        "${by_hand[@]}" 3>&-
        [ "$(<log)" = $build ]
    done
}

@test "lint.sh asks only for the packages of the linters that are named" {
    repository
    cp "$TESTS/lint.sh" repo/tests
    printf '%s\n' 'have() { :; }' 'provide() { echo "$*" && exit; }' >>repo/packaging/lib.sh
    [ "$(sh repo/tests/lint.sh clang-format)" = 'wish clang-format-14' ]
    [ "$(sh repo/tests/lint.sh shellcheck luacheck)" = 'need shellcheck need lua-check' ]
    [ "$(sh repo/tests/lint.sh)" = "$(sh repo/tests/lint.sh --packages | xargs)" ]
}

@test "jq -e fails on empty input, also with a jq that does not, and is otherwise unchanged" {
    : >empty
    not jq -e .a empty
    not jq --arg x 1 -ce '.a == $x' <<<''
    not jq -se 'all(.a)' empty
    not jq -e .a <<<'{"a": false}'
    not jq .a <<<'{'
    jq .a empty
    jq -ne true </dev/null
    jq -se --argjson x 2 'def sum: add; sum * $x' <<<'1 2' >out
    diff out <(echo 6)
    install -D /bin/true bin/jq
    PATH=$PWD/bin not jq -e .a empty
}
