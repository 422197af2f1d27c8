#!/usr/bin/env bats
# The recipes of docs/ci.md under programs that run whole pipelines: act and gitlab-ci-local
# (tests/fetch/get-runners.sh). Both run in a network namespace of their own, because act asks the
# internet for its newest version. So the store is a server on a unix socket.
#
# gitlab-ci-local starts jobs in waves: none begins while a job of the last wave runs, whatever `needs`
# says. It also starts no `when: always` job after one that it has skipped. pipelines.bats has those cases.
# bats file_tags=all,once,long

load ../lib/helpers
load ../lib/ci
load ../lib/queues
load ../lib/recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey-unix
    make_action
    mkdir -p "$BATS_FILE_TMPDIR/vlock/packaging"
    cp -r "$ACTION" "$BATS_FILE_TMPDIR/vlock/packaging/github-action"
}

teardown() {
    end_processes
    await_keepers
}

# make_project_for PROGRAM...: creates the repository ./project, or skips the test if a PROGRAM is missing.
# `make` only logs its calls (`witness` in recipes.bash).
make_project_for() {
    local program
    mkdir -p bin project/.github/workflows
    PATH=$PWD/bin:$TESTS/../build/runners/bin:$PATH
    for program in git "$@"; do
        command -v "$program" >/dev/null || skip "there is no $program here (tests/fetch/get-runners.sh)"
    done
    OFFLINE=(unshare --net)
    [ "$UID" -eq 0 ] || OFFLINE+=(--map-current-user)
    "${OFFLINE[@]}" true 2>/dev/null || skip 'namespaces are not permitted here'
    ln -s "$VLOCK_BIN" bin/vlock
    witness bin/make
    cp "$TESTS/../packaging/gitlab/vlock.yml" project
    git init -q project
    cli flushall >/dev/null # the recipes choose the names
}

commit_project() {
    local files
    mapfile -t files < <(find project -name '*.yml' ! -name vlock.yml)
    without_login -i "${files[@]}"
    git -C project add -A
    git -C project -c user.name=test -c user.email=test@example.invalid commit -q --allow-empty -m test
    : >log
}

# start_act [OPTION...]: starts the workflow on this machine. The PID of act is in $RUNNER, and its log in ./out.
start_act() {
    commit_project
    background "${OFFLINE[@]}" env -u VLOCK_URL DOCKER_HOST="unix://$PWD/none" ACT_DISABLE_VERSION_CHECK=1 \
        act push -C project -W .github/workflows/push.yml -P ubuntu-latest=-self-hosted --no-cache-server \
        --container-daemon-socket - --action-offline-mode \
        --local-repository "OWNER/vlock@TAG=${SOURCE:-$BATS_FILE_TMPDIR/vlock}" \
        -s GITHUB_TOKEN=token-of-the-job -s LOCK_PASSWORD=sesame "$@"
    RUNNER=$!
}

# start_gitlab [JOB]: like start_act, for a new GitLab pipeline, or for one JOB of the last pipeline.
start_gitlab() {
    commit_project
    background "${OFFLINE[@]}" env -C project -u VLOCK_URL NO_COLOR=1 gitlab-ci-local --shell-isolation "$@"
    RUNNER=$!
}

# runner_exits_with STATUS [TEXT...]: the runner ends with STATUS, has printed each TEXT, and has left no lock.
runner_exits_with() {
    ends "$1" "$RUNNER" || { cat out err; return 1; }
    cat err >>out
    shows "${@:2}"
    gives 0 list --names
    prints ''
}

# runner_fails_and_pauses TEXT...: the runner fails, has printed each TEXT, and has left a pause. Ends that pause.
runner_fails_and_pauses() {
    ends 1 "$RUNNER" || { cat out err; return 1; }
    cat err >>out
    shows "$@"
    gives 75 run -n deploy -- true
    says 'after a failure'
    gives 0 resume deploy
}

# logged_in_any_order LINE...: `make` has run once for each LINE, in any order. Different locks may overlap.
logged_in_any_order() { diff <(grep -vx overlap log | sort) <(printf '%s\n' "$@" | sort); }

# --- GitHub ----------------------------------------------------------------------------------

PUSH_WORKFLOW=project/.github/workflows/push.yml
REUSABLE_WORKFLOW=project/.github/workflows/deploy.yml

