#!/usr/bin/env bats
# Lines of a configuration file as people type them. Each gives the values of the clean line, or is refused with its cause.
# shellcheck disable=SC2016 # a variable in a line is not expanded

load ../lib/helpers
load ../lib/releases

setup_file() { start_store local; }

# write_conf TEXT: writes the private file ./conf. In TEXT, \n is a line end, and ~~ a no-break space.
write_conf() {
    unset VLOCK_URL VLOCK_RESTART_GRACE
    printf '%b\n' "${1//\~\~/\\xc2\\xa0}" >conf
    chmod 600 conf
}

# read_alike: in each row CLEAN|TYPED|TYPED... of stdin, all files have the same settings.
read_alike() {
    local row typed clean
    while IFS='|' read -ra row; do
        write_conf "${row[0]}"
        gives 0 --config conf config --json
        clean=$output
        for typed in "${row[@]:1}"; do
            write_conf "$typed"
            gives 0 --config conf config --json
            [ "$output$stderr" = "$clean" ]
        done
    done
}

# are_refused: in each row CAUSE|LINE|LINE... of stdin, each line is refused with CAUSE, and no secret is shown.
are_refused() {
    local row line
    while IFS='|' read -ra row; do
        for line in "${row[@]:1}"; do
            write_conf "wait = 1s\n$line"
            gives 78 config --check conf
            says conf:2: "${row[0]}"
            hides hunter
        done
    done
}

@test "a key may have any letter case, dashes before it, and another separator" {
    read_alike <<'EOF'
url = unix:///s|URL = unix:///s|Url=unix:///s|--url=unix:///s
kill-after = 4s|kill_after = 4s|KILL_AFTER = 4s|--kill-after = 4s|kill.after = 4s|kill after = 4s|killAfter = 4s
note = Ann's job, x=1|Note = Ann's job, x=1
EOF
}

@test "a line of an env file sets the key of its variable" {
    read_alike <<'EOF'
ttl = 90s|VLOCK_TTL=90s|export VLOCK_TTL=90s|export\tVLOCK_TTL=90s|vlock_ttl = 90s
url = unix:///a?db=1 unix:///b?db=1 unix:///c?db=1|VLOCK_URL="unix:///a?db=1 unix:///b?db=1 unix:///c?db=1"
password-file = pw|export VLOCK_PASSWORD_FILE=pw|VLOCK_PASSWORD_FILE=pw  # ours
prefix = ci:|VLOCK_PREFIX=ci: # ours|export VLOCK_PREFIX='ci:' # ours
prefix =|VLOCK_PREFIX=|VLOCK_PREFIX=""
EOF
}

@test "a colon and a blank may stand for the equals sign" {
    read_alike <<'EOF'
url = valkey://h:1?db=2|url: valkey://h:1?db=2|URL :\tvalkey://h:1?db=2|url: "valkey://h:1?db=2" # ours
prefix = ci:|prefix: ci:|prefix: ci: # ours
note = a = b|note: a = b
map-address = a=b c=d|map-address: a=b c=d
EOF
}

@test "a whole value may be in quotes, and in single quotes each character stands for itself" {
    read_alike <<'EOF'
ttl = 90s|ttl = "90s"|ttl = '90s'
prefix = ci:|prefix = "ci:"|prefix='ci:'
prefix =|prefix = ""
log = ~/my log|log = "~/my log"
note = #12; it's so|note = "#12; it's so"|NOTE = "#12; it's so" # ours
note = $HOME `id` \\n "x" .|note = '$HOME `id` \\n "x" .'|VLOCK_NOTE='$HOME `id` \\n "x" .'
EOF
}

