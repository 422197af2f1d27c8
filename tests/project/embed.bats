#!/usr/bin/env bats
# cmake/embed.cmake joins and shortens the Lua scripts. What it sends must mean the same as the source; otherwise the
# build must fail with the file and the line. Lua itself judges the meaning.
# bats file_tags=once

load ../lib/helpers

# write NAME LINE...: writes scripts/NAME.lua.
write() { printf '%s\n' "${@:2}" >"scripts/$1.lua"; }

# script LINE...: writes a script without parts, whose code begins on line 3.
script() { write trial '--@script keys=1 no #!lua' '--@parts' "$@"; }

# sources: starts again with a small prelude and no other file.
sources() {
    rm -rf scripts
    mkdir scripts
    write prelude 'local NO, YES = 0, 1' 'local old = false' '--@old-server old = YES'
}

# sources_with_parts: a script with every directive. Each file adds its name to the result.
sources_with_parts() {
    sources
    write early 'local EARLY = 7' "local seen = 'early'"
    write late 'local LATE = 8' "seen = seen .. ' late'"
    write plain "seen = seen .. ' plain'"
    write shares "seen = seen .. ' shares'"
    write trial '--@script keys=2 #!lua flags=allow-oom' '--@parts early late plain' '--@group-variant shares' \
        "seen = seen .. ' usual'" '--@join-parts-here except early plain' 'local sum = EARLY + LATE' \
        'return seen, sum, old'
}

embed() {
    observe cmake -DDIRECTORY=scripts -DFORMS=forms -DOUTPUT=scripts.h -DCONSTANTS=constants.h \
        -P "$TESTS/../cmake/embed.cmake"
}

# result_of FILE: prints what the Lua in FILE returns. Lua skips a first line that begins with #.
result_of() { lua5.4 -e "print(dofile('$1'))"; }

# keeps_meaning: the script `trial` builds, and returns the same as its source.
keeps_meaning() {
    embed
    [ "$status" -eq 0 ]
    cat scripts/{prelude,trial}.lua >source.lua
    result_of source.lua >expected
    result_of forms/trial.lua >sent
    grep -q . expected
    diff expected sent
}

# fails_at NAME LINE [TEXT]: the build fails, and names this line of scripts/NAME.lua.
fails_at() {
    embed
    [ "$status" -eq 1 ]
    says "/scripts/$1.lua:$2: " "${@:3}"
}

# refuses TEXT CODE...: the build refuses each CODE with TEXT, at the line that has the comment `-- here`, or else at
# the first one.
refuses() {
    local code line
    sources
    for code in "${@:2}"; do
        echo "code: $code"
        script "$code"
        line=$(sed -n '/-- here/=' scripts/trial.lua)
        fails_at trial "${line:-3}" "$1"
    done
}

@test "what is sent has no comments, indentation or names of numbers" {
    sources
    script '-- a comment' '  local WAIT_MS, STEP2 = 60000, 2 -- another' '' '  return #{NO,NO,YES}, WAIT_MS  ' '+STEP2'
    keeps_meaning
    [ "$(cat forms/trial.lua)" = $'local old = false\nreturn #{0,0,1}, 60000\n+2' ]
}

@test "a named number is replaced wherever it is a value, and only as a whole word" {
    sources
    script 'local left = 5' 'local WAIT, WAIT_MS, A, E1 = 10, 20, 30, 40' \
        'local YES2, NO_, _NO, xNO, NOT, NONO = 2, 3, 4, 5, 6, 7' 'local t = {NO,NO,YES;[YES+8]=NO, YES2 = YES2}' \
        'local function f(a, b) if YES==a and not NO then return NO elseif NO~=b or YES then return YES end end' \
        'local a, b = NO, YES' 'a, b = YES,' 'NO' 'for i = NO, YES do a = a + i end' \
        'return left, WAIT, WAIT_MS, 0xA, 1E1, A, E1, YES2, NO_, _NO, xNO, NOT, NONO, table.concat(t), t[9], t.YES2,' \
        "f(NO,YES), a, b, YES+YES*YES-YES, 1- -YES, -WAIT^2, 'x'..NO, NO .. YES, (NO)..''," \
        "({1, (NO), x = 1})[2], YES--NO"
    keeps_meaning
}

