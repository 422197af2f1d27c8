#!/usr/bin/env bats
# Which paths vlock crontab takes for the same file of flock. Two such lines need a common lock, or the status is 65.

load ../lib/helpers

# pairs_give STATUS: converts each pair of commands FIRST|SECOND on stdin.
pairs_give() {
    local first second
    while IFS='|' read -r first second; do
        gives "$1" crontab -q -u "local:$PWD/locks" < <(printf '%s\n' "@daily $first full" "@hourly $second partial")
        [ "$1" = 0 ] || says 'shares the file of flock'
    done
}

@test "two spellings of one path are the same file, also after cd" {
    pairs_give 65 <<'END'
cd /srv/a && flock ~/l|flock ~/l
cd /srv/a && flock $HOME/l|flock ~/l
cd /srv/a && flock /tmp/l|flock /tmp/l
cd /srv/a && flock $DIR/l|cd /srv/b && flock $DIR/l
cd /srv && flock a/l|flock /srv/a/l
cd /srv; cd a; flock l|flock /srv/a/l
cd /srv; cd ~/a; flock l|flock a/l
flock ./l|flock $HOME/l
flock /srv//a/./l|flock /srv/a/l
flock /var/run/l|flock /run/l
flock /var/run/lock/l|flock /var/lock/l
END
}

@test "one spelling in two directories, and similar paths, are different files" {
    pairs_give 0 <<'END'
cd /srv/a && flock l|flock l
cd /srv/a && flock ~/l|flock /srv/a/l
flock ~/l|flock /l
flock /a/b|flock /b/a
flock /var/lock/l|flock /lock/l
flock /var/lock/l|flock /run/l
flock /var/tmp/l|flock /tmp/l
END
}