# add_matrix JOB...: gives those jobs of the workflow a matrix.
add_matrix() {
    local job
    for job; do
        sed -i "s/^  $job:\$/&\n    strategy: {fail-fast: false, matrix: {target: [staging, production]}}/" $PUSH_WORKFLOW
    done
}

# pass_fence_between_jobs: gives the output `fence` of the job `lock` to the later jobs as an input.
pass_fence_between_jobs() {
    sed -i 's/^  lock:$/&\n    outputs: {fence: "${{ steps.lock.outputs.fence }}"}/
        s/^.*mode: acquire/        id: lock\n&/
        s/mode: \(check\|release\)/&, fence: "${{ needs.lock.outputs.fence }}"/' $PUSH_WORKFLOW
}

@test "act: a job waits for the lock, alone and in a matrix, and pauses it after a failure" {
    make_project_for act
    recipe 'GitHub Actions' >$PUSH_WORKFLOW
    take -t 10m deploy
    touch fail-deploy
    start_act
    until_true 30 wait_for_it deploy 1
    gives 0 release --token "$TOKEN" deploy
    runner_fails_and_pauses 'deploy is paused'
    logged 'make test' 'make deploy under deploy'
    rm fail-deploy
    sed -i '/make test/d' $PUSH_WORKFLOW # the jobs of a matrix would run it side by side
    add_matrix deploy
    sed -i 's/^ *name: deploy/&\n          serial: ${{ github.run_number }}/' $PUSH_WORKFLOW
    start_act
    runner_exits_with 0
    logged 'make deploy under deploy'{,}
    sed -i 's/\(name:\|--owned\) deploy/&-${{ matrix.target }}/' $PUSH_WORKFLOW
    start_act
    runner_exits_with 0
    logged_in_any_order 'make deploy under deploy-'{staging,production}
}

# Gitea's runner is a fork of act that evaluates a default only for the main step. A constant default has that effect.
@test "act: with the stale default of Gitea's runner, only a failed job pauses the lock" {
    make_project_for act
    SOURCE=$PWD/source
    cp -r "$BATS_FILE_TMPDIR/vlock" source
    sed -i '/default:/s/${{ job.status }}/success/' source/packaging/github-action/action.yml
    for input in pause-unless-done pause-on-failure; do
        {
            github_step github-action | sed "s/pause-unless-done/$input/"
            printf '%s\n' '- {run: exit 1, continue-on-error: true}' '- run: make deploy'
        } | in_workflow >$PUSH_WORKFLOW
        start_act --env GITEA_ACTIONS=true
        runner_exits_with 0 'deploy: released'
        not has out 'does not tell'
        touch fail-deploy
        start_act --env GITEA_ACTIONS=true
        runner_fails_and_pauses 'deploy is paused'
        rm fail-deploy
    done
}

@test "act: a job holds two locks by two steps, and a third step for one of them fails at once" {
    make_project_for act
    {
        for name in database deploy; do github_step github-action | sed "s/name: deploy/name: $name/; /pause-unless/d"; done
        echo '- run: vlock owned database && vlock owned deploy'
        echo '- run: vlock run --owned database -- vlock run --owned deploy -- make one'
        echo '- run: vlock run --reenter deploy -- vlock run --reenter database -- make two'
        github_step github-action | sed 's/name: deploy/name: database/'
    } | in_workflow >$PUSH_WORKFLOW
    start_act
    runner_exits_with 1 'database is held by this job already' 'database: released' 'deploy: released'
    logged 'make one under deploy' 'make two under database'
}

# serve_release: makes an action without bin/, and serves its release in the network namespace in which act will run.
serve_release() {
    make_project_for act ip nsenter
    make_release
    find_python
    rm bin/vlock
    SOURCE=$PWD/source
    setpriv --pdeathsig KILL unshare --net --map-root-user sh -c 'ip link set lo up && exec "$@"' sh \
        "$PYTHON" "$TESTS/tools/release_server.py" served 3>&- &
    SERVER=$!
    until_true 30 test -s url
    OFFLINE=(nsenter --target "$SERVER" --user --net --preserve-credentials)
}

