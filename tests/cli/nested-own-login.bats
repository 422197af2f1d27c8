#!/usr/bin/env bats
# Whose login a nested vlock uses if it has a configuration file of its own: that of the outer run, unless its own file
# has a password for the same server.

load ../lib/helpers

setup_file() {
    start_server valkey --user outer on '>of-outer' '~*' '&*' +@all --user own on '>of-own' '~*' '&*' +@all \
        --requirepass unused
}

# write FILE LINES: writes a private file. LINES are separated by |.
write() { install -D -m 600 /dev/stdin "$1" <<<"${2//|/$'\n'}"; }

# nested_run_logs_in_as USER LINES: with LINES in its own file, a nested run logs in as USER. That holds for both forms
# of the outer run's login.
nested_run_logs_in_as() {
    local outer
    write other/.config/vlock/vlock.conf "$2"
    for outer in "url = valkey://127.0.0.1:$PORT|user = outer|password = of-outer" \
        "url = valkey://outer:of-outer@127.0.0.1:$PORT"; do
        write .config/vlock/vlock.conf "$outer"
        gives 0 run "$K" -- env HOME="$PWD/other" "$VLOCK_BIN" run "$K-2" -- \
            "$SERVER_KIND-cli" -s "$SOCK" -a unused --no-auth-warning client list
        [ "$(grep -oE ' user=(outer|own)' <<<"$output" | sort | xargs)" = "user=outer user=$1" ]
    done
}

@test "a file that names the same server without a password leaves the outer run's login in force" {
    nested_run_logs_in_as outer "url = valkey://127.0.0.1:$PORT"
}

@test "so does a file with the login for another server" {
    nested_run_logs_in_as outer 'url = unix:///nonexistent|user = own|password = of-own'
}

@test "a password for the same server wins, in the URL, as a key or in a file" {
    write password of-own
    nested_run_logs_in_as own "url = valkey://own:of-own@127.0.0.1:$PORT"
    nested_run_logs_in_as own "url = valkey://127.0.0.1:$PORT|user = own|password = of-own"
    nested_run_logs_in_as own "url = valkey://127.0.0.1:$PORT|user = own|password-file = $PWD/password"
}

# Only the sanitizers see the fault: a quorum's URL is the only kind that vlock parses into allocated memory.
# bats test_tags=asan
@test "a nested vlock frees the passwords of a quorum after it has compared the files" {
    start_quorum --password
    for home in . other; do write $home/.config/vlock/vlock.conf "url = ${RIG_URL//:\/\//://:$RIG_PASSWORD@}"; done
    gives 0 run -w 10m "$K" -- env HOME="$PWD/other" "$VLOCK_BIN" locked "$K"
    stop_rig
}
