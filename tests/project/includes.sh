#!/bin/sh
# includes.sh: checks the layers of src/. A file may include headers of its own folder, and of the folders
# that come before it in this list.
set -eu
folders='base proc conf wire store lock tokenfile inherit supervise keeper acquire session cli'
# The same holds for the layers of src/store/valkey. A layer shows the others only the header of its own
# name, except that all headers of rules are public.
valkey_layers='rules reply node sentinel route lock request'
# Further rules:
# - An internal.h is private to its folder.
# - A subfolder of store is private to itself and store.c. Doctor may also include rules and sentinel of
#   store/valkey, to find servers as the store does, and cli may include store/quorum/repair.h.
# - Only store may include the Lua scripts, and only wire and store/valkey may include hiredis.
# - Every file may include install_name.h, which CMake writes. All other paths are relative to src.
unset CDPATH
cd "$(dirname "$0")/../../src"
grep -rnE --include='*.[ch]' '^ *# *include *("|<hiredis)' . | awk -v folders="$folders" -v valkey_layers="$valkey_layers" '
    function report(what) { print $0 ": " what; bad = 1 }
    function folder(path) { return sub(/\/[^\/]*$/, "", path) ? path : "" }
    function layer_of(path) { sub(/\/.*/, "", path); return layer_number[path] }
    function valkey_layer(path,    step) { split(path, step, "/"); return step[3] }
    BEGIN {
        count = split(folders, name, " "); for (i = 1; i <= count; i++) layer_number[name[i]] = i
        count = split(valkey_layers " valkey.c", name, " "); for (i = 1; i <= count; i++) valkey_number[name[i]] = i
    }
    {
        split($0, part, /[:"<>]/)
        from = part[1]; sub(/^\.\//, "", from)
        to = part[4]
        if (to ~ /^hiredis\//) {
            if (from !~ /^(wire|store\/valkey)\//) report("hiredis is for wire and store/valkey")
        } else if (to ~ /^script(s|_constants)\.h$/) {
            if (from !~ /^store\//) report("the scripts are for store")
        } else if (to == "install_name.h" || folder(from) == folder(to)) {
            next
        } else if (to ~ /internal\.h$/) {
            report("is for its own folder")
        } else if (to ~ /^store\/valkey\// && from ~ /^store\/valkey\//) {
            layer = valkey_layer(to)
            if (!valkey_number[layer] || valkey_number[valkey_layer(from)] < valkey_number[layer]) {
                report("points to a higher layer")
            } else if (layer != "rules" && to != "store/valkey/" layer "/" layer ".h") {
                report("is for its own layer")
            }
        } else if (to ~ /^store\/valkey\/(rules|sentinel)\// && from ~ /^cli\/doctor\//) {
            next
        } else if (to == "store/quorum/repair.h" && from ~ /^cli\//) {
            next
        } else if (to ~ /^store\/.*\// && from != "store/store.c") {
            report("is for its own folder and store.c")
        } else if (from != "main.c" && (!layer_of(from) || !layer_of(to) || layer_of(from) < layer_of(to))) {
            report("points to the right")
        }
    }
    END { exit bad }'