@test "a comment may follow a header, and a value that cannot be any text" {
    read_alike <<'EOF'
ttl = 90s|ttl = 90s  # short|ttl = 90s\t; short|ttl = 90s #was: ttl = 5|ttl = 90s ; see https://wiki|ttl = 90s ;; default: 60s; or more|ttl = "90s" # it's "short"
url = local:/l|url = local:/l # was local:/m|url = local:/l ; ask ann@example.com
url = unix:///a unix:///b unix:///c|url = unix:///a unix:///b unix:///c # a quorum
url = unix:///s\nuser = ci\nsni = h|url = unix:///s\nuser = ci # ours\nsni = 'h' ; its name
map-address = a=b|map-address = a=b # the tunnel
profile = p\n[profile p]\nttl = 5|profile = p # now\n[profile p] # [old]\nttl = 5|profile = p\n[profile p]; owner: bob\nttl = 5
EOF
}

@test "a no-break space may indent a line, and stand around the equals sign" {
    read_alike <<'EOF'
ttl = 90s|~~~~ttl = 90s|ttl~~= 90s|ttl =~~90s~~|ttl~~=~~90s~~# short|ttl\xe2\x80\xaf:\xe2\x80\x87 90s|export~~VLOCK_TTL=90s
prefix = ci:|~~prefix = ci:|prefix~~=~~ci:
note = $a #1|~~ note = $a #1|note~~=~~$a #1
# ttl = 5|~~# ttl = 5|~~
EOF
}

@test "a header and a switch may have any letter case, but a profile's name and a variable's value may not" {
    read_alike <<'EOF'
profile = p\n[profile p]\nttl = 5|profile = p\n[Profile p]\nttl = 5|profile = p\n~~[ PROFILE~~p ]\nttl = 5
url = valkeys://h\ninsecure = yes|url = valkeys://h\ninsecure = YES|url = valkeys://h\ninsecure = tRuE|url = valkeys://h\ninsecure: "On"
url = valkeys://h\ninsecure = no|url = valkeys://h\ninsecure = No|url = valkeys://h\ninsecure = False # never|url = valkeys://h\ninsecure = OFF
EOF
    write_conf '[Profile Ci]'
    gives 0 --config conf -P Ci config
    gives 78 --config conf -P ci config
    VLOCK_INSECURE=True gives 78 -u valkeys://h config
}

@test "a line that can be read in two ways is refused with its cause" {
    are_refused <<'EOF'
expands nothing|prefix = "$STAGE:"|VLOCK_PREFIX=${STAGE}:|VLOCK_PREFIX=`hostname`|PREFIX = $STAGE|password = "hunter\\n"
one pair of quotes|password = 'hunter''2'|password = "hunter" # "2"|VLOCK_PASSWORD="hunter|prefix: "ci:",|url = "unix:///a" "unix:///b"
comment|prefix = ci: # ours|~~prefix = ci: # ours|PREFIX = ci: # ours|LOG = log #2|NOTE = ticket #12|ttl = 90s ; prefix = ci:
comment|ttl = 90s ; prefix: ci:
put only spaces between the URLs|url = valkey://a ; 10.0.0.2 ; 10.0.0.3|url = valkey://a ;; valkey://b ;; valkey://c
comment|VLOCK_PASSWORD=hunter #2|password: hunter # old|VLOCK_PREFIX=ci#2:|VLOCK_PREFIX= # none
another setting|export VLOCK_TTL=5 VLOCK_PASSWORD=hunter|TTL=5 PASSWORD=hunter|VLOCK_NOTE=a B=hunter|VLOCK_PREFIX=ci: make
another setting|--note=nightly --prefix=ci:|--user=ci --password hunter|user: ci, password: hunter|ttl: 90s password: hunter
YAML|prefix: null|prefix: ~|prefix: {{ stage }}|prefix: *shared
with a '='|prefix:|prefix:~~|prefix := ci:|user:hunter
no-break space|prefix =~~ci:|url = local:/l~~
invisible|pre\xe2\x80\x8bfix = ci:
bad URL|url = unix://ci:hunter #2@/s|url = valkey://ci:hunter # 2@h
unknown key|export USER=ann|REDIS_PASSWORD=hunter|VLOCK_TOKEN=hunter
did you mean 'password-file'|VLOCK_PASWORD_FILE=pw
bad section|[staging]|[default]|[profilestaging]|[profile a] ttl = 3|[profile a] ; ttl = 3
in line 1 already|WAIT = 2s|VLOCK_WAIT=2s
EOF
}

