#!/usr/bin/env bats
# The GitHub action and the GitLab template: one lock over several jobs, slots and shared locks, --latest and
# --serial, and credentials. integrations.bats tests the lock of a single job. These tests start each job
# themselves, so that they can cancel it, retry it, or run it beside another pipeline, which act and
# gitlab-ci-local (runners.bats) cannot do.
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

# job_succeeds COMMAND [INPUT=VALUE...]: runs a GitHub job that locks $K and runs COMMAND, and expects success.
job_succeeds() {
    job "$1" name="$K" "${@:2}"
    ends 0 "$JOB"
}

# in_folder FOLDER COMMAND...: runs COMMAND in a folder of its own, as on another runner.
in_folder() {
    mkdir -p "$1"
    cd "$1" || return
    "${@:2}"
    cd ..
}

@test "Never an older commit: the recipe refuses an older build, until the lock is forgotten" {
    ln -s "$VLOCK_BIN" vlock
    witness make
    PATH=$PWD:$PATH
    recipe 'Never an older commit' >script
    for build in '41 0' '40 75' '41 0'; do
        observe env BUILD_NUMBER="${build% *}" sh script
        [ "$status" -eq "${build#* }" ]
    done
    gives 0 forget --yes deploy
    BUILD_NUMBER=1 sh script
    logged 'make deploy under deploy'{,,}
}

# --- GitHub ----------------------------------------------------------------------------------

