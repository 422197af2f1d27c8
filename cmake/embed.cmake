# cmake -DDIRECTORY=.../src/store/valkey/scripts -DFORMS=scripts [-DOUTPUT=scripts.h
#       -DCONSTANTS=script_constants.h] -P embed.cmake
# Each file of DIRECTORY becomes a text in one header, once. Each script NAME.lua also becomes
# `script_NAME`: how many keys it declares and, for each of its forms, which texts are to be joined,
# and the SHA1 that EVALSHA knows the result by. prelude.lua says what the forms are. The texts are
# written as characters, because C promises no string literal beyond 4095 bytes.
# The folder FORMS gets each form as it is sent: NAME.lua, NAME.old.lua, NAME.twin.lua and
# NAME.twin.old.lua.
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

# The lines `local A, B = 1, 2` of all files: sets `numbers`, value_A and value_B. Those of the
# prelude become enums in `constants`.
set(numbers_line "\n *local ([A-Z][A-Z_, ]+) = ([0-9][0-9, ]*)")
macro(read_numbers name)
    string(REGEX MATCHALL "${numbers_line}" lines "${source_${name}}")
    foreach(line IN LISTS lines)
        string(REGEX MATCH "${numbers_line}" found "${line}")
        string(REGEX MATCHALL "[0-9]+" values "${CMAKE_MATCH_2}")
        string(REGEX MATCHALL "[A-Z_]+" words "${line}")
        set(list "")
        foreach(word value IN ZIP_LISTS words values)
            if(DEFINED value_${word})
                message(FATAL_ERROR "${DIRECTORY}/${name}.lua: ${word} is the name of another number")
            endif()
            set(value_${word} ${value})
            list(APPEND numbers ${word})
            string(APPEND list " ${word} = ${value},")
        endforeach()
        if(list MATCHES "^ NO ")
            string(APPEND constants "enum verdict {${list} VERDICTS };\n")
        elseif("${name}" STREQUAL prelude AND NOT list MATCHES "^ KEPT ") # too large for an enum
            string(APPEND constants "enum {${list} };\n")
        endif()
    endforeach()
endmacro()

# Fails if shorten() would change a string of NAME.lua, or could not tell where one ends.
function(check_strings name)
    list(JOIN numbers "|" any_number)
    set(rest "${source_${name}}")
    # Each round takes the next comment, quoted string or opening of a long string.
    while(rest MATCHES "(--[^\n]*|'([^'\\]|\\\\.)*'|\"([^\"\\]|\\\\.)*\"|\\[=*\\[)(.*)")
        set(found "${CMAKE_MATCH_1}")
        set(rest "${CMAKE_MATCH_4}")
        if(found MATCHES "^(--)?\\[=*\\[")
            message(FATAL_ERROR "${DIRECTORY}/${name}.lua: the build cannot shorten long brackets: use quotes")
        elseif(NOT found MATCHES "^--" AND found MATCHES "--|\n|[^A-Za-z_](${any_number})[^A-Za-z_]")
            message(FATAL_ERROR "${DIRECTORY}/${name}.lua: the build would change the string ${found}, which has "
                "two hyphens, a line break or the name of a number: split it there, as in 'N' .. 'O'")
        endif()
    endwhile()
endfunction()

# Leaves out comments, indentation and empty lines, which are half of a script, and puts in the
# numbers.
function(shorten variable text)
    string(REGEX REPLACE "--[^\n]*" "" text "${text}")
    string(REGEX REPLACE "${numbers_line}" "\n" text "${text}")
    string(REGEX REPLACE "[ \n]*\n[ \n]*" "\n" text "${text}")
    string(REGEX REPLACE "^\n" "" text "${text}")
    foreach(word IN LISTS numbers)
        string(REGEX REPLACE "([^A-Za-z_])${word}([^A-Za-z_])" "\\1${value_${word}}\\2" text "${text}")
    endforeach()
    set(${variable} "${text}" PARENT_SCOPE)
endfunction()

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
    foreach(name IN LISTS ARGN)
        if(NOT DEFINED number_${name})
            message(FATAL_ERROR "${DIRECTORY}/${name}.lua: a script needs it, but it is not there")
        endif()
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

set(names "")
set(numbers "")
set(constants "")
foreach(file IN LISTS files)
    get_filename_component(name "${file}" NAME_WLE)
    if(NOT name MATCHES "^[A-Za-z0-9_]+$")
        message(FATAL_ERROR "${file}: its name cannot stand in a C identifier")
    endif()
    file(READ "${file}" source_${name})
    read_numbers(${name})
    list(APPEND names ${name})
endforeach()
string(REPLACE "\n-- OLD: " "\n" source_old_prelude "${source_prelude}")
foreach(name IN LISTS names ITEMS old_prelude)
    check_strings(${name})
    # The usual case of a script is a text of its own.
    if(source_${name} MATCHES "^(.*\n)-- The build joins all other parts here: ([a-z ]+) come first.(.*)$")
        string(REPLACE " " ";" first_${name} "${CMAKE_MATCH_2}")
        set(rest "${CMAKE_MATCH_3}")
        shorten(text_usual_${name} "${CMAKE_MATCH_1}")
        add_text(usual_${name})
        shorten(text_${name} "${rest}")
        add_text(${name})
        continue()
    endif()
    shorten(text_${name} "${source_${name}}")
    add_text(${name})
endforeach()

set(scripts "")
foreach(name IN LISTS names)
    set(head "^-- (#!lua[^\n]*\n|no #!lua\n)-- keys ([0-9]+)(, with )?([a-z ]*)\n(-- twin with ([a-z ]+)\n)?")
    if(NOT source_${name} MATCHES "${head}")
        continue() # a part
    endif()
    set(text_line_${name} "${CMAKE_MATCH_1}")
    set(keys "${CMAKE_MATCH_2}")
    string(REPLACE " " ";" parts "${CMAKE_MATCH_4}")
    string(REPLACE " " ";" twin "${CMAKE_MATCH_6}")
    set(new prelude)
    set(old prelude)
    if(text_line_${name} MATCHES "^#")
        add_text(line_${name})
        set(new line_${name} prelude)
        set(old old_prelude)
    endif()
    string(APPEND scripts "__attribute__((unused)) static const struct script script_${name} = {
    .name = \"${name}\",\n    .keys = ${keys},\n    .forms = {\n")
    set(order ${parts})
    set(usual "")
    if(first_${name})
        set(usual usual_${name})
        list(REMOVE_ITEM order ${first_${name}})
        list(PREPEND order ${first_${name}} ${usual})
    endif()
    add_form(${name} ${new} ${order} ${name})
    add_form(${name}.old ${old} ${order} ${name})
    if(twin)
        list(REMOVE_ITEM parts plain)
        add_form(${name}.twin ${new} ${parts} ${twin} ${usual} ${name})
        add_form(${name}.twin.old ${old} ${parts} ${twin} ${usual} ${name})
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
enum { SCRIPT_OLD = 1, SCRIPT_TWIN = 2 };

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
