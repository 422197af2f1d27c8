#!/usr/bin/env bats
# What the action and the GitLab jobs add to the plain lock of one job (integrations.bats): one lock
# over several jobs, limits, the newest waiter, and the inputs for a login.
# bats file_tags=once

load ../lib/helpers
load ../lib/ci
load ../lib/queues
load ../lib/recipes

setup_file() {
    export BATS_NO_PARALLELIZE_WITHIN_FILE=1
    start_store valkey-tls
    make_action
}

teardown() {
    end_processes
    await_keepers
}

# passes COMMAND [INPUT=VALUE...]: a job for the lock $K succeeds.
passes() {
    job "$1" name="$K" "${@:2}"
    ends 0 "$JOB"
}

# apart FOLDER COMMAND...: runs COMMAND in a folder of its own, as on another runner.
apart() {
    mkdir -p "$1"
    cd "$1" || return
    "${@:2}"
    cd ..
}

# --- GitHub ----------------------------------------------------------------------------------

@test "github: a run holds a lock over its jobs, which pass on nothing, on a server and on local:" {
    mkdir -m 700 locks
    for VLOCK_URL in "$STORE_URL" "local:$PWD/locks"; do
        passes '"$VLOCK_BIN" owned "$VLOCK_NAME"' mode=acquire ttl=10m prefix=ci:
        vlock status --json "ci:$K"
        [ "$(jq -r .holder.note <<<"$output")" = https://github.example/shop/web/actions/runs/815/attempts/1 ]
        [ "$(found .outputs.fence)" = "$(jq .fence <<<"$output")" ]
        [ "$(jq .ttl_ms <<<"$output")" -gt 60000 ]
        [ "$(found .outputs.acquired)" = true ]
        not grep vl1: job.json out
        passes 'env -u VLOCK_URL "$VLOCK_BIN" run -n --reenter "$VLOCK_NAME" -- printenv VLOCK_TOKEN' \
            mode=check prefix=ci:
        shows :github-actions:
        gives 0 locked "ci:$K"
        passes true mode=release prefix=ci:
        gives 1 locked "ci:$K"
        passes true mode=check prefix=ci: optional=true
        not has out 'use it there'
    done
    is_left_alone
}

@test "github: no other server, repository, run, attempt or scope checks or releases the lock" {
    passes true mode=acquire ttl=10m
    for other in GITHUB_SERVER_URL=https://other.example GITHUB_REPOSITORY=shop/app GITHUB_RUN_ID=816 \
        GITHUB_RUN_ATTEMPT=2; do
        (
            export "${other?}"
            job true name="$K" mode=release
            fails "$K is not held by this run" 're-run all jobs'
        )
    done
    job 'touch begun' name="$K" mode=check scope=other
    fails "$K is not held by this run"
    [ ! -e begun ]
    passes true mode=release scope=other optional=true
    [ "$(found .outputs.acquired)" = false ]
    passes true mode=release
    is_left_alone
}

# bats test_tags=all
@test "github: a second acquire of the run waits, and leaves the lock alone when it gives up" {
    mkdir -m 700 locks
    for VLOCK_URL in "$STORE_URL" "local:$PWD/locks"; do
        export VLOCK_URL
        passes true mode=acquire ttl=10m
        job true name="$K" mode=acquire ttl=10m
        until_true 30 has out 'waiting, 1st of 1'
        pgrep -afx "$PROGRAM .*acquire .*" >arguments
        not has arguments vl1:
        kill -INT "$JOB"
        fails "$K was not acquired" 'the step was cancelled'
        passes true mode=release
    done
}

@test "github: a job fails if the run's lock is lost meanwhile, and the release frees no successor" {
    passes true mode=acquire ttl=10m
    job '"$VLOCK_BIN" break --yes "$VLOCK_NAME"' name="$K" mode=check
    fails "$K was lost"
    take -t 10m "$K"
    job true name="$K" mode=release
    fails "$K is not held by this run"
    held_by "$K" "$TOKEN"
}

# bats test_tags=all
@test "github: a job may acquire and release the lock of the run in two steps" {
    passes 'INPUT_MODE=release INPUT_NAME=$VLOCK_NAME GITHUB_STATE=state node "$ACTION/main.js"' \
        mode=acquire ttl=10m
    shows "$K: released"
    is_free "$K"
}

# bats test_tags=all
@test "github: the post step releases a run's lock that its step could not hand over" {
    take -t 10m "$K"
    job true name="$K" mode=acquire ttl=10m
    until_true 30 wait_for_it "$K" 1
    step=$(pgrep -P "$JOB" -f main.js)
    waiter=$(pgrep -P "$step" -f acquire)
    kill -STOP "$step"
    gives 0 release --token "$TOKEN" "$K"
    until_true 30 is_no_more "$waiter"
    is_held "$K"
    kill -KILL "$step"
    ends 1 "$JOB"
    is_left_alone
}

# refuses TITLE TEXT INPUT=VALUE...
refuses() {
    job true name="$K" "${@:3}"
    fails "$1" "$2"
    is_left_alone
}

# bats test_tags=all
@test "github: bad inputs take nothing" {
    refuses vlock "'mode' is 'toString'" mode=toString
    refuses vlock "set the input 'ttl'" mode=acquire
    refuses vlock "set the input 'ttl'" mode=acquire ttl=none
    refuses vlock "remove the input 'note'" mode=acquire ttl=1m note=mine
    refuses vlock "set the input 'mode'" scope=a
    refuses vlock 'use true or false' shared=yes
    GITHUB_RUN_ATTEMPT='' refuses vlock 'GITHUB_RUN_ATTEMPT is not set' mode=acquire ttl=1m
    refuses "$K was not acquired" --slots slots=0 optional=true
    refuses "$K was not acquired" --shared slots=2 shared=true
}

@test "github: an optional lock lets the job go on if others have it, not if the store refuses" {
    take -t 10m "$K"
    passes 'touch begun' wait=0 optional=true
    [ -e begun ]
    [ "$(found '[.outputs.acquired, .outputs.fence, .env, .obeyed] | tojson')" = '["false",null,{},[]]' ]
    shows 'going on without the lock: held by '
    held_by "$K" "$TOKEN"
    job true name="$K" optional=true user=nobody password=wrong
    fails "$K was not acquired"
}

@test "github: user and CA serve the step, later steps and the post step; the CA as text or path" {
    cli acl setuser ci on '>sesame' '~*' '&*' +@all
    cp "$CERTS/ca.crt" .
    unset VLOCK_CACERT
    job true name="$K"
    fails "$K was not acquired" certificate
    for ca in ca.crt "$(<ca.crt)"; do
        passes 'cd / && [ "$VLOCK_USER" = ci ] && VLOCK_PASSWORD=sesame "$VLOCK_BIN" owned "$VLOCK_NAME"' \
            user=ci password=sesame cacert="$ca"
        shows "$K: released"
        is_left_alone
    done
}

@test "github: jobs with slots have a number each, and one more finds the lock busy" {
    apart 1 job "echo \$VLOCK_SLOT >slot; $LASTS" name="$K" slots=2
    first=$JOB
    until_true 30 test -e 1/begun
    passes true slots=2 mode=acquire ttl=10m
    [ "$(<1/slot) $(found .outputs.slot) $(found .env.VLOCK_SLOT)" = '1 2 2' ]
    job true name="$K" slots=2 wait=0
    fails "$K is busy" 'slots are taken'
    passes '"$VLOCK_BIN" run -n --reenter --slots 2 "$VLOCK_NAME" -- true' mode=check
    passes true mode=release
    touch 1/go
    ends 0 "$first"
    is_left_alone
}

# bats test_tags=all
@test "github: a job shares the lock with a reader, and a writer does not" {
    take -t 10m --shared "$K"
    passes '"$VLOCK_BIN" owned "$VLOCK_NAME" && [ -z "${VLOCK_SLOT+set}" ]' shared=true wait=0
    job true name="$K" wait=0
    fails "$K is busy"
    gives 0 owned --token "$TOKEN" "$K"
}

@test "github: of the jobs with latest only the newest goes on waiting" {
    take -t 10m "$K"
    apart 1 job true name="$K" latest=true optional=true
    first=$JOB
    until_true 30 wait_for_it "$K" 1
    job true name="$K" latest=true
    second=$JOB
    ends 0 "$first"
    [ "$(jq -r .outputs.acquired 1/job.json)" = false ]
    apart 3 job true name="$K" latest=true
    third=$JOB JOB=$second
    fails "$K went to a newer job"
    gives 0 release --token "$TOKEN" "$K"
    ends 0 "$third"
    is_left_alone
}

# workflow_job JOB: begins that job of ./workflow.
workflow_job() {
    local inputs
    mapfile -t inputs < <(jq -r ".jobs.$1.steps[0].with | to_entries[] | \"\(.key)=\(.value)\"" ../workflow)
    job "$(jq -r ".jobs.$1.steps[-1].run // true" ../workflow)" "${inputs[@]}"
}

# run_job RUN STATUS JOB
run_job() {
    GITHUB_RUN_ID=$1 apart "run$1" workflow_job "$3"
    ends "$2" "$JOB"
}

# bats test_tags=all
@test "github: two runs of the recipe's workflow deploy in turn, and a job that is re-run alone does not" {
    recipe 'One lock over several GitHub jobs' | read_yaml . >workflow
    [ "$(jq -c '.jobs | [.deploy.needs, .unlock.needs, .unlock.if]' workflow)" = '["lock","deploy","always()"]' ]
    witness make
    PATH=$PWD:$PATH
    run_job 1 0 lock
    GITHUB_RUN_ID=2 apart run2 workflow_job lock
    second=$JOB
    until_true 30 wait_for_it staging 1
    touch fail-deploy
    run_job 1 1 deploy
    rm fail-deploy
    wait_for_it staging 1
    run_job 1 0 unlock
    ends 0 "$second"
    GITHUB_RUN_ATTEMPT=2 run_job 1 1 deploy
    GITHUB_RUN_ATTEMPT=2 run_job 1 1 unlock
    run_job 2 0 deploy
    run_job 2 0 unlock
    logged 'make deploy under staging'{,}
    is_free staging
}

# in_workflow: makes a workflow of the steps on stdin.
in_workflow() {
    printf '%s\n' 'on: push' jobs: '  job:' '    runs-on: ubuntu-latest' '    steps:'
    sed 's/^/      /'
}

@test "github: actionlint finds no fault in the action and the workflows, and does find a wrong input" {
    PATH=$TESTS/../build/actionlint/bin:$PATH
    command -v actionlint || skip 'there is no actionlint here (packaging/get-actionlint.sh)'
    mkdir -p .git .github/workflows
    cp -r "$TESTS/../packaging/github-action" action
    recipe 'GitHub Actions' | in_workflow >.github/workflows/step.yml
    recipe 'One lock over several GitHub jobs' >.github/workflows/jobs.yml
    sed -n '1,/^# The lock/s/^#       //p' action/action.yml | in_workflow >.github/workflows/head.yml
    sed -i 's|OWNER/vlock/packaging/github-action@TAG|./action|' .github/workflows/*
    actionlint
    sed -i 's/ttl:/lease:/' .github/workflows/jobs.yml
    observe actionlint
    [[ $output == *'input "lease" is not defined'* ]]
}

# --- GitLab ----------------------------------------------------------------------------------

@test "gitlab: VLOCK_OPTIONS gives a job a slot, or a shared lock" {
    take -t 10m --slots 2 "$K"
    gitlab 'vlock run -n --reenter --slots 2 "$VLOCK_NAME" -- true' 'printenv VLOCK_SLOT >slot' \
        -- 'VLOCK_OPTIONS=--slots 2'
    bash_reads 0 script
    bash_reads 0 after_script
    [ "$(<builds/project/slot)" = 2 ]
    gitlab 'vlock owned "$VLOCK_NAME"' '[ -z "${VLOCK_SLOT+set}" ]' -- VLOCK_OPTIONS=--shared VLOCK_WAIT=0
    bash_reads 0 script
    bash_reads 0 after_script
    gives 0 release --token "$TOKEN" "$K"
    is_free "$K"
}

# bats test_tags=all
@test "gitlab: with --latest, a job that a newer one supersedes ends with 75" {
    take -t 10m "$K"
    gitlab 'touch ran' -- VLOCK_OPTIONS=--latest
    second_copy "$K" bash script
    background "$VLOCK_BIN" run --latest "$K" -- true
    newer=$!
    ends 75 "$SECOND"
    gives 0 release --token "$TOKEN" "$K"
    ends 0 "$newer"
    [ ! -e builds/project/ran ]
}

# pipeline_script PIPELINE JOB [VARIABLE=VALUE...]: makes the script of that job of the recipe.
pipeline_script() {
    if [ ! -e pipeline.yml ]; then
        recipe 'One lock over several GitLab jobs' | cat "$TESTS/../packaging/gitlab/vlock.yml" - |
            sed "s|valkeys://locks.example|$STORE_URL|" >pipeline.yml
        mkdir bin
        ln -s "$VLOCK_BIN" bin/vlock
        witness bin/make
        PATH=$PWD/bin:$PATH
    fi
    PIPELINE=$1 python "$TESTS/tools/gitlab.py" pipeline.yml "$2" -- "${@:3}"
}

# pipeline_job PIPELINE STATUS JOB [VARIABLE=VALUE...]
pipeline_job() {
    pipeline_script "$1" "${@:3}"
    bash_reads "$2" script
}

@test "gitlab: two pipelines of the recipe deploy in turn, and a job that is retried alone does not" {
    pipeline_job 1 0 lock
    not grep vl1:[0-9a-f] <<<"$output$stderr"
    vlock status --json staging
    [ "$(jq -r .holder.note <<<"$output")" = shop/web/-/pipelines/1 ]
    [ "$(xargs <builds/project/vlock.env)" = "VLOCK_FENCE=$(jq .fence <<<"$output") VLOCK_ACQUIRED=true" ]
    pipeline_script 2 lock
    mv script waits
    second_copy staging bash waits
    pipeline_job 2 79 unlock
    pipeline_job 1 79 unlock VLOCK_SCOPE=other
    pipeline_job 1 0 deploy
    wait_for_it staging 1
    pipeline_job 1 0 unlock
    ends 0 "$SECOND"
    pipeline_job 1 79 deploy
    says 'this pipeline does not hold the lock'
    pipeline_job 1 79 unlock
    pipeline_job 2 0 deploy
    pipeline_job 2 0 unlock
    logged 'make deploy under staging'{,}
    is_free staging
}

# bats test_tags=all
@test "gitlab: a pipeline's lock needs a TTL, and its slot goes to the later jobs" {
    pipeline_job 1 1 lock VLOCK_NAME="$K" VLOCK_TTL=
    says 'must cover all jobs'
    for pipeline in 1 2; do
        pipeline_job $pipeline 0 lock VLOCK_NAME="$K" 'VLOCK_OPTIONS=--slots 2'
        grep -qx VLOCK_SLOT=$pipeline builds/project/vlock.env
    done
    pipeline_job 1 0 unlock VLOCK_NAME="$K"
    pipeline_job 2 0 deploy VLOCK_NAME="$K"
    pipeline_job 2 0 unlock VLOCK_NAME="$K"
    is_free "$K"
}

@test "gitlab: an optional job goes on if others have the lock, not if the store is away" {
    own=(VLOCK_NAME="$K" VLOCK_OPTIONAL=true VLOCK_WAIT=0)
    pipeline_job 1 0 lock "${own[@]}"
    pipeline_job 2 75 lock VLOCK_NAME="$K" VLOCK_WAIT=0
    pipeline_job 2 0 lock "${own[@]}"
    [ "$(<builds/project/vlock.env)" = VLOCK_ACQUIRED=false ]
    pipeline_job 2 0 deploy "${own[@]}"
    pipeline_job 2 0 unlock "${own[@]}"
    pipeline_job 2 69 deploy "${own[@]}" "VLOCK_URL=unix://$PWD/none"
    for acquired in false true; do
        gitlab 'printenv VLOCK_ACQUIRED >acquired' -- "${own[@]}"
        bash_reads 0 script
        bash_reads 0 after_script
        [ "$(<builds/project/acquired)" = $acquired ]
        [ $acquired = true ] || pipeline_job 1 0 unlock VLOCK_NAME="$K"
    done
}