@test "act: the action downloads its release once in a job, and later steps call that vlock" {
    serve_release
    {
        for name in database deploy; do github_step github-action | sed "s/name: deploy/name: $name/"; done
        echo '- run: case $(command -v vlock) in "$RUNNER_TEMP"/*) ;; *) exit 1 ;; esac'
        echo "- run: rm -r $PWD/served && vlock run --owned deploy -- make deploy"
    } | in_workflow >$PUSH_WORKFLOW
    start_act --env GITHUB_SERVER_URL="$(<url)"
    runner_exits_with 0 'database: released' 'deploy: released'
    logged 'make deploy under deploy'
    [ "$(downloads)" = 1 ]
    not grep -iE 'token-of-the-job|^authorization:' requests
    kill "$SERVER"
}

@test "act: a truncated, damaged or missing download fails the step, and with the input program the step succeeds" {
    serve_release
    { github_step github-action && github_step 'make deploy'; } | in_workflow >$PUSH_WORKFLOW
    touch "$TARBALL.cut"
    start_act --env GITHUB_SERVER_URL="$(<url)"
    runner_exits_with 1 'cannot download' "the input 'program'"
    [ "$(downloads)" = 3 ]
    rm "$TARBALL.cut"
    echo more >>"$TARBALL"
    start_act --env GITHUB_SERVER_URL="$(<url)"
    runner_exits_with 1 'was not run: SHA256SUMS has another checksum'
    rm "$TARBALL"
    start_act --env GITHUB_SERVER_URL="$(<url)"
    runner_exits_with 1 'HTTP status 404' "the input 'program'"
    gives 0 status --json deploy
    [ "$(jq .fence <<<"$output")" = null ]
    sed -i "s|^\( *\)name: deploy|&\n\1program: $VLOCK_BIN|" $PUSH_WORKFLOW
    start_act --env GITHUB_SERVER_URL="$(<url)"
    runner_exits_with 0
    logged 'make deploy under deploy'
    kill "$SERVER"
}

@test "act: several jobs hold one lock, also with the fence and a matrix, and release it after a failure" {
    make_project_for act
    recipe 'One lock over several GitHub jobs' >$PUSH_WORKFLOW
    touch fail-deploy
    start_act
    runner_exits_with 1 'staging: released'
    mv fail-deploy hold-deploy
    pass_fence_between_jobs
    add_matrix deploy
    start_act
    until_true 30 test -e held
    is_held staging
    rm held
    runner_exits_with 0
    logged_in_any_order 'make deploy under staging'{,}
}

@test "act: without if: always(), the lock of several jobs stays held after a failure" {
    make_project_for act
    recipe 'One lock over several GitHub jobs' | sed '/if: always()/d' >$PUSH_WORKFLOW
    touch fail-deploy
    start_act
    ends 1 "$RUNNER"
    logged 'make deploy under staging'
    is_held staging
}

@test "act: matrix jobs with their own locks do not wait for each other, and those with one lock run in turn" {
    make_project_for act
    cp "$TESTS"/../docs/examples/{push,deploy}.yml project/.github/workflows
    take -t 10m production
    start_act
    until_true 30 has out 'staging: released'
    until_true 30 wait_for_it production 1
    gives 0 release --token "$TOKEN" production
    runner_exits_with 0
    logged 'make deploy TARGET=staging under staging' 'make deploy TARGET=production under production'
    sed -i 's/{name: /{name: all, scope: /' $REUSABLE_WORKFLOW
    touch hold-deploy
    start_act
    until_true 30 test -e held
    until_true 30 has out 'waiting, 1st of 1'
    rm held
    runner_exits_with 0
    not has log overlap
    logged_in_any_order 'make deploy TARGET='{staging,production}' under all'
}

@test "act: a matrix whose jobs would deadlock on one lock fails at once, with or without a scope" {
    make_project_for act
    for scope in '' ', scope: "${{ matrix.target }}"'; do
        recipe 'One lock over several GitHub jobs' | sed "s/name: staging/&$scope/" >$PUSH_WORKFLOW
        add_matrix lock deploy unlock
        start_act
        runner_exits_with 1 'would wait for its own run'
        [ ! -s log ]
    done
}

@test "act: matrix jobs that share one fence output fail with an explanation, and the locks are released" {
    make_project_for act
    recipe 'One lock over several GitHub jobs' | sed 's/name: staging/name: "${{ matrix.target }}"/' >$PUSH_WORKFLOW
    add_matrix lock deploy unlock
    pass_fence_between_jobs
    start_act
    runner_exits_with 1 "overwrite each other's outputs" 'is released without its fence'
}

