# cmake -DDIRECTORY=.../src/store/valkey/scripts -DFORMS=scripts [-DOUTPUT=scripts.h
#       -DCONSTANTS=script_constants.h] -P embed.cmake
# Each file of DIRECTORY becomes a text in one header, once. Each script NAME.lua also becomes
# `script_NAME`: how many keys it declares and, for each of its forms, which texts are to be joined,
# and the SHA1 that EVALSHA knows the result by. prelude.lua says what the forms are. The texts are
# written as characters, because C promises no string literal beyond 4095 bytes.
# The folder FORMS gets each form as it is sent: NAME.lua and NAME.old.lua, and for the group variant
# NAME.group.lua and NAME.group.old.lua.
#
# What is sent has no comments, indentation or empty lines, which are half of a script, and has the
# values of the named numbers. Wherever that could change what the Lua means, the build fails.
cmake_minimum_required(VERSION 3.22)
get_filename_component(DIRECTORY "${DIRECTORY}" ABSOLUTE)
file(GLOB files "${DIRECTORY}/*.lua")
list(SORT files)
file(REMOVE_RECURSE "${FORMS}")
set(texts "")
set(table "")
set(count 0)
set(most_bytes 0)
set(most_texts 0)

# A source has no control characters, so these can stand for the four characters that CMake's lists
# do not keep. MARK stands around the name of a number.
string(ASCII 1 SEMICOLON)
string(ASCII 2 BACKSLASH)
string(ASCII 3 OPEN)
string(ASCII 4 CLOSE)
string(ASCII 5 MARK)

set(word "[A-Za-z0-9_]+")
set(no_word "[^A-Za-z0-9_]")
set(gap "[ \n]*")
set(upper "[A-Z][A-Z0-9_]*")
set(whole_number "(0|[1-9][0-9]*)") # C would read 010 as 8
set(marked "[A-Z${MARK}][A-Z0-9_${MARK}]*")
set(declaration "local +${marked}( *, *${marked})* *= *")
set(numbers_line "${declaration}${whole_number}( *, *${whole_number})* *")

# TEXT is the name of a file without .lua, or NAME.SOMETHING for a text that is made from that file.
function(fail text line)
    string(REGEX REPLACE "[.].*" "" name "${text}")
    string(CONCAT why ${ARGN})
    message(FATAL_ERROR " ${DIRECTORY}/${name}.lua:${line}: ${why}") # the space prevents wrapping
endfunction()

# Sets `line` to the number of the line on which BEGINNING ends. Each source is kept with a line
# break before it, so that "\n" finds the start of any line.
function(count_lines beginning)
    string(REGEX REPLACE "[^\n]+" "" breaks "${beginning}")
    string(LENGTH "${breaks}" line)
    set(line ${line} PARENT_SCOPE)
endfunction()

# Fails if LUA matches PATTERN, and names the line on which the pattern's first group ends.
function(refuse text lua pattern)
    if(lua MATCHES "${pattern}")
        string(FIND "${lua}" "${CMAKE_MATCH_0}" at)
        string(SUBSTRING "${lua}" 0 ${at} before)
        count_lines("${before}${CMAKE_MATCH_1}")
        fail(${text} ${line} ${ARGN})
    endif()
endfunction()

# ---- directives ----

# Sets source_NAME. CMake reads CRLF as LF, as Lua does.
function(read_source name)
    file(READ "${DIRECTORY}/${name}.lua" source)
    set(source "\n${source}\n")
    string(REGEX MATCH "^[\n -~]*" printable "${source}")
    if(NOT printable STREQUAL source)
        count_lines("${printable}")
        fail(${name} ${line} "write only printable ASCII, without tabs")
    endif()
    string(REPLACE ";" "${SEMICOLON}" source "${source}")
    string(REPLACE "\\" "${BACKSLASH}" source "${source}")
    string(REPLACE "[" "${OPEN}" source "${source}")
    string(REPLACE "]" "${CLOSE}" source "${source}")
    set(source_${name} "${source}" PARENT_SCOPE)
endfunction()

# Sets VARIABLE to the parts in WORDS. Each must be in the list ALLOWED, and be named only once.
function(read_parts variable name line words allowed)
    string(REGEX MATCHALL "[^ ]+" parts "${words}")
    foreach(part IN LISTS parts)
        if(NOT part IN_LIST allowed)
            fail(${name} ${line} "${part} is not a part that can stand here, or is named twice")
        endif()
        list(REMOVE_ITEM allowed ${part})
    endforeach()
    set(${variable} "${parts}" PARENT_SCOPE)
