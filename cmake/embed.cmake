# cmake -DDIRECTORY=.../src/store/valkey/scripts -DOUTPUT=scripts.h -DCONSTANTS=script_constants.h
#       -P embed.cmake
# Each file of DIRECTORY becomes a text in one header, once. Each script NAME.lua also becomes
# `script_NAME`: how many keys it declares and, for each of its forms, which texts are to be joined,
# and the SHA1 that EVALSHA knows the result by. prelude.lua says what the forms are. The texts are
# written as characters, because C promises no string literal beyond 4095 bytes.
file(GLOB files "${DIRECTORY}/*.lua")
list(SORT files)
set(texts "")
set(table "")
set(count 0)
set(most_bytes 0)

# Leaves out comments and indentation, which are half of a script. Each line keeps its number. No
# string in a script may have two hyphens in a row.
function(shorten variable text)
    string(REGEX REPLACE "--[^\n]*" "" text "${text}")
    string(REGEX REPLACE " *\n *" "\n" text "${text}")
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

# Appends to `scripts` the form that is joined from the texts with these names.
function(add_form)
    set(whole "")
    set(numbers "")
    foreach(name IN LISTS ARGN)
        if(NOT DEFINED number_${name})
            message(FATAL_ERROR "${DIRECTORY}/${name}.lua: a script needs it, but it is not there")
        endif()
        string(APPEND whole "${text_${name}}")
        string(APPEND numbers "${number_${name}}, ")
    endforeach()
    string(SHA1 sha1 "${whole}")
    string(LENGTH "${whole}" bytes)
    if(bytes GREATER most_bytes)
        set(most_bytes ${bytes} PARENT_SCOPE)
    endif()
    set(scripts "${scripts}        {\"${sha1}\", {${numbers}0}},\n" PARENT_SCOPE)
endfunction()

set(names "")
foreach(file IN LISTS files)
    get_filename_component(name "${file}" NAME_WLE)
    if(NOT name MATCHES "^[A-Za-z0-9_]+$")
        message(FATAL_ERROR "${file}: its name cannot stand in a C identifier")
    endif()
    file(READ "${file}" source_${name})
    shorten(text_${name} "${source_${name}}")
    add_text(${name})
    list(APPEND names ${name})
endforeach()
string(REPLACE "\n-- OLD: " "\n" old "${source_prelude}")
shorten(text_old_prelude "${old}")
add_text(old_prelude)

set(scripts "")
foreach(name IN LISTS names)
    set(head "^-- (#!lua[^\n]*\n|no #!lua\n)-- keys ([0-9]+)(, with )?([a-z ]*)\n")
    if(NOT source_${name} MATCHES "${head}")
        continue() # a part
    endif()
    set(text_line_${name} "${CMAKE_MATCH_1}")
    set(keys "${CMAKE_MATCH_2}")
    string(REPLACE " " ";" parts "${CMAKE_MATCH_4}")
    set(twin state queue result shares)
    set(new prelude)
    set(old prelude)
    if(text_line_${name} MATCHES "^#")
        add_text(line_${name})
        list(APPEND twin group)
        set(new line_${name} prelude)
        set(old old_prelude)
    endif()
    string(APPEND scripts "__attribute__((unused)) static const struct script script_${name} = {
    .name = \"${name}\",\n    .keys = ${keys},\n    .forms = {\n")
    add_form(${new} ${parts} ${name})
    add_form(${old} ${parts} ${name})
    add_form(${new} ${twin} ${name})
    add_form(${old} ${twin} ${name})
    string(APPEND scripts "    },\n};\n")
endforeach()

file(WRITE "${OUTPUT}" "/* Made from src/store/valkey/scripts by cmake/embed.cmake: edit those. */
#ifndef VLOCK_SCRIPTS_H
#define VLOCK_SCRIPTS_H

enum { SCRIPT_MOST_BYTES = ${most_bytes} };

/* The number of a form is the sum of these. OLD: for servers that do not know '#!lua'. */
enum { SCRIPT_OLD = 1, SCRIPT_TWIN = 2 };

struct script_form {
    char sha1[41];
    unsigned char texts[9]; /* of script_texts, up to a 0 */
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

# The names and times that all scripts share, for the source: `local A_MS, B_MS = 1, 2`.
set(constants "/* Made from src/store/valkey/scripts by cmake/embed.cmake: edit those. */
#ifndef VLOCK_SCRIPT_CONSTANTS_H
#define VLOCK_SCRIPT_CONSTANTS_H

")
foreach(part prelude queue)
    file(STRINGS "${DIRECTORY}/${part}.lua" lines
        REGEX "^local ([A-Z_]+_MS|NO|AT_[A-Z]+|BIT_[A-Z]+)(,[^=]*)? = ")
    foreach(line IN LISTS lines)
        string(REGEX MATCH "^local ([A-Z_, ]+) = ([0-9, ]*[0-9])" found "${line}")
        string(REPLACE ", " ";" names "${CMAKE_MATCH_1}")
        string(REPLACE ", " ";" values "${CMAKE_MATCH_2}")
        set(list "")
        foreach(name value IN ZIP_LISTS names values)
            string(APPEND list " ${name} = ${value},")
        endforeach()
        if(list MATCHES "^ NO ")
            string(APPEND constants "enum verdict {${list} VERDICTS };\n")
        else()
            string(APPEND constants "enum {${list} };\n")
        endif()
    endforeach()
endforeach()
file(WRITE "${CONSTANTS}" "${constants}\n#endif\n")
