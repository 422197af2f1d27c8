#!/bin/sh
# includes.sh: in src/ includes point one way. A file includes its own folder and those to its left:
set -eu
folders='base proc conf wire store lock tokenfile inherit supervise keeper acquire session cli'
# Beside that: an internal.h is for its own folder; a folder of store for itself and store.c, and
# store/valkey also for doctor, which finds the servers as the store does;
# store/quorum/repair.h for cli; the
# scripts for store; hiredis for that and wire. Paths are written from src. install_name.h,
# which CMake writes, is for all.
cd "$(dirname "$0")/../../src"
grep -rnE --include='*.[ch]' '^ *# *include *("|<hiredis)' . | awk -v folders="$folders" '
    function say(what) { print $0 ": " what; bad = 1 }
    function folder(path) { return sub(/\/[^\/]*$/, "", path) ? path : "" }
    function place(path) { sub(/\/.*/, "", path); return at[path] }
    BEGIN { count = split(folders, name, " "); for (i = 1; i <= count; i++) at[name[i]] = i }
    {
        split($0, part, /[:"<>]/)
        from = part[1]; sub(/^\.\//, "", from)
        to = part[4]
        if (to ~ /^hiredis\//) {
            if (from !~ /^(wire|store\/valkey)\//) say("hiredis is for wire and store/valkey")
        } else if (to ~ /^script(s|_constants)\.h$/) {
            if (from !~ /^store\//) say("the scripts are for store")
        } else if (to == "install_name.h" || folder(from) == folder(to)) {
            next
        } else if (to ~ /internal\.h$/) {
            say("is for its own folder")
        } else if (to ~ /^store\/valkey\// && from ~ /^cli\/doctor\//) {
            next
        } else if (to == "store/quorum/repair.h" && from ~ /^cli\//) {
            next
        } else if (to ~ /^store\/.*\// && from != "store/store.c") {
            say("is for its own folder and store.c")
        } else if (from != "main.c" && (!place(from) || !place(to) || place(from) < place(to))) {
            say("points to the right")
        }
    }
    END { exit bad }'