endfunction()

# Takes the directives out of the script source_NAME, and sets keys_NAME, text_NAME.shebang,
# parts_NAME, group_NAME and early_NAME. The usual case becomes source_NAME.usual. One directive
# calls for the next, so that the build also fails if a slip has made a comment of it.
function(read_directives name)
    set(source "${source_${name}}")
    if(NOT source MATCHES "^\n--@script keys=${whole_number} (#!lua|#!lua flags=allow-oom|no #!lua)\n(.*)")
        fail(${name} 1 "expected --@script keys=N, and then '#!lua', '#!lua flags=allow-oom' or 'no #!lua'")
    endif()
    set(keys_${name} ${CMAKE_MATCH_1} PARENT_SCOPE)
    set(text_${name}.shebang "${CMAKE_MATCH_2}\n" PARENT_SCOPE)
    if(NOT CMAKE_MATCH_3 MATCHES "^--@parts( [^\n]*)?\n(.*)")
        fail(${name} 2 "expected --@parts, even if the script has none")
    endif()
    set(source "\n\n\n${CMAKE_MATCH_2}")
    read_parts(parts ${name} 2 "${CMAKE_MATCH_1}" "${all_parts}")
    set(parts_${name} "${parts}" PARENT_SCOPE)

    if("plain" IN_LIST parts)
        if(NOT source MATCHES "^\n\n\n--@group-variant +([^ \n][^\n]*)(.*)")
            fail(${name} 3 "expected --@group-variant PART..., because the script has the part plain")
        endif()
        set(source "\n\n\n${CMAKE_MATCH_2}")
        list(REMOVE_ITEM all_parts ${parts})
        read_parts(group ${name} 3 "${CMAKE_MATCH_1}" "${all_parts}")
        set(group_${name} "${group}" PARENT_SCOPE)
    endif()

    if(source MATCHES "^(.*\n)--@join-parts-here except ([^\n]*)(.*)")
        set(source_${name}.usual "${CMAKE_MATCH_1}" PARENT_SCOPE)
        set(rest "${CMAKE_MATCH_3}")
        count_lines("${CMAKE_MATCH_1}")
        read_parts(early ${name} ${line} "${CMAKE_MATCH_2}" "${parts}")
        set(early_${name} "${early}" PARENT_SCOPE)
        if(NOT rest MATCHES "^(${gap}--[^\n]*\n)*${gap}local ") # which cannot continue a statement
            fail(${name} ${line} "the code after --@join-parts-here must begin with local")
        endif()
        string(REPEAT "\n" ${line} source)
        string(APPEND source "${rest}")
    endif()
    set(source_${name} "${source}" PARENT_SCOPE)
endfunction()

# ---- the Lua ----

