#!/usr/bin/env bats
# What the action and the GitLab jobs add to the plain lock of one job (integrations.bats): one lock
# over several jobs, limits, the newest waiter, and the inputs for a login. The tests start each job
# themselves, in orders that act and gitlab-ci-local (runners.bats) do not give: after a cancel, as a retry,
# or beside another run.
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

@test "github: a run holds a lock over its jobs, which pass on nothing, on a server and on local:" {
    mkdir -m 700 locks
    for VLOCK_URL in "$STORE_URL" "local:$PWD/locks"; do
        passes '"$VLOCK_BIN" owned "$VLOCK_NAME"' mode=acquire ttl=10m prefix=ci:
        vlock status --json "ci:$K"
        [ "$(jq -r .holder.note <<<"$output")" = https://github.example/shop/web/actions/runs/815/attempts/1 ]
        fence=$(jq .fence <<<"$output")
        [ "$(found .outputs.fence)" = "$fence" ]
        [ "$(jq .ttl_ms <<<"$output")" -gt 60000 ]
        [ "$(found .outputs.acquired)" = true ]
        not grep vl1: job.json out
        passes 'env -u VLOCK_URL "$VLOCK_BIN" run -n --reenter "$VLOCK_NAME" -- printenv VLOCK_TOKEN' \
            mode=check prefix=ci:
        shows :github-actions:
        [ "$(found .env.VLOCK_FENCE)" = "$fence" ]
        gives 0 locked "ci:$K"
        passes true mode=release prefix=ci:
        gives 1 locked "ci:$K"
        passes true mode=check prefix=ci: optional=true
        not has out 'use it there'
    done
    is_left_alone
}

@test "github: no other server, repository, run or scope checks or releases the lock" {
    passes true mode=acquire ttl=10m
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
        fails "$K was not acquired" 'the step was cancelled' "its own 'scope'"
        passes true mode=release
        gives 0 locked "$K"
        passes true mode=release
        gives 1 locked "$K"
    done
}

@test "github: legs of a matrix that give up do not free the lock of the leg that works" {
    passes true mode=acquire ttl=10m
    job true name="$K" mode=acquire ttl=10m wait=0
    fails "$K is busy" 'a leg of a matrix' "its own 'scope'"
    passes true mode=acquire ttl=10m wait=0 optional=true
    for _ in 1 2; do
        passes true mode=release
        [ "$(found '.obeyed[] | .[0:2] | join(" ")')" = "warning title=$K stays held" ]
        is_held "$K"
    done
    passes true mode=release
    gives 0 list --names
    [[ $output != *"$K"* && $output != *gave-up* ]]
}

# bats test_tags=all
@test "github: a leg that gives up spares one that still waits, and releases at once free the lock" {
    take -t 10m "$K"
    apart 1 job true name="$K" mode=acquire ttl=10m
    first=$JOB
    until_true 30 wait_for_it "$K" 1
    for _ in 1 2; do passes true mode=acquire ttl=10m wait=0 optional=true; done
    gives 0 release --token "$TOKEN" "$K"
    ends 0 "$first"
    legs=()
    for leg in 1 2 3; do
        apart $leg job true name="$K" mode=release
        legs+=("$JOB")
    done
    for leg in "${legs[@]}"; do ends 0 "$leg"; done
    [ "$(cat {1,2,3}/out | grep -c 'stays held')" = 2 ]
    is_free "$K"
}

# bats test_tags=all
@test "github and gitlab: on a quorum, too, a leg frees no lock of another" {
    start_quorum --members 3
    export VLOCK_URL=$RIG_URL
    unset VLOCK_CACERT
    passes true mode=acquire ttl=10m
    fence=$(found .outputs.fence)
    for _ in 1 2; do passes true mode=acquire ttl=10m wait=0 optional=true; done
    not has out 'may release it'
    for _ in 1 2; do passes true mode=release; done
    gives 0 locked "$K"
    passes true mode=release fence="$fence"
    leg 1 a 0 lock VLOCK_URL="$RIG_URL"
    leg 2 b 79 unlock VLOCK_URL="$RIG_URL"
    leg 1 a 0 unlock VLOCK_URL="$RIG_URL"
    gives 1 locked "$K"
}

@test "github: with the input fence a step accepts only that acquisition" {
    cli flushall
    passes true mode=acquire ttl=10m
    fence=$(found .outputs.fence)
    for mode in check release; do
        job true name="$K" mode=$mode fence=$((fence - 1))
        fails "$K is not held by this run" 'another fence'
    done
    passes true mode=check fence="$fence"
    job true name="$K" mode=release fence=
    fails "$K is not held by this run" 'this part did not acquire it'
    passes true mode=release fence="$fence"
    is_left_alone
    has_no_flags
}

has_no_flags() { gives 0 list --names && [[ $output != *vlock-in-use-* && $output != *vlock-leg-* ]]; }

@test "github: a release whose fence was withheld frees the lock, but not under a job that works" {
    cli flushall
    apart 1 job "$LASTS" name="$K" mode=acquire ttl=10m
    first=$JOB
    until_true 30 test -e 1/begun
    job true name="$K" mode=release fence=
    fails "$K is not held by this run"
    touch 1/go
    ends 0 "$first"
    passes true mode=release fence=
    shows 'is released without its fence'
    passes 'rm temp/vlock-*' mode=acquire ttl=10m wait=0 # the post step can do nothing
    job true name="$K" mode=check fence=
    fails "$K is not held by this run" 'contains a secret'
    passes true mode=release fence=
    is_left_alone
    has_no_flags
}

@test "github: a leg of a matrix waits while another leg runs, and fails when that has left it the lock" {
    apart 1 job "$LASTS" name="$K" mode=acquire ttl=10m matrix=a
    first=$JOB
    until_true 30 test -e 1/begun
    job true name="$K" mode=acquire ttl=10m matrix=b scope=b
    until_true 30 has out 'waiting, 1st of 1'
    touch 1/go
    ends 0 "$first"
    fails "$K would wait for its own run"
    passes true mode=release
    is_left_alone
}

# bats test_tags=all
@test "github: a leg waits for the same leg of another call, and for a leg of another job" {
    passes true mode=acquire ttl=10m matrix=a
    for other in 'lock a' 'other b'; do
        GITHUB_JOB=${other% *} job true name="$K" mode=acquire ttl=10m matrix="${other#* }" scope=b wait=5s
        fails "$K is busy"
    done
    passes true mode=release
}

@test "github: a later attempt acquires or releases the lock that an earlier one has left" {
    passes true mode=acquire ttl=10m
    GITHUB_RUN_ATTEMPT=2 job true name="$K" mode=check
    fails "$K is not held by this run" 're-run all jobs'
    GITHUB_RUN_ATTEMPT=3 passes true mode=acquire ttl=10m wait=0
    shows 'released the lock of attempt 1'
    GITHUB_RUN_ATTEMPT=4 passes true mode=release fence="$(found .outputs.fence)"
    is_left_alone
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
    refuses vlock 'is for the modes check and release' fence=1
    refuses vlock 'use the output of the acquire' mode=release fence=latest
    GITHUB_RUN_ATTEMPT='' refuses vlock 'GITHUB_RUN_ATTEMPT is not set' mode=acquire ttl=1m
    refuses "$K was not acquired" --serial serial=v1 optional=true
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
    apart 1 job "echo \$VLOCK_SLOT >slot; echo \$VLOCK_SLOT_INDEX >index; $LASTS" name="$K" slots=2
    first=$JOB
    until_true 30 test -e 1/begun
    passes true slots=2 mode=acquire ttl=10m
    [ "$(<1/slot) $(found .outputs.slot) $(found .env.VLOCK_SLOT)" = '1 2 2' ]
    [ "$(<1/index) $(found .env.VLOCK_SLOT_INDEX)" = '0 1' ]
    job true name="$K" slots=2 wait=0
    fails "$K is busy" 'slots are taken'
    passes '"$VLOCK_BIN" run --owned --slots 2 "$VLOCK_NAME" -- true' mode=check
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

@test "github: with serial no older build gets the lock after a newer one, and a re-run goes on" {
    job '"$VLOCK_BIN" break --yes "$K"; "$VLOCK_BIN" run --reenter "$K" -- true; echo $? >status' name="$K" serial=41
    fails "$K was lost"
    [ "$(<status)" = 79 ]
    job 'touch begun' name="$K" serial=40
    fails "$K went to a newer job" 40 41
    [ ! -e begun ]
    passes true serial=40 mode=acquire ttl=10m optional=true
    [ "$(found .outputs.acquired)" = false ]
    for attempt in 1 2; do GITHUB_RUN_ATTEMPT=$attempt passes true serial=41 mode=acquire ttl=10m wait=0; done
    GITHUB_RUN_ATTEMPT=2 passes true mode=release
    is_left_alone
}

@test "github: actionlint finds no fault in the action and the workflows, and does find a wrong input" {
    PATH=$TESTS/../build/actionlint/bin:$PATH
    command -v actionlint || skip 'there is no actionlint here (packaging/get-actionlint.sh)'
    mkdir -p .git .github/workflows
    cp -r "$TESTS/../packaging/github-action" action
    recipe 'GitHub Actions' | in_workflow >.github/workflows/step.yml
    recipe 'One lock over several GitHub jobs' >.github/workflows/jobs.yml
    recipe 'A GitHub matrix' | awk '/^# .github/ { file = $2 } { print >file }'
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

# pipeline_script PIPELINE JOB [VARIABLE=VALUE...] [-- LINE...]: makes the script of that job of the recipe.
pipeline_script() {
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
    says 'this pipeline does not hold the lock: retry the job that acquires it'
    pipeline_job 1 79 unlock
    pipeline_job 2 0 deploy
    pipeline_job 2 0 unlock
    logged 'make deploy under staging'{,}
    is_free staging
}

@test "gitlab: the jobs of a pipeline's lock say that the variables for a pause do not apply, and go on" {
    for variable in VLOCK_PAUSE_UNLESS_DONE=1d VLOCK_PAUSE_ON_FAILURE=true; do
        for name in lock deploy unlock; do
            pipeline_job 1 0 $name VLOCK_NAME="$K" $variable
            says 'neither VLOCK_PAUSE_UNLESS_DONE nor VLOCK_PAUSE_ON_FAILURE applies'
        done
        is_free "$K"
    done
}

@test "gitlab: a failed step pauses a pipeline's lock with release --pause, and the last job leaves that pause" {
    pipeline_job 1 0 lock VLOCK_NAME="$K"
    advice=$(grep -o '|| { vlock release --pause[^`]*' "$TESTS/../docs/ci.md")
    pipeline_script 1 deploy VLOCK_NAME="$K" -- "vlock run --owned \"\$VLOCK_NAME\" -- false $advice"
    bash_reads 1 script
    pipeline_job 1 79 unlock VLOCK_NAME="$K"
    gives 75 run -n "$K" -- true
    says 'after a failure'
}

@test "gitlab: with --serial no older pipeline gets the lock after a newer one" {
    own=(VLOCK_NAME="$K" 'VLOCK_OPTIONS=--serial $CI_PIPELINE_IID')
    pipeline_script 41 .vlock "${own[@]}" -- 'vlock run --reenter "$VLOCK_NAME" -- true'
    bash_reads 0 script
    bash_reads 0 after_script
    pipeline_job 40 75 lock "${own[@]}"
    says 40 41
    for name in lock unlock; do pipeline_job 42 0 $name "${own[@]}"; done
    pipeline_script 41 .vlock "${own[@]}" -- 'touch ran'
    bash_reads 75 script
    [ ! -e builds/project/ran ]
}

# leg NUMBER VALUES STATUS JOB [VARIABLE=VALUE...]: a job of `parallel:matrix`, for the lock $K
leg() { pipeline_job 1 "$3" "$4" VLOCK_NAME="$K" CI_NODE_INDEX="$1" "CI_JOB_NAME=$4: [$2]" "${@:5}"; }

@test "gitlab: a leg of a matrix is told what to do, and does not free the lock of another" {
    leg 1 a 0 lock
    leg 2 b 75 lock VLOCK_OPTIONAL=true
    says VLOCK_SCOPE
    leg 2 b 79 unlock
    says 'another leg has acquired the lock'
    leg 1 a 0 unlock
    is_free "$K"
}

@test "gitlab: a leg that would wait for its own pipeline fails at once" {
    leg 1 a 0 lock VLOCK_SCOPE=a
    cat pipeline.yml - <<<'other: {needs: [lock]} # job: lock' >builds/project/.gitlab-ci.yml
    leg 2 b 75 lock VLOCK_SCOPE=b
    says 'its release cannot start before this job has ended'
    leg 1 a 0 unlock VLOCK_SCOPE=a
    is_free "$K"
}

# bats test_tags=all
@test "gitlab: a job waits for another of its pipeline only if needs may let that one be released" {
    leg 1 a 0 lock VLOCK_SCOPE=a
    cp pipeline.yml builds/project/.gitlab-ci.yml
    for chain in "$(recipe 'A GitLab matrix')" 'other: {needs: ["lock: [a]"]}' 'include: {project: shop/ci}'; do
        echo "$chain" >builds/project/more.yml
        pipeline_script 1 lock VLOCK_NAME="$K" CI_NODE_INDEX=2 'CI_JOB_NAME=lock: [b]' VLOCK_SCOPE=b
        mv script waits
        second_copy "$K" bash waits
        until_true 30 has second.out "$K: another job of this pipeline holds the lock: waiting"
        leg 1 a 0 unlock VLOCK_SCOPE=a
        ends 0 "$SECOND"
        leg 2 b 0 unlock VLOCK_SCOPE=b
        leg 1 a 0 lock VLOCK_SCOPE=a
    done
    leg 1 a 0 unlock VLOCK_SCOPE=a
    rm builds/project/more.yml
    pipeline_job 1 0 lock VLOCK_NAME="$K" VLOCK_SCOPE=a
    pipeline_script 1 lock VLOCK_NAME="$K" VLOCK_SCOPE=b
    for shell in bash dash 'busybox sh'; do
        observe sh -c "$shell" < <(sed '1s/set -o pipefail; //' script)
        [ "$status" -eq 75 ]
        says 'its release cannot start'
    done
    pipeline_job 1 0 unlock VLOCK_NAME="$K" VLOCK_SCOPE=a
    is_free "$K"
}

# bats test_tags=all
@test "gitlab: the jobs of one lock need not have the same matrix, nor all of them one" {
    for other in '2 a' '1 a,1h'; do
        leg 1 a 0 lock
        leg 3 c 0 deploy
        leg "${other% *}" "${other#* }" 0 unlock
    done
    leg 2 b 0 lock
    pipeline_job 1 0 unlock VLOCK_NAME="$K"
    pipeline_job 1 0 lock VLOCK_NAME="$K"
    leg 2 b 0 unlock
    for number in 1 2; do leg $number $number 0 lock VLOCK_SCOPE=$number 'VLOCK_OPTIONS=--slots 2'; done
    for number in 1 2; do leg $number $number 0 unlock VLOCK_SCOPE=$number; done
    is_free "$K"
}

@test "gitlab: a job that is retried behind its own lock is told what to do, and that works" {
    pipeline_job 1 0 lock VLOCK_NAME="$K"
    pipeline_job 1 75 lock VLOCK_NAME="$K"
    says 'run the job that releases the lock, and retry again'
    for name in unlock lock unlock; do pipeline_job 1 0 $name VLOCK_NAME="$K"; done
}

@test "gitlab: a top-level VLOCK_WAIT wins over the default of the template" {
    pipeline_script 1 lock
    sed -i 's/^  VLOCK_TTL: 1h/&\n  VLOCK_WAIT: 0s/' pipeline.yml
    take -t 10m "$K"
    pipeline_job 1 75 lock VLOCK_NAME="$K"
    pipeline_script 1 .vlock VLOCK_NAME="$K" -- true
    bash_reads 75 script
    gitlab 'printenv VLOCK_WAIT >wait' -- VLOCK_OPTIONS=-n VLOCK_OPTIONAL=true
    bash_reads 0 script
    [ "$(<builds/project/wait)" = 30m ]
}

@test "gitlab: each job has the fence and the slot of its own lock, whichever the pipeline passes on" {
    passed=(VLOCK_NAME="$K" VLOCK_FENCE=7 VLOCK_SLOT=9) show='echo "${VLOCK_FENCE-none} ${VLOCK_SLOT-none}" >seen'
    take -t 10m --slots 2 --note '{"token":"vl1:' "$K"
    pipeline_job 1 0 lock "${passed[@]}" 'VLOCK_OPTIONS=--slots 2'
    vlock status --json "$K"
    fence=$(jq '.holders[] | select(.slot == 2).fence' <<<"$output")
    pipeline_script 1 deploy "${passed[@]}" -- "$show"
    for shell in bash 'busybox sh'; do
        $shell <script
        [ "$(<builds/project/seen)" = "$fence 2" ]
    done
    pipeline_script 2 .vlock "${passed[@]}" 'VLOCK_OPTIONS=-n --slots 2' VLOCK_OPTIONAL=true -- "$show"
    bash_reads 0 script
    [ "$(<builds/project/seen)" = 'none none' ]
    pipeline_script 1 .vlock "${passed[@]}" VLOCK_NAME="$K-2" -- "$show" 'vlock status --json "$VLOCK_NAME" >status'
    bash_reads 0 script
    bash_reads 0 after_script
    [ "$(<builds/project/seen)" = "$(jq .fence builds/project/status) 9" ]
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
    pipeline_script 2 deploy VLOCK_NAME="$K" -- 'vlock run --owned --slots 2 "$VLOCK_NAME" -- true'
    bash_reads 0 script
    pipeline_job 2 0 unlock VLOCK_NAME="$K"
    is_free "$K"
}

@test "gitlab: an optional job goes on if others have the lock, not if the store is away" {
    own=(VLOCK_NAME="$K" VLOCK_OPTIONAL=true VLOCK_WAIT=0)
    pipeline_job 1 0 lock "${own[@]}"
    pipeline_job 2 75 lock VLOCK_NAME="$K" VLOCK_WAIT=0
    pipeline_job 2 0 lock "${own[@]}"
    [ "$(<builds/project/vlock.env)" = VLOCK_ACQUIRED=false ]
    pipeline_script 2 deploy "${own[@]}" -- '[ "$VLOCK_ACQUIRED" = false ]'
    bash_reads 0 script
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
