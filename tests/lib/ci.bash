# ci.bash - the GitHub action, and single jobs of GitHub and GitLab (tools/github.py, tools/gitlab.py).
# shellcheck shell=bash disable=SC2034,SC2154 # variables of the suites and of helpers.bash

# make_action: copies the action to $ACTION, and puts vlock into its folder bin/ as $PROGRAM.
make_action() {
    local arch
    export ACTION=$BATS_FILE_TMPDIR/action PROGRAM
    arch=$(uname -m)
    case $arch in x86_64) arch=x64 ;; aarch64) arch=arm64 ;; esac
    PROGRAM=$ACTION/bin/linux-$arch
    cp -r "$TESTS/../packaging/github-action" "$ACTION"
    mkdir -p "$ACTION/bin"
    cp "$VLOCK_BIN" "$PROGRAM"
    sum_up
}

# sum_up: writes the checksum of $PROGRAM to the SHA256SUMS beside it.
sum_up() { (cd "${PROGRAM%/*}" && sha256sum "${PROGRAM##*/}" >SHA256SUMS); }

# make_release: copies the action, without bin/, into ./source, which has the version 7.8.9. Writes the release files
# of that version below ./served/OWNER/vlock. Sets ACTION, and sets TARBALL to the archive with the program.
make_release() {
    local name
    name=vlock-static-7.8.9-linux-$(uname -m)
    ACTION=$PWD/source/packaging/github-action
    TARBALL=$PWD/served/OWNER/vlock/releases/download/v7.8.9/$name.tar.gz
    mkdir -p "${ACTION%/*}" "${TARBALL%/*}" "$name/bin"
    cp -r "$TESTS/../packaging/github-action" "$ACTION"
    rm -rf "${ACTION:?}/bin"
    sed -E 's/^(project\(vlock VERSION) [0-9.]+/\1 7.8.9/' "$TESTS/../CMakeLists.txt" >source/CMakeLists.txt
    cp "$TESTS/../packaging/copyright" "$name/LICENSE"
    cp "$VLOCK_BIN" "$name/bin/vlock"
    tar --format=gnu --sort=name -c "$name" | gzip -1 >"$TARBALL"
    sum_up_release
}

# sum_up_release: writes the checksum of $TARBALL to the SHA256SUMS beside it.
sum_up_release() { (cd "${TARBALL%/*}" && sha256sum "${TARBALL##*/}" >SHA256SUMS); }

# downloads: how often tools/release_server.py was asked for the tarball. Each download is two requests.
downloads() { echo $(($(grep -c '^GET .*\.tar\.gz ' requests) / 2)); }

# job COMMAND [INPUT=VALUE...]: starts a GitHub job in the background, whose steps are the action and COMMAND.
# Its PID is in $JOB, and its log in ./out.
job() {
    command -v node >/dev/null || skip 'there is no node here'
    find_python
    unset NODE_EXTRA_CA_CERTS # node would read them at each start, which triples its cost
    rm -f job.json begun go
    background "$PYTHON" "$TESTS/tools/github.py" "$ACTION" "$@"
    JOB=$!
}

# A step that lasts until there is a file `go`.
LASTS='touch begun; until [ -e go ]; do sleep 0.1; done'

# found FILTER: applies a jq filter to job.json, which has the job's variables, outputs, state and workflow commands.
found() { jq -r "$1" job.json; }

# shows TEXT...: the log of the job contains each TEXT.
shows() {
    local text
    for text; do has out "$text" || { echo "the log lacks: $text"; cat out; return 1; }; done
}

# fails TITLE TEXT...: the job fails, and shows one error, with this TITLE and each TEXT.
fails() {
    local title text error
    ends 1 "$JOB"
    title=$(found '.obeyed[] | select(.[0] == "error") | .[1]')
    error=$(found '.obeyed[] | select(.[0] == "error") | .[2]')
    [ "$title" = "title=$1" ] || { echo "title: $title"; cat out; return 1; }
    shift
    for text; do [[ $error == *"$text"* ]] || { echo "error: $error"; return 1; }; done
}

# is_left_alone: nobody holds $K, nobody waits for it, and there is no token file.
is_left_alone() { is_free "$K" && wait_for_it "$K" 0 && [ -z "$(find temp -name 'vlock-*')" ]; }

# gitlab LINE... [-- VARIABLE=VALUE...]: writes ./script and ./after_script for a GitLab job that locks $K and
# runs these LINEs.
gitlab() {
    printf '%s\n' "$@" | grep -x -- -- >/dev/null || set -- "$@" --
    mkdir -p bin
    ln -sf "$VLOCK_BIN" bin/vlock
    PATH=$PWD/bin:$PATH
    python "$TESTS/tools/gitlab.py" "$TESTS/../packaging/gitlab/vlock.yml" .vlock "$@" \
        VLOCK_NAME="$K" VLOCK_TTL=10m
}

# gitlab_matrix: prints the example of a GitLab matrix.
gitlab_matrix() { cat "$TESTS/../docs/examples/gitlab-matrix.yml"; }

# bash_reads STATUS FILE: feeds FILE to bash, as GitLab's runner does, and expects STATUS.
bash_reads() {
    observe bash <"$2"
    [ "$status" -eq "$1" ]
}

# no_token_left: the GitLab job has removed its token file and its other temporary files.
no_token_left() { [ -z "$(ls -A builds/project.tmp)" ]; }

# in_workflow: makes a workflow of the steps on stdin.
in_workflow() {
    printf '%s\n' 'on: push' jobs: '  job:' '    runs-on: ubuntu-latest' '    steps:'
    sed 's/^/      /'
}