# Splits source_TEXT into tokens_TEXT: words, strings, and what lies between them, without the
# comments. Adds the names of its lines `local A, B = 1, 2` to `numbers`, and sets value_A and
# value_B. Those of the prelude become enums in `constants`. Any other `local` stays as it is.
function(read_tokens text)
    set(single "'([^'\n${BACKSLASH}]|${BACKSLASH}[^\n])*'")
    string(REPLACE "'" "\"" double "${single}")
    string(REGEX MATCHALL "${word}|[^-A-Za-z0-9_'\"]+|--[^\n]*|${single}|${double}|." tokens "${source_${text}}")
    list(TRANSFORM tokens REPLACE "^(--+ ?@|-- *@[a-z]).*" "@") # a directive, or nearly one
    list(TRANSFORM tokens REPLACE "^--(${OPEN}=*${OPEN}).*" "\\1")
    list(FILTER tokens EXCLUDE REGEX "^--")
    set(tokens_${text} "${tokens}" PARENT_SCOPE)

    list(TRANSFORM tokens REPLACE "^['\"].+" "$")
    list(JOIN tokens "" code)
    refuse(${text} "${code}" "(${OPEN}=*${OPEN})" "long strings and long comments are not supported")
    refuse(${text} "${code}" "(['\"])" "a string must end on the line on which it begins")
    refuse(${text} "${code}" "(@)" "unknown or misplaced directive: see prelude.lua")
    set(continuation "${gap}([^A-Za-z_ \n]|(and|or)${no_word})") # may belong to the statement before it
    refuse(${text} "${code}" "(\n) *${numbers_line}\n${continuation}"
        "the line after named numbers must begin a statement with a word")
    refuse(${text} "${code}" "^(${gap})${continuation}" "a file must begin a statement with a word")
    if(text STREQUAL "prelude.old") # has the numbers of the prelude
        return()
    endif()

    string(REPLACE "\n" ";" lines "${code}")
    set(line -1)
    foreach(statement IN LISTS lines)
        math(EXPR line "${line} + 1")
        if(NOT statement MATCHES "^ *${declaration}[0-9]")
            continue()
        elseif(NOT statement MATCHES "^ *${numbers_line}$")
            fail(${text} ${line} "write only whole decimal numbers on this line, or use lower-case names")
        endif()
        string(REGEX MATCHALL "${upper}" names "${statement}")
        string(REGEX MATCH "=.*" values "${statement}")
        string(REGEX MATCHALL "[0-9]+" values "${values}")
        set(list "")
        foreach(name value IN ZIP_LISTS names values)
            if("${name}" STREQUAL "" OR "${value}" STREQUAL "")
                fail(${text} ${line} "write one number for each name")
            elseif(name IN_LIST numbers)
                fail(${text} ${line} "${name} is the name of another number")
            endif()
            set(value_${name} ${value} PARENT_SCOPE)
            list(APPEND numbers ${name})
            string(APPEND list " ${name} = ${value},")
        endforeach()
        if(list MATCHES "^ NO ")
            string(APPEND constants "enum verdict {${list} VERDICTS };\n")
        elseif(text STREQUAL "prelude" AND NOT list MATCHES "^ KEPT ") # too large for an enum
            string(APPEND constants "enum {${list} };\n")
        endif()
    endforeach()
    set(numbers "${numbers}" PARENT_SCOPE)
    set(constants "${constants}" PARENT_SCOPE)
endfunction()

# Sets text_TEXT to what is sent for tokens_TEXT. Sets code_TEXT for the checks: it keeps the lines,
# has $ for each string, and MARK around each name of a number.
function(shorten text)
    list(JOIN numbers "|" any_number)
    list(TRANSFORM tokens_${text} REPLACE "^(${any_number})$" "${MARK}\\1${MARK}" OUTPUT_VARIABLE tokens)
    list(JOIN tokens "" lua)
    list(TRANSFORM tokens REPLACE "^['\"].+" "$")
    list(JOIN tokens "" code)
    set(code_${text} "${code}" PARENT_SCOPE)
    string(REGEX REPLACE "\n *${numbers_line}" "" lua "${lua}")
    foreach(name IN LISTS numbers)
        string(REPLACE "${MARK}${name}${MARK}" "${value_${name}}" lua "${lua}")
    endforeach()
    string(REGEX REPLACE "${gap}\n${gap}" "\n" lua "${lua}")
    string(SUBSTRING "${lua}" 1 -1 lua)
    string(REPLACE "${SEMICOLON}" ";" lua "${lua}")
    string(REPLACE "${BACKSLASH}" "\\" lua "${lua}")
    string(REPLACE "${OPEN}" "[" lua "${lua}")
    string(REPLACE "${CLOSE}" "]" lua "${lua}")
    set(text_${text} "${lua}" PARENT_SCOPE)
endfunction()

# Fails unless each named number stands where a value can.
function(check_values text code)
    set(why "the name of a number can stand only as a value: rename this, or write (NAME) for the value")
    string(REGEX REPLACE "\n *${numbers_line}" "\n" code "${code}")
    string(REGEX REPLACE "${MARK}${upper}${MARK}" "@" code "${code}")
    # A key, an assignment, a call or an index; and NO..x, since 0..x is a malformed number.
    refuse(${text} "${code}" "(@)([.]|${gap}(=[^=]|[.][^.]|[:({$${OPEN}]))" "${why}")
    # A variable or a parameter.
    refuse(${text} "${code}" "(${no_word}(local|for)[ \n]+(${word}${gap},${gap})+@)" "${why}")
    refuse(${text} "${code}" "(${no_word}function([ \n][A-Za-z0-9_.: \n]*)?[(][^)@]*@)" "${why}")
    # A field, or the start of a statement: anything that does not follow one of these.
    set(opener "[-+*/%^#<>=,({${OPEN}]|[.][.]|${no_word}(and|or|not|if|elseif|while|until|return)")
    string(REGEX REPLACE "((${opener})${gap})@" "\\10" others "${code}")
    refuse(${text} "${others}" "(@)" "${why}")
    # The middle of `a, NO, b[f(1)] = ...`. Each round takes out the innermost brackets.
    set(before "")
    while(NOT code STREQUAL before)
        refuse(${text} "${code}" "(,${gap}@)(${gap},${gap}[A-Za-z0-9_.]+)+${gap}=[^=]" "${why}")
        set(before "${code}")
        string(REGEX REPLACE "[(${OPEN}][^()${OPEN}${CLOSE}\n]*[)${CLOSE}]" "_" code "${code}")
    endwhile()