# --- GitLab ----------------------------------------------------------------------------------

PIPELINE=project/.gitlab-ci.yml

@test "gitlab-ci-local: a job waits for the lock, alone and in a matrix, and pauses it after a failure" {
    make_project_for gitlab-ci-local rsync
    { recipe 'GitLab CI' && echo '  before_script: ["true"]'; } >$PIPELINE
    start_gitlab
    runner_exits_with 1 'the job did not hold the lock'
    [ ! -s log ]
    sed -i 's/\["true"\]/[!reference [.vlock, before_script]]/' $PIPELINE
    take -t 10m deploy
    touch fail-deploy
    start_gitlab
    until_true 30 wait_for_it deploy 1
    gives 0 release --token "$TOKEN" deploy
    runner_fails_and_pauses 'deploy: paused for 1d'
    logged 'make deploy under deploy'
    rm fail-deploy
    { recipe 'GitLab CI' && echo '  parallel: {matrix: [{TARGET: [staging, production]}]}'; } |
        sed 's/^    VLOCK_NAME.*/&\n    VLOCK_OPTIONS: --serial $CI_PIPELINE_IID/' >$PIPELINE
    start_gitlab
    runner_exits_with 0
    logged 'make deploy under deploy'{,}
    sed -i 's/\(VLOCK_NAME:\|--owned\) deploy/&-$TARGET/' $PIPELINE
    start_gitlab
    runner_exits_with 0
    logged_in_any_order 'make deploy under deploy-'{staging,production}
}

@test "gitlab-ci-local: several jobs hold one lock, also with a matrix, and release it after a failure" {
    make_project_for gitlab-ci-local rsync
    recipe 'One lock over several GitLab jobs' >$PIPELINE
    touch hold-deploy
    start_gitlab
    until_true 30 test -e held
    is_held staging
    rm held
    runner_exits_with 0
    logged 'make deploy under staging'
    touch fail-deploy
    start_gitlab
    runner_exits_with 1 'PASS  unlock'
    echo '  when: on_success' >>$PIPELINE
    start_gitlab
    ends 1 "$RUNNER"
    is_held staging
    gives 0 break --yes staging
    rm fail-deploy
    sed -i 's/^deploy:/&\n  parallel: {matrix: [{TARGET: [a, b]}]}/' $PIPELINE
    start_gitlab
    runner_exits_with 0
    logged_in_any_order 'make deploy under staging'{,}
}

@test "gitlab-ci-local: after a failed unit test, the recipes for several jobs neither lock nor deploy" {
    make_project_for gitlab-ci-local rsync
    for jobs in "$(recipe 'One lock over several GitLab jobs')" "$(gitlab_matrix)"; do
        printf '%s\n' "$jobs" '  when: on_success' 'unit: {script: ["false"]}' >$PIPELINE
        start_gitlab
        runner_exits_with 1 'FAIL  unit'
        [ ! -s log ]
    done
}

@test "gitlab-ci-local: each environment of a matrix has its own lock, and releases it after a failure" {
    make_project_for gitlab-ci-local rsync
    gitlab_matrix >$PIPELINE
    take -t 10m production
    start_gitlab
    until_true 30 is_held staging
    until_true 30 wait_for_it production 1
    gives 0 release --token "$TOKEN" production
    runner_exits_with 0
    logged_in_any_order 'make deploy TARGET=staging under staging' 'make deploy TARGET=production under production'
    touch fail-deploy
    start_gitlab
    runner_exits_with 1 'PASS  unlock: [staging]' 'PASS  unlock: [production]'
}

@test "gitlab-ci-local: a matrix whose jobs would deadlock on one lock fails as soon as one of them gets it" {
    make_project_for gitlab-ci-local rsync
    for variable in VLOCK_SCOPE TARGET; do
        recipe 'One lock over several GitLab jobs' |
            sed "s/^  stage: .*/&\n  parallel: {matrix: [{$variable: [a, b]}]}/" >$PIPELINE
        take -t 10m staging
        start_gitlab
        until_true 30 wait_for_it staging 2
        gives 0 release --token "$TOKEN" staging
        ends 1 "$RUNNER"
        has err 'staging: another job of this pipeline holds the lock, and its release cannot start'
        [ ! -s log ]
        start_gitlab unlock
        runner_exits_with 1
    done
}