@test "another value with an upper-case name stays a variable" {
    sources
    script 'local left = 5' "local MINUS, TEXT = -1, '2'" 'local HALF = .5' 'local PRODUCT = (60 * 1000)' \
        'local SAME = YES' 'local LATER =' '  7' 'return left, MINUS ^ 2, TEXT, HALF, PRODUCT, SAME, LATER'
    keeps_meaning
}

@test "a line of named numbers has one whole decimal number for each name, and nothing else" {
    refuses 'whole decimal numbers' 'local A = '{'60 * 1000','2000 - 100',0.5,1.,1e3,0x10,010,'1 or 2','1;','1 f()'} \
        "local A, B = 1, 'x'" 'local A, B = 1, -2' $'local A, B = 1,\n2' $'local left = 5\nlocal YES = 6 * 7 -- here'
    refuses 'one number for each name' 'local A, B = 1' 'local A = 1, 2'
    refuses 'line after' $'local A = 60\n'{'* 1000','or 2',', 2','.. 2','(print)()'} $'local A = 60\n-- why\n\n- 1'
    refuses 'a file must begin' '* 1000' '(print)()' $'-- why\nor 2 -- here'
    refuses 'another number' 'local YES = 1' 'local A, A = 1, 2' $'local A = 1\ndo\nlocal A = 2 -- here\nend'
}

@test "the name of a number is refused as a field, a key, a variable or a target" {
    refuses 'only as a value' 'return '{t.YES,'t . YES','t:YES()','{YES = 1}','{a, YES=1}'} \
        'return '{YES.x,'YES[1]','YES()','YES:f()',"YES'x'",'YES{}',"YES..'x'"} \
        'local '{YES,"YES = 'x'",'a, YES','a, YES, b','function YES() end','function f(YES) end'} \
        'f = function(a, YES, b) end' 'function t.a:b(YES) end' 'do local YES = 2 end' \
        'for '{'YES = 1, 2','YES in f()','k, YES in f()'}' do end' 'goto YES' \
        {YES,'YES, a','a, YES','a, YES, b','a, YES, NO, b.c','a, YES, t[f(1, (2))].x'}' = f()' \
        $'return t.\nYES -- here' $'return {YES -- here\n= 1}' $'local a,\n-- why\nYES -- here' \
        $'local function f(a,\nYES) -- here\nend' $'a = b\nYES, a = 1, 2 -- here' $'a = YES -- here\n(f)()'
}

@test "a number is known only where Lua knows its name" {
    refuses 'not in scope' $'f(A)\nlocal A = 1' \
        {do,'if x then','while x do','local function f()'}$'\nlocal A = 1\nend\nreturn A -- here' \
        $'if x then\nlocal A = 1\n'{'else f(A)','elseif A then'}$' -- here\nend' \
        $'repeat\nlocal A = 1\nuntil x\nreturn A -- here'
    script 'do' 'local A = 4' "if not A then return 'end' elseif NO then repeat until YES else end -- end" \
        'return A' 'end'
    keeps_meaning
}

@test "a number of a part is known only after that part, in each form" {
    sources_with_parts
    echo 'seen = LATE' >>scripts/early.lua
    fails_at early 3 'LATE is not in scope'
    sources_with_parts
    sed -i "4s/usual'/' .. LATE/" scripts/trial.lua
    fails_at trial 4 'LATE is not in scope'
    sources_with_parts
    echo 'local PLAIN = 1' >>scripts/plain.lua
    sed -i 's/+ LATE/+ PLAIN/' scripts/trial.lua
    fails_at trial 6 'PLAIN is not in scope here, in the form trial.group'
}

@test "strings stay as they are, and comments hide what they contain" {
    sources
    cat >code <<'LUA'
-- a comment's quote begins no string, nor does " or [[ or [ or ; and it may end with \
local t = {'NO', 'ERR NO such lock', "use --wait", 'it\'s NO', "\"--", '\\', NO, "'", '', "", '[[', '--[[', ']]', -- 'NO
  ';', '\\;', 'a;;b', '[', ';', ']', '  two  spaces  ', '${word}', '@word@', '$<1:x>',
  '--@parts', '\n\065', 'local A = 1'};