endfunction()

# Follows the blocks of CODE, because Lua knows a name only from its declaration to the end of its
# block. Sets gives_TEXT to the numbers that later texts know, and needs_TEXT to those that an earlier
# text must give, with line_TEXT_NAME for their first use.
function(check_scopes text code)
    string(REGEX MATCHALL "\n( *${numbers_line})?|${MARK}${upper}${MARK}|${word}" tokens "${code}")
    list(FILTER tokens INCLUDE REGEX "^[\n${MARK}]|^(function|do|then|repeat|else|elseif|end|until)$")
    set(line 0)
    set(depth 0)
    set(known "")
    set(needs "")
    foreach(token IN LISTS tokens)
        string(REGEX MATCHALL "${upper}" names "${token}")
        if(token MATCHES "^\n")
            math(EXPR line "${line} + 1")
            list(APPEND known ${names})
        elseif(NOT names STREQUAL "")
            if(NOT names IN_LIST known AND NOT names IN_LIST needs)
                list(APPEND needs ${names})
                set(line_${text}_${names} ${line} PARENT_SCOPE)
            endif()
        else()
            if(token MATCHES "^(else|elseif|end|until)$")
                if(depth EQUAL 0)
                    fail(${text} ${line} "this ${token} closes no block")
                endif()
                set(known "${outside_${depth}}")
                math(EXPR depth "${depth} - 1")
            endif()
            if(token MATCHES "^(function|do|then|repeat|else)$")
                math(EXPR depth "${depth} + 1")
                set(outside_${depth} "${known}")
                set(opened_${depth} ${line})
            endif()
        endif()
    endforeach()
    if(depth GREATER 0)
        fail(${text} ${opened_${depth}} "this block must end in its file, and before any --@join-parts-here")
    endif()
    set(gives_${text} "${known}" PARENT_SCOPE)
    set(needs_${text} "${needs}" PARENT_SCOPE)
endfunction()

# ---- the header ----

# Adds the text in the variable text_NAME to the header, and sets number_NAME.
macro(add_text name)
    string(HEX "${text_${name}}" hex)
    string(REGEX REPLACE "(................................)" "\\1\n   " hex "${hex}")
    string(REGEX REPLACE "([0-9a-f][0-9a-f])" " '\\\\x\\1'," hex "${hex}")
    math(EXPR count "${count} + 1")
    set(number_${name} ${count})
    string(APPEND texts "static const char script_text_${count}[] = {\n   ${hex} '\\0',\n};\n")
    string(APPEND table "    script_text_${count},\n")
endmacro()

# Appends to `scripts` the form that is joined from the texts with these names, and writes its file.
function(add_form form)
    set(whole "")
    set(list "")
    set(known "")
    foreach(name IN LISTS ARGN)
        list(REMOVE_ITEM needs_${name} ${known})
        foreach(number IN LISTS needs_${name})
            fail(${name} ${line_${name}_${number}} "${number} is not in scope here, in the form ${form}")
        endforeach()
        list(APPEND known ${gives_${name}})
        string(APPEND whole "${text_${name}}")
        string(APPEND list "${number_${name}}, ")
    endforeach()
    file(WRITE "${FORMS}/${form}.lua" "${whole}")
    string(SHA1 sha1 "${whole}")
    string(LENGTH "${whole}" bytes)
    if(bytes GREATER most_bytes)
        set(most_bytes ${bytes} PARENT_SCOPE)
    endif()
    if(ARGC GREATER most_texts) # `form` stands for the 0 at the end
        set(most_texts ${ARGC} PARENT_SCOPE)
    endif()
    set(scripts "${scripts}        {\"${sha1}\", {${list}0}},\n" PARENT_SCOPE)
endfunction()

# ---- all files ----