@test "a line to which the line of a password has been joined is refused, and the password is not shown" {
    for first in 'note = nightly' 'note = nightly backup' 'note = "nightly"' 'note = nightly\t' 'VLOCK_NOTE=nightly' VLOCK_NOTE= \
        --note=nightly 'log = /var/log/' VLOCK_CACERT=ca.crt 'cacert = ca.crt ' 'prefix = ci:' 'prefix =' 'user = ci' \
        'url = local:/l' 'url = valkeys://h?ssl_ca_certs=/ca'; do
        echo "a password|$first"{VLOCK_PASSWORD=,VLOCK_SENTINEL_PASSWORD=,password=,sentinel-password=,--password=}hunter2
    done | sed 's/ a password|/|/g' | are_refused
    are_refused <<'EOF'
a password|note = nightlypassword = hunter2|note = nightly    password = hunter2|log = logpassword = hunter2
a password|note = nightlyexport VLOCK_PASSWORD=hunter2|note = run ETLVLOCK_PASSWORD=hunter2|NOTE=nightlyPASSWORD=hunter2
a password|note = nightlyurl = valkey://:hunter2@h|VLOCK_LOG=logVLOCK_URL=valkey://h?password=hunter2
a password|VLOCK_URL=valkey://h:6379VLOCK_PASSWORD=a@hunter2|VLOCK_URL=unix:///sVLOCK_PASSWORD=a@hunter2
EOF
}

@test "a note may mention a password, and a value in quotes may have any text" {
    read_alike <<'EOF'
note = 'needs VLOCK_PASSWORD=...'|note = needs VLOCK_PASSWORD=...|VLOCK_NOTE='needs VLOCK_PASSWORD=...'
note = 'password = ... is needed'|note = password = ... is needed
note = 'set PGPASSWORD=a, db-password=b (or "password=c")'|note = set PGPASSWORD=a, db-password=b (or "password=c")
note = 'see-url=https://h'|note = see-url=https://h
note = 'see https://h/reset?password=new'|note = see https://h/reset?password=new
log = 'mypassword=1'|VLOCK_LOG="mypassword=1"
ttl = 2m|VLOCK_TTL=2m # and set VLOCK_PASSWORD=...
url = 'valkey://:mypassword=1@h'|url = valkey://:mypassword=1@h
url = 'valkey://h?db=1&password=a'|url = valkey://h?db=1&password=a
url = unix:///s\npassword = 'mypassword=1'|url = unix:///s\npassword = mypassword=1
EOF
}

@test "URLs with semicolons between them are refused, with advice that keeps all of them" {
    for between in ' ; ' ' ;' '; '; do
        write_conf "url = unix:///a${between}unix:///b${between}unix:///c"
        gives 78 config --check conf
        says 'put only spaces between the URLs'
        hides remove
        sed -i "s/$between/ /g" conf
        gives 0 config --check conf
    done
}

@test "a password in each form logs in, needs a private file, and is never shown" {
    start_server valkey --requirepass hunter2
    plain="\nurl = valkey://127.0.0.1:$PORT" url=valkey://:hunter2@127.0.0.1:$PORT
    for text in {'password = "hunter2"',"PASSWORD='hunter2' # ours",'export VLOCK_PASSWORD=hunter2'}"$plain" \
        {'password: hunter2','~~password~~=~~hunter2'}"$plain" "url = '$url'" "url = $url # ours" "VLOCK_URL=$url" "url: $url"; do
        write_conf "$text"
        gives 1 -vv --config conf locked "$K"
        hides hunter
        gives 0 --config conf config
        hides hunter
        chmod 644 conf
        gives 78 --config conf locked "$K"
        says 'conf:1: others can read this password'
        hides hunter
    done
}

@test "a random file that the last release accepts keeps its meaning" {
    use_release "$LAST"
    python3 -B "$TESTS/tools/configs.py" "$OLD" "$VLOCK_BIN" "${CONFIG_SEED:-1}" "$(rounds 600 10000)"
}