---[[ is a short comment
local u = {[1] = 2; 3};
return table.concat(t, '|'), t[u[1]] -- mail@example, --@parts
LUA
    script "$(cat code)"
    keeps_meaning
}

@test "long brackets and strings of several lines are refused" {
    refuses 'long strings' 'return '{'[[NO]]','[==[--]==]',"[[it's]]"} $'--[[\nreturn 1\n--]]' 'f() --[=[ x ]=] g()'
    refuses 'must end on the line' $'return "a\\\n  b"' $'return \'a\\z\n  b\'' "return 'a" $'x = 1\nreturn "a -- here'
}

@test "CRLF and a missing last line break change nothing" {
    sources_with_parts
    embed
    [ "$status" -eq 0 ]
    mv forms before
    sed -i 's/$/\r/' scripts/*.lua
    truncate -s -2 scripts/{early,plain,trial}.lua
    embed
    [ "$status" -eq 0 ]
    diff -r before forms
}

@test "characters that are not printable ASCII are refused" {
    sources
    for character in '\r' '\0' '\t' '\f' '\01' '\0303\0251'; do
        script 'local a = 1'
        printf -- '-- a comment%ba = 2\nreturn a\n' "$character" >>scripts/trial.lua
        fails_at trial 4 'printable ASCII'
    done
}

@test "the directives decide what each form joins, and in which order" {
    sources_with_parts
    embed
    [ "$status" -eq 0 ]
    [ "$(result_of forms/trial.lua)" = $'early plain usual late\t15\tfalse' ]
    [ "$(result_of forms/trial.old.lua)" = $'early plain usual late\t15\t1' ]
    [ "$(result_of forms/trial.group.lua)" = $'early late shares usual\t15\tfalse' ]
    [ "$(result_of forms/trial.group.old.lua)" = $'early late shares usual\t15\t1' ]
    [ "$(head -n 1 forms/trial.lua)" = '#!lua flags=allow-oom' ]
    not grep '#!' forms/*.old.lua
    grep -F '.keys = 2,' scripts.h
    grep -F "\"$(sha1sum <forms/trial.group.lua | cut -c 1-40)\"" scripts.h
    grep -Fx 'enum verdict { NO = 0, YES = 1, VERDICTS };' constants.h
}

@test "a directive that is misspelt, missing or wrong fails the build" {
    # Each row has a file, the line that the build names, and what sed does to the file.
    while read -r name line edit; do
        echo "edit of $name: $edit"
        sources_with_parts
        sed -i "$edit" "scripts/$name.lua"
        fails_at "$name" "$line"
    done <<'ROWS'
trial 1 1s/keys=2/keys=two/
trial 1 1s/keys=2/keys=010/
trial 1 1s/allow-oom/allow-om/
trial 1 1s/ #.*//
trial 1 1s/@script/@scripts/
trial 1 1s/@script/@Script/
trial 1 1s/@/ /
trial 1 1i-- a comment
trial 2 2s/@/ /
trial 2 2d
trial 2 2s/late/lost/
trial 2 2s/late/late late/
trial 2 2s/late/late,/
trial 2 2s/late/late prelude/
trial 2 2s/late/late trial/
trial 3 3s/.*/-- Twin with shares/
trial 3 3s/@group/@Group/
trial 3 3d
trial 3 3s/ shares//
trial 3 3s/shares/shares late/
trial 3 3s/shares/shares lost/
trial 4 3p
trial 5 5s/here/hear/
trial 5 5s/@/ @/
trial 5 5s/^/  /
trial 5 5s/early/shares/
trial 5 6s/local //
trial 4 4s/^/do /;7s/$/ end/
trial 4 4s/$/ end/
trial 5 5s/.*/&\nlocal x\n&/
late 3 $a--@join-parts-here except early
late 3 $a--@old-server seen = 1
prelude 1 3s/@/ /
prelude 4 $a--@old-sever old = 2
prelude 4 $a--@old-server local A = 2
prelude 4 $a--@old-server old = old.YES
ROWS
}

@test "a file that is neither a script nor a part of one fails the build" {
    sources
    write trial '-- script keys=1 #!lua' '-- parts' 'return 1'
    fails_at trial 1 'expected --@script'
}

@test "an unknown or misplaced directive fails the build" {
    refuses 'unknown or misplaced directive' '--@'{,unknown,'parts state','group-variant shares','script keys=1'} \
        {'-- @Parts','---@parts','--   @parts','  --@parts','f() --@parts'}
}