set(names "")
set(script_names "")
set(all_parts "")
foreach(file IN LISTS files)
    get_filename_component(name "${file}" NAME_WLE)
    string(LENGTH "${name}" length)
    if(NOT name MATCHES "^${word}$" OR length GREATER 15) # see struct script
        message(FATAL_ERROR "${file}: its name must have at most 15 letters, digits or underscores")
    endif()
    read_source(${name})
    list(APPEND names ${name})
    if(name STREQUAL "prelude")
        continue()
    elseif(source_${name} MATCHES "^\n([^\n]*\n)?--@") # also if one of the two lines is wrong
        list(APPEND script_names ${name})
    else()
        list(APPEND all_parts ${name})
    endif()
endforeach()

set(unused "${all_parts}")
foreach(name IN LISTS script_names)
    read_directives(${name})
    list(REMOVE_ITEM unused ${parts_${name}} ${group_${name}})
endforeach()
foreach(name IN LISTS unused)
    fail(${name} 1 "expected --@script, because no script names this file as a part")
endforeach()

if(NOT source_prelude MATCHES "\n--@old-server ")
    fail(prelude 1 "expected a line --@old-server, which replaces '#!lua' for old servers")
endif()
refuse(prelude "${source_prelude}" "(\n)--@old-server +${declaration}[0-9]" "--@old-server cannot name numbers")
string(REPLACE "\n--@old-server " "\n" source_prelude.old "${source_prelude}")
string(REPLACE "\n--@old-server " "\n-- " source_prelude "${source_prelude}")

set(text_names "")
foreach(name IN LISTS names ITEMS prelude.old)
    if(DEFINED source_${name}.usual)
        list(APPEND text_names ${name}.usual)
    endif()
    list(APPEND text_names ${name})
endforeach()
set(numbers "")
set(constants "")
foreach(text IN LISTS text_names)
    read_tokens(${text})
endforeach()
foreach(text IN LISTS text_names)
    shorten(${text})
    check_values(${text} "${code_${text}}")
    check_scopes(${text} "${code_${text}}")
    add_text(${text})
endforeach()

set(scripts "")
foreach(name IN LISTS script_names)
    set(new prelude)
    set(old prelude)
    if(text_${name}.shebang MATCHES "^#")
        add_text(${name}.shebang)
        set(new ${name}.shebang prelude)
        set(old prelude.old)
    endif()
    string(APPEND scripts "__attribute__((unused)) static const struct script script_${name} = {
    .name = \"${name}\",\n    .keys = ${keys_${name}},\n    .forms = {\n")
    set(parts "${parts_${name}}")
    set(order "${parts}")
    set(usual "")
    if(DEFINED source_${name}.usual)
        set(usual ${name}.usual)
        list(REMOVE_ITEM order ${early_${name}})
        list(PREPEND order ${early_${name}} ${usual})
    endif()
    add_form(${name} ${new} ${order} ${name})
    add_form(${name}.old ${old} ${order} ${name})
    if(DEFINED group_${name})
        list(REMOVE_ITEM parts plain)
        add_form(${name}.group ${new} ${parts} ${group_${name}} ${usual} ${name})
        add_form(${name}.group.old ${old} ${parts} ${group_${name}} ${usual} ${name})
    endif()
    string(APPEND scripts "    },\n};\n")
endforeach()

if(NOT OUTPUT)
    return()
endif()
set(made "/* Made from src/store/valkey/scripts by cmake/embed.cmake: edit those. */")
file(WRITE "${OUTPUT}" "${made}
#ifndef VLOCK_SCRIPTS_H
#define VLOCK_SCRIPTS_H

enum { SCRIPT_MOST_BYTES = ${most_bytes} };

/* The number of a form is the sum of these. OLD: for servers that do not know '#!lua'. */
enum { SCRIPT_OLD = 1, SCRIPT_GROUP_VARIANT = 2 };

struct script_form {
    char sha1[41]; /* empty: the script has no such form */
    unsigned char texts[${most_texts}]; /* of script_texts, up to a 0 */
};

struct script {
    char name[16];
    unsigned keys; /* how many it declares */
    struct script_form forms[4];
};

${texts}
static const char *const script_texts[] = {
    \"\",
${table}};

${scripts}
#endif
")
# Much of the source includes this one, so it is touched only if it differs.
file(CONFIGURE OUTPUT "${CONSTANTS}" @ONLY CONTENT "${made}
#ifndef VLOCK_SCRIPT_CONSTANTS_H
#define VLOCK_SCRIPT_CONSTANTS_H

${constants}
#endif
")