@test "github: a workflow run holds a lock over several jobs without passing outputs, on a server and on local:" {
    mkdir -m 700 locks
    for VLOCK_URL in "$STORE_URL" "local:$PWD/locks"; do
        job_succeeds '"$VLOCK_BIN" owned "$VLOCK_NAME"' mode=acquire ttl=10m prefix=ci:
        vlock status --json "ci:$K"
        [ "$(jq -r .holder.note <<<"$output")" = https://github.example/shop/web/actions/runs/815/attempts/1 ]
        fence=$(jq .fence <<<"$output")
        [ "$(found .outputs.fence)" = "$fence" ]
        [ "$(jq .ttl_ms <<<"$output")" -gt 60000 ]
        [ "$(found .outputs.acquired)" = true ]
        not grep vl1: job.json out
        job_succeeds 'env -u VLOCK_URL "$VLOCK_BIN" run -n --reenter "$VLOCK_NAME" -- printenv VLOCK_TOKEN' \
            mode=check prefix=ci:
        shows :github-actions:
        [ "$(found .env.VLOCK_FENCE)" = "$fence" ]
        gives 0 locked "ci:$K"
        job_succeeds true mode=release prefix=ci:
        gives 1 locked "ci:$K"
        job_succeeds true mode=check prefix=ci: optional=true
        not has out 'use it there'
    done
    is_left_alone
}

@test "github: a job that waits for its own run's lock is told so at once, and the advised mode: check works" {
    for scope in '' eu; do
        job_succeeds true mode=acquire ttl=10m scope=$scope
        job true name="$K"
        until_true 30 has out 'this workflow run holds the lock itself'
        shows 'mode: check'
        kill -INT "$JOB"
        fails "$K was not acquired"
        job true name="$K" wait=0
        fails "$K is busy" 'this workflow run holds the lock itself' 'mode: check'
        not has out 'to wait longer'
        GITHUB_RUN_ID=816 job true name="$K" wait=0
        fails "$K is busy" 'to wait longer'
        job_succeeds '"$VLOCK_BIN" owned "$VLOCK_NAME"' mode=check scope=$scope
        job_succeeds true mode=release scope=$scope
    done
}

@test "github: a called job with a scope of its own is told that its run holds the lock" {
    job_succeeds true mode=acquire ttl=10m scope=caller
    job true name="$K" mode=acquire ttl=10m scope=called
    until_true 30 has out "holds the lock itself, with another 'scope'"
    not has out ::warning
    kill -INT "$JOB"
    fails "$K was not acquired"
    job true name="$K" mode=acquire ttl=10m scope=called wait=0
    fails "$K is busy" "with another 'scope'" 'mode: check' 'to wait longer'
    job true name="$K" mode=check scope=called
    fails "$K is not held by this run" "with another 'scope'"
    job_succeeds true mode=check scope=caller
    job_succeeds true mode=release scope=caller
    is_left_alone
}

@test "github: a further step pauses a run's lock with release --pause" {
    job_succeeds true mode=acquire ttl=10m
    step=$(grep -o 'vlock release -w 4m --pause 1d "$VLOCK_NAME"' "$TESTS/../docs/ci.md")
    job_succeeds "$step" mode=check
    gives 75 run -n "$K" -- true
    says 'after a failure'
}

@test "github: a job of another server, repository, run or scope can neither check nor release a run's lock" {
    job_succeeds true mode=acquire ttl=10m
    for other in GITHUB_SERVER_URL=https://other.example GITHUB_REPOSITORY=shop/app GITHUB_RUN_ID=816; do
        (
            export "${other?}"
            job true name="$K" mode=release
            fails "$K is not held by this run" 're-run all jobs'
        )
    done
    job 'touch begun' name="$K" mode=check scope=other
    fails "$K is not held by this run"
    [ ! -e begun ]
    job_succeeds true mode=release scope=other optional=true
    [ "$(found .outputs.acquired)" = false ]
    job_succeeds true mode=release
    is_left_alone
}

# bats test_tags=all
@test "github: a second acquire of the run waits, and leaves the lock alone when it gives up" {
    mkdir -m 700 locks
    for VLOCK_URL in "$STORE_URL" "local:$PWD/locks"; do
        export VLOCK_URL
        job_succeeds true mode=acquire ttl=10m
        job true name="$K" mode=acquire ttl=10m
        until_true 30 has out 'waiting, 1st of 1'
        ps -ww -o args= -p "$(own_pgrep -fx "$PROGRAM .*acquire .*" | paste -sd,)" >arguments
        not has arguments vl1:
        kill -INT "$JOB"
        fails "$K was not acquired" 'the step was cancelled' "its own 'scope'"
        job_succeeds true mode=release
        gives 0 locked "$K"
        job_succeeds true mode=release
        gives 1 locked "$K"
    done
}

@test "github: matrix jobs that give up waiting do not release the lock that another matrix job holds" {
    job_succeeds true mode=acquire ttl=10m
    job true name="$K" mode=acquire ttl=10m wait=0
    fails "$K is busy" 'a leg of a matrix' "its own 'scope'"
    job_succeeds true mode=acquire ttl=10m wait=0 optional=true
    for _ in 1 2; do
        job_succeeds true mode=release
        [ "$(found '.obeyed[] | .[0:2] | join(" ")')" = "warning title=$K stays held" ]
        is_held "$K"
    done
    job_succeeds true mode=release
    gives 0 list --names
    [[ $output != *"$K"* && $output != *gave-up* ]]
}

# bats test_tags=all
@test "github: if two matrix jobs give up and a third gets the lock, only the last of their three releases frees it" {
    take -t 10m "$K"
    in_folder 1 job true name="$K" mode=acquire ttl=10m
    first=$JOB
    until_true 30 wait_for_it "$K" 1
    for _ in 1 2; do job_succeeds true mode=acquire ttl=10m wait=0 optional=true; done
    gives 0 release --token "$TOKEN" "$K"
    ends 0 "$first"
    legs=()
    for leg in 1 2 3; do
        in_folder $leg job true name="$K" mode=release
        legs+=("$JOB")
    done
    for leg in "${legs[@]}"; do ends 0 "$leg"; done
    [ "$(cat {1,2,3}/out | grep -c 'stays held')" = 2 ]
    is_free "$K"
}

# bats test_tags=all
@test "github and gitlab: on a quorum, a matrix job does not release the lock of another matrix job" {
    start_quorum --members 3
    export VLOCK_URL=$RIG_URL
    unset VLOCK_CACERT
    job_succeeds true mode=acquire ttl=10m
    fence=$(found .outputs.fence)
    for _ in 1 2; do job_succeeds true mode=acquire ttl=10m wait=0 optional=true; done
    not has out 'may release it'
    for _ in 1 2; do job_succeeds true mode=release; done
    gives 0 locked "$K"
    job_succeeds true mode=release fence="$fence"
    run_matrix_job 1 a 0 lock VLOCK_URL="$RIG_URL"
    run_matrix_job 2 b 79 unlock VLOCK_URL="$RIG_URL"
    run_matrix_job 1 a 0 unlock VLOCK_URL="$RIG_URL"
    gives 1 locked "$K"
}

@test "github: with the input fence, check and release fail unless the lock has that fencing token" {
    cli flushall
    job_succeeds true mode=acquire ttl=10m
    fence=$(found .outputs.fence)
    for mode in check release; do
        job true name="$K" mode=$mode fence=$((fence - 1))
        fails "$K is not held by this run" 'another fence'
    done
    job_succeeds true mode=check fence="$fence"
    job true name="$K" mode=release fence=
    fails "$K is not held by this run" 'this part did not acquire it'
    job_succeeds true mode=release fence="$fence"
    is_left_alone
    has_no_helper_locks
}

# has_no_helper_locks: none of the locks by which the action coordinates jobs (flags.js) is left.
has_no_helper_locks() { gives 0 list --names && [[ $output != *vlock-in-use-* && $output != *vlock-leg-* ]]; }

@test "github: a release with an empty input fence frees the lock, unless the job that acquired it still runs" {
    cli flushall
    in_folder 1 job "$LASTS" name="$K" mode=acquire ttl=10m
    first=$JOB
    until_true 30 test -e 1/begun
    job true name="$K" mode=release fence=
    fails "$K is not held by this run"
    touch 1/go
    ends 0 "$first"
    job_succeeds true mode=release fence=
    shows 'is released without its fence'
    job_succeeds 'rm temp/vlock-*' mode=acquire ttl=10m wait=0 # the post step can do nothing
    job true name="$K" mode=check fence=
    fails "$K is not held by this run" 'contains a secret'
    job_succeeds true mode=release fence=
    is_left_alone
    has_no_helper_locks
}

@test "github: a matrix job waits while another one runs, and fails when that one ends with the lock still held" {
    in_folder 1 job "$LASTS" name="$K" mode=acquire ttl=10m matrix=a
    first=$JOB
    until_true 30 test -e 1/begun
    job true name="$K" mode=acquire ttl=10m matrix=b scope=b
    until_true 30 has out 'waiting, 1st of 1'
    touch 1/go
    ends 0 "$first"
    fails "$K would wait for its own run"
    job_succeeds true mode=release
    is_left_alone
}

# bats test_tags=all
@test "github: a matrix job keeps waiting if the holder belongs to another workflow call or another matrix" {
    job_succeeds true mode=acquire ttl=10m matrix=a
    for other in 'lock a' 'other b'; do
        GITHUB_JOB=${other% *} job true name="$K" mode=acquire ttl=10m matrix="${other#* }" scope=b wait=5s
        fails "$K is busy"
    done
    job_succeeds true mode=release
}

@test "github: a later attempt acquires or releases the lock that an earlier one has left" {
    job_succeeds true mode=acquire ttl=10m
    GITHUB_RUN_ATTEMPT=2 job true name="$K" mode=check
    fails "$K is not held by this run" 're-run all jobs'
    GITHUB_RUN_ATTEMPT=3 job_succeeds true mode=acquire ttl=10m wait=0
    shows 'released the lock of attempt 1'
    GITHUB_RUN_ATTEMPT=4 job_succeeds true mode=release fence="$(found .outputs.fence)"
    is_left_alone
}

@test "github: a job fails if the run's lock is broken, and the later release leaves the next holder alone" {
    job_succeeds true mode=acquire ttl=10m
    job '"$VLOCK_BIN" break --yes "$VLOCK_NAME"' name="$K" mode=check
    fails "$K was lost"
    take -t 10m "$K"
    job true name="$K" mode=release
    fails "$K is not held by this run"
    held_by "$K" "$TOKEN"
}

@test "github: check and release after the default mode name mode: acquire, and the advised command frees the lock" {
    step='INPUT_NAME=$VLOCK_NAME GITHUB_STATE=state GITHUB_OUTPUT=output node "$ACTION/main.js"'
    for inputs in INPUT_MODE={check,release} 'INPUT_MODE=release INPUT_FENCE=$VLOCK_FENCE'; do
        job_succeeds "! $inputs $step >said && vlock owned $K && vlock release $K && ! vlock locked $K"
        grep '^::error .* belong to `mode: acquire`.* `vlock release NAME`.* VLOCK_PASSWORD' said
        not grep expired said
        is_free "$K"
    done
    job_succeeds "INPUT_MODE=release INPUT_OPTIONAL=true $step >said" slots=2
    has said '`vlock release NAME`'
    job_succeeds "! INPUT_MODE=release INPUT_PREFIX=ci: $step >said" prefix=ci:
    has said '`vlock release NAME`'
    for other in "${step/VLOCK_NAME/VLOCK_NAME-other}" "$step"; do # another name, and the name without its prefix
        job_succeeds "! INPUT_MODE=release $other >said" prefix=ci:
        has said 'has expired'
        not has said '`vlock release'
    done
}

@test "github: reacquire in a later job sets the lease to the ttl of its check or else of the acquire, and extend adds to it" {
    job_succeeds true mode=acquire ttl=10h
    job_succeeds 'vlock extend "$VLOCK_NAME" 10h' mode=check
    ttl_between "$K" $((19 * 3600000)) $((20 * 3600000))
    job_succeeds 'vlock reacquire "$VLOCK_NAME"' mode=check ttl=5h
    ttl_between "$K" $((4 * 3600000)) $((5 * 3600000))
    job_succeeds 'vlock reacquire "$VLOCK_NAME"' mode=check
    ttl_between "$K" $((9 * 3600000)) $((10 * 3600000))
    job_succeeds true mode=release
}

# bats test_tags=all
@test "github: a job may acquire and release the lock of the run in two steps" {
    job_succeeds 'INPUT_MODE=release INPUT_NAME=$VLOCK_NAME GITHUB_STATE=state node "$ACTION/main.js"' \
        mode=acquire ttl=10m
    shows "$K: released"
    is_free "$K"
}

# bats test_tags=all
@test "github: if the step is killed just after it has acquired the lock of a run, the post step releases it" {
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

# job_is_refused TITLE TEXT INPUT=VALUE...: a job with these inputs fails with that error, and leaves $K free.
job_is_refused() {
    job true name="$K" "${@:3}"
    fails "$1" "$2"
    is_left_alone
}

# bats test_tags=all
@test "github: invalid inputs fail the step, and leave the lock free" {
    job_is_refused vlock "'mode' is 'toString'" mode=toString
    job_is_refused vlock "set the input 'ttl'" mode=acquire
    job_is_refused vlock "set the input 'ttl'" mode=acquire ttl=none
    job_is_refused vlock "remove the input 'note'" mode=acquire ttl=1m note=mine
    job_is_refused vlock "set the input 'mode'" scope=a
    job_is_refused vlock 'use true or false' shared=yes
    job_is_refused vlock 'is for the modes check and release' fence=1
    job_is_refused vlock 'use the output of the acquire' mode=release fence=latest
    GITHUB_RUN_ATTEMPT='' job_is_refused vlock 'GITHUB_RUN_ATTEMPT is not set' mode=acquire ttl=1m
    job_is_refused "$K was not acquired" --serial serial=v1 optional=true
    job_is_refused "$K was not acquired" --slots slots=0 optional=true
    job_is_refused "$K was not acquired" --shared slots=2 shared=true
}

@test "github: with optional, the job continues if the lock is busy, but fails if the password is wrong" {
    take -t 10m "$K"
    job_succeeds 'touch begun' wait=0 optional=true
    [ -e begun ]
    [ "$(found '[.outputs.acquired, .outputs.fence, .env, .obeyed] | tojson')" = '["false",null,{},[]]' ]
    shows 'going on without the lock: held by '
    held_by "$K" "$TOKEN"
    job true name="$K" optional=true user=nobody password=wrong
    fails "$K was not acquired"
}

@test "github: the inputs user and cacert (a path or PEM text) also apply to later steps and the post step" {
    cli acl setuser ci on '>sesame' '~*' '&*' +@all
    cp "$CERTS/ca.crt" .
    unset VLOCK_CACERT
    job true name="$K"
    fails "$K was not acquired" certificate
    for ca in ca.crt "$(<ca.crt)"; do
        job_succeeds 'cd / && [ "$VLOCK_USER" = ci ] && VLOCK_PASSWORD=sesame "$VLOCK_BIN" owned "$VLOCK_NAME"' \
            user=ci password=sesame cacert="$ca"
        shows "$K: released"
        is_left_alone
    done
}

@test "github: jobs with slots have a number each, and one more finds the lock busy" {
    in_folder 1 job "echo \$VLOCK_SLOT >slot; echo \$VLOCK_SLOT_INDEX >index; $LASTS" name="$K" slots=2
    first=$JOB
    until_true 30 test -e 1/begun
    job_succeeds true slots=2 mode=acquire ttl=10m
    [ "$(<1/slot) $(found .outputs.slot) $(found .env.VLOCK_SLOT)" = '1 2 2' ]
    [ "$(<1/index) $(found .env.VLOCK_SLOT_INDEX)" = '0 1' ]
    job true name="$K" slots=2 wait=0
    fails "$K is busy" 'slots are taken'
    job_succeeds '"$VLOCK_BIN" run --owned --slots 2 "$VLOCK_NAME" -- true' mode=check
    job_succeeds true mode=release
    touch 1/go
    ends 0 "$first"
    is_left_alone
}

# bats test_tags=all
@test "github: while a reader holds the lock, a job with shared gets it, and a job without shared finds it busy" {
    take -t 10m --shared "$K"
    job_succeeds '"$VLOCK_BIN" owned "$VLOCK_NAME" && [ -z "${VLOCK_SLOT+set}" ]' shared=true wait=0
    job true name="$K" wait=0
    fails "$K is busy"
    gives 0 owned --token "$TOKEN" "$K"
}

@test "github: with latest, a waiting job gives up when a newer job begins to wait" {
    take -t 10m "$K"
    in_folder 1 job true name="$K" latest=true optional=true
    first=$JOB
    until_true 30 wait_for_it "$K" 1
    job true name="$K" latest=true
    second=$JOB
    ends 0 "$first"
    [ "$(jq -r .outputs.acquired 1/job.json)" = false ]
    in_folder 3 job true name="$K" latest=true
    third=$JOB JOB=$second
    fails "$K went to a newer job"
    gives 0 release --token "$TOKEN" "$K"
    ends 0 "$third"
    is_left_alone
}

@test "github: a job that an operator removes from the queue fails, and names the operator" {
    take -t 10m "$K"
    for mode in hold acquire; do
        job 'touch begun' name="$K" mode=$mode ttl=10m
        until_true 30 wait_for_it "$K" 1
        gives 0 queue --remove "$("$VLOCK_BIN" queue "$K" | awk '$1 == 1 { print $2 }')" "$K"
        fails "$K was not acquired" "removed from the queue by $(id -un)"
        [ ! -e begun ]
    done
    held_by "$K" "$TOKEN"
    wait_for_it "$K" 0
}

@test "github: with serial, an older build is refused after a newer one, and a re-run of the newer one is accepted" {
    job '"$VLOCK_BIN" break --yes "$K"; "$VLOCK_BIN" run --reenter "$K" -- true; echo $? >status' name="$K" serial=41
    fails "$K was lost"
    [ "$(<status)" = 79 ]
    job 'touch begun' name="$K" serial=40
    fails "$K went to a newer job" 40 41
    [ ! -e begun ]
    job_succeeds true serial=40 mode=acquire ttl=10m optional=true
    [ "$(found .outputs.acquired)" = false ]
    for attempt in 1 2; do GITHUB_RUN_ATTEMPT=$attempt job_succeeds true serial=41 mode=acquire ttl=10m wait=0; done
    GITHUB_RUN_ATTEMPT=2 job_succeeds true mode=release
    is_left_alone
}

@test "github: actionlint finds no fault in the action and the workflows, and does find a wrong input" {
    PATH=$TESTS/../build/actionlint/bin:$PATH
    command -v actionlint || skip 'there is no actionlint here (tests/fetch/get-actionlint.sh)'
    mkdir -p .git .github/workflows
    cp -r "$TESTS/../packaging/github-action" action
    { recipe 'GitHub Actions' && recipe 'Release a GitHub lock early' | sed 's/^/      /'; } >.github/workflows/job.yml
    recipe 'One lock over several GitHub jobs' >.github/workflows/jobs.yml
    cp "$TESTS"/../docs/examples/{push,deploy}.yml .github/workflows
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
    gitlab 'vlock run --owned --slots 2 "$VLOCK_NAME" -- true' 'printenv VLOCK_SLOT >slot' \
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

# write_job_script PIPELINE JOB [VARIABLE=VALUE...] [-- LINE...]: writes ./script for JOB of the recipe
# "One lock over several GitLab jobs". PIPELINE is the number of the pipeline. LINEs replace the script of the job.
write_job_script() {
    local pipeline=$1 name=$2 variables=()
    if [ ! -e pipeline.yml ]; then
        recipe 'One lock over several GitLab jobs' | without_login |
            cat "$TESTS/../packaging/gitlab/vlock.yml" - >pipeline.yml
        mkdir bin
        ln -s "$VLOCK_BIN" bin/vlock
        witness bin/make
        PATH=$PWD/bin:$PATH
    fi
    shift 2
    while (($#)) && [ "$1" != -- ]; do variables+=("$1") && shift; done
    PIPELINE=$pipeline python "$TESTS/tools/gitlab.py" pipeline.yml "$name" "${@:2}" -- "${variables[@]}"
}

# run_pipeline_job PIPELINE STATUS JOB [VARIABLE=VALUE...]: runs JOB of the recipe, and expects STATUS.
run_pipeline_job() {
    write_job_script "$1" "${@:3}"
    bash_reads "$2" script
}

@test "gitlab: two pipelines deploy one after the other, and a deploy job that is retried after the release fails" {
    run_pipeline_job 1 0 lock
    not grep vl1:[0-9a-f] <<<"$output$stderr"
    vlock status --json staging
    [ "$(jq -r .holder.note <<<"$output")" = shop/web/-/pipelines/1 ]
    [ "$(xargs <builds/project/vlock.env)" = "VLOCK_FENCE=$(jq .fence <<<"$output") VLOCK_ACQUIRED=true" ]
    write_job_script 2 lock
    mv script waits
    second_copy staging bash waits
    run_pipeline_job 2 79 unlock
    run_pipeline_job 1 79 unlock VLOCK_SCOPE=other
    run_pipeline_job 1 0 deploy
    wait_for_it staging 1
    run_pipeline_job 1 0 unlock
    ends 0 "$SECOND"
    run_pipeline_job 1 79 deploy
    says 'this pipeline does not hold the lock: retry the job that acquires it'
    run_pipeline_job 1 79 unlock
    run_pipeline_job 2 0 deploy
    run_pipeline_job 2 0 unlock
    logged 'make deploy under staging'{,}
    is_free staging
}

@test "gitlab: with a lock over several jobs, each job refuses the VLOCK_PAUSE_* variables" {
    for variable in VLOCK_PAUSE_UNLESS_DONE=1d VLOCK_PAUSE_ON_FAILURE=true; do
        for name in lock deploy unlock; do
            run_pipeline_job 1 64 $name VLOCK_NAME="$K" $variable
            says 'neither VLOCK_PAUSE_UNLESS_DONE nor VLOCK_PAUSE_ON_FAILURE applies'
        done
        is_free "$K"
    done
}

@test "gitlab: a failed step pauses a pipeline's lock with release --pause, and the last job leaves that pause" {
    run_pipeline_job 1 0 lock VLOCK_NAME="$K"
    advice=$(grep -o '|| { vlock release -w 4m --pause[^`]*' "$TESTS/../docs/ci.md")
    write_job_script 1 deploy VLOCK_NAME="$K" -- "vlock run --owned \"\$VLOCK_NAME\" -- false $advice"
    bash_reads 1 script
    run_pipeline_job 1 79 unlock VLOCK_NAME="$K"
    gives 75 run -n "$K" -- true
    says 'after a failure'
}

@test "gitlab: with --serial no older pipeline gets the lock after a newer one" {
    settings=(VLOCK_NAME="$K" 'VLOCK_OPTIONS=--serial $CI_PIPELINE_IID')
    write_job_script 41 .vlock "${settings[@]}" -- 'vlock run --reenter "$VLOCK_NAME" -- true'
    bash_reads 0 script
    bash_reads 0 after_script
    run_pipeline_job 40 75 lock "${settings[@]}"
    says 40 41
    for name in lock unlock; do run_pipeline_job 42 0 $name "${settings[@]}"; done
    write_job_script 41 .vlock "${settings[@]}" -- 'touch ran'
    bash_reads 75 script
    [ ! -e builds/project/ran ]
}

# run_matrix_job NUMBER VALUES STATUS JOB [VARIABLE=VALUE...]: runs JOB for the lock $K as job NUMBER of a
# `parallel:matrix`, with these matrix VALUES, and expects STATUS.
run_matrix_job() { run_pipeline_job 1 "$3" "$4" VLOCK_NAME="$K" CI_NODE_INDEX="$1" "CI_JOB_NAME=$4: [$2]" "${@:5}"; }

@test "gitlab: a second matrix job for the same lock is advised to set VLOCK_SCOPE, and cannot release the lock" {
    run_matrix_job 1 a 0 lock
    run_matrix_job 2 b 75 lock VLOCK_OPTIONAL=true
    says VLOCK_SCOPE
    run_matrix_job 2 b 79 unlock
    says 'another leg has acquired the lock'
    run_matrix_job 1 a 0 unlock
    is_free "$K"
}

@test "gitlab: a matrix job that would deadlock with its own pipeline fails at once" {
    run_matrix_job 1 a 0 lock VLOCK_SCOPE=a
    cat pipeline.yml - <<<'other: {needs: [lock]} # job: lock' >builds/project/.gitlab-ci.yml
    run_matrix_job 2 b 75 lock VLOCK_SCOPE=b
    says 'its release cannot start before this job has ended'
    run_matrix_job 1 a 0 unlock VLOCK_SCOPE=a
    is_free "$K"
}

# bats test_tags=all
@test "gitlab: a job waits for a holder in its own pipeline only if 'needs' may let the release run first" {
    run_matrix_job 1 a 0 lock VLOCK_SCOPE=a
    cp pipeline.yml builds/project/.gitlab-ci.yml
    for chain in "$(gitlab_matrix)" 'other: {needs: ["lock: [a]"]}' 'include: {project: shop/ci}'; do
        echo "$chain" >builds/project/more.yml
        write_job_script 1 lock VLOCK_NAME="$K" CI_NODE_INDEX=2 'CI_JOB_NAME=lock: [b]' VLOCK_SCOPE=b
        mv script waits
        second_copy "$K" bash waits
        until_true 30 has second.out "$K: another job of this pipeline holds the lock: waiting"
        run_matrix_job 1 a 0 unlock VLOCK_SCOPE=a
        ends 0 "$SECOND"
        run_matrix_job 2 b 0 unlock VLOCK_SCOPE=b
        run_matrix_job 1 a 0 lock VLOCK_SCOPE=a
    done
    run_matrix_job 1 a 0 unlock VLOCK_SCOPE=a
    rm builds/project/more.yml
    run_pipeline_job 1 0 lock VLOCK_NAME="$K" VLOCK_SCOPE=a
    write_job_script 1 lock VLOCK_NAME="$K" VLOCK_SCOPE=b
    for shell in bash dash 'busybox sh'; do
        observe sh -c "$shell" < <(sed '1s/set -o pipefail; //' script)
        [ "$status" -eq 75 ]
        says 'its release cannot start'
    done
    run_pipeline_job 1 0 unlock VLOCK_NAME="$K" VLOCK_SCOPE=a
    is_free "$K"
}

# bats test_tags=all
@test "gitlab: the lock is released even if the lock and unlock jobs have different matrices, or only one has a matrix" {
    for other in '2 a' '1 a,1h'; do
        run_matrix_job 1 a 0 lock
        run_matrix_job 3 c 0 deploy
        run_matrix_job "${other% *}" "${other#* }" 0 unlock
    done
    run_matrix_job 2 b 0 lock
    run_pipeline_job 1 0 unlock VLOCK_NAME="$K"
    run_pipeline_job 1 0 lock VLOCK_NAME="$K"
    run_matrix_job 2 b 0 unlock
    for number in 1 2; do run_matrix_job $number $number 0 lock VLOCK_SCOPE=$number 'VLOCK_OPTIONS=--slots 2'; done
    for number in 1 2; do run_matrix_job $number $number 0 unlock VLOCK_SCOPE=$number; done
    is_free "$K"
}

@test "gitlab: a retried lock job fails while its pipeline holds the lock, and succeeds after the advised release" {
    run_pipeline_job 1 0 lock VLOCK_NAME="$K"
    run_pipeline_job 1 75 lock VLOCK_NAME="$K"
    says 'run the job that releases the lock, and retry again'
    for name in unlock lock unlock; do run_pipeline_job 1 0 $name VLOCK_NAME="$K"; done
}

@test "gitlab: an unlock job that runs after a failed test asks for its own retry, which frees the lock" {
    run_pipeline_job 1 79 unlock VLOCK_NAME="$K"
    says 'retry this one after all others'
    for name in lock deploy; do run_pipeline_job 1 0 $name VLOCK_NAME="$K"; done # the retried test has passed
    is_held "$K"
    run_pipeline_job 1 0 unlock VLOCK_NAME="$K"
    is_free "$K"
}

@test "gitlab: a top-level VLOCK_WAIT wins over the default of the template" {
    write_job_script 1 lock
    sed -i 's/^  VLOCK_TTL: 1h/&\n  VLOCK_WAIT: 0s/' pipeline.yml
    take -t 10m "$K"
    run_pipeline_job 1 75 lock VLOCK_NAME="$K"
    write_job_script 1 .vlock VLOCK_NAME="$K" -- true
    bash_reads 75 script
    gitlab 'printenv VLOCK_WAIT >wait' -- VLOCK_OPTIONS=-n VLOCK_OPTIONAL=true
    bash_reads 0 script
    [ "$(<builds/project/wait)" = 30m ]
}

@test "gitlab: VLOCK_FENCE and VLOCK_SLOT describe the job's own lock, even if the pipeline passes other values" {
    passed=(VLOCK_NAME="$K" VLOCK_FENCE=7 VLOCK_SLOT=9) show='echo "${VLOCK_FENCE-none} ${VLOCK_SLOT-none}" >seen'
    take -t 10m --slots 2 --note '{"token":"vl1:' "$K"
    run_pipeline_job 1 0 lock "${passed[@]}" 'VLOCK_OPTIONS=--slots 2'
    vlock status --json "$K"
    fence=$(jq '.holders[] | select(.slot == 2).fence' <<<"$output")
    write_job_script 1 deploy "${passed[@]}" -- "$show"
    for shell in bash 'busybox sh'; do
        $shell <script
        [ "$(<builds/project/seen)" = "$fence 2" ]
    done
    write_job_script 2 .vlock "${passed[@]}" 'VLOCK_OPTIONS=-n --slots 2' VLOCK_OPTIONAL=true -- "$show"
    bash_reads 0 script
    [ "$(<builds/project/seen)" = 'none none' ]
    write_job_script 1 .vlock "${passed[@]}" VLOCK_NAME="$K-2" -- "$show" 'vlock status --json "$VLOCK_NAME" >status'
    bash_reads 0 script
    bash_reads 0 after_script
    [ "$(<builds/project/seen)" = "$(jq .fence builds/project/status) 9" ]
}

# bats test_tags=all
@test "gitlab: a pipeline's lock needs a TTL, and its slot goes to the later jobs" {
    run_pipeline_job 1 1 lock VLOCK_NAME="$K" VLOCK_TTL=
    says 'must cover all jobs'
    for pipeline in 1 2; do
        run_pipeline_job $pipeline 0 lock VLOCK_NAME="$K" 'VLOCK_OPTIONS=--slots 2'
        grep -qx VLOCK_SLOT=$pipeline builds/project/vlock.env
    done
    run_pipeline_job 1 0 unlock VLOCK_NAME="$K"
    write_job_script 2 deploy VLOCK_NAME="$K" -- 'vlock run --owned --slots 2 "$VLOCK_NAME" -- true'
    bash_reads 0 script
    run_pipeline_job 2 0 unlock VLOCK_NAME="$K"
    is_free "$K"
}

@test "gitlab: an optional job continues if the lock is busy, but fails if the store is unreachable" {
    settings=(VLOCK_NAME="$K" VLOCK_OPTIONAL=true VLOCK_WAIT=0)
    run_pipeline_job 1 0 lock "${settings[@]}"
    run_pipeline_job 2 75 lock VLOCK_NAME="$K" VLOCK_WAIT=0
    run_pipeline_job 2 0 lock "${settings[@]}"
    [ "$(<builds/project/vlock.env)" = VLOCK_ACQUIRED=false ]
    write_job_script 2 deploy "${settings[@]}" -- '[ "$VLOCK_ACQUIRED" = false ]'
    bash_reads 0 script
    run_pipeline_job 2 0 unlock "${settings[@]}"
    run_pipeline_job 2 69 deploy "${settings[@]}" "VLOCK_URL=unix://$PWD/none"
    for acquired in false true; do
        gitlab 'printenv VLOCK_ACQUIRED >acquired' -- "${settings[@]}"
        bash_reads 0 script
        bash_reads 0 after_script
        [ "$(<builds/project/acquired)" = $acquired ]
        [ $acquired = true ] || run_pipeline_job 1 0 unlock VLOCK_NAME="$K"
    done
}
