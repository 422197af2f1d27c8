# Sets `sources_root`, the folder that has the `src` to compile.
#
# Where the program is installed under another name, `vlock` is the console locker, and advice such as
# "see 'vlock status'" must name this program instead. So the build compiles a copy of the source in
# which the command lines have VLOCK_INSTALL_NAME. Doing that at run time would also change the users'
# text in a message: lock names, notes and commands.
#
# A command line is `vlock` before a command, an option, COMMAND or %s, or after `man` or `ps -C`.
# Everything else stays: the prefix "vlock:", paths, keys, `vlock --version`'s output, and sentences
# about the product.
set(sources_root "${CMAKE_SOURCE_DIR}")
if(VLOCK_INSTALL_NAME STREQUAL vlock)
    return()
endif()
if(NOT VLOCK_INSTALL_NAME MATCHES "^[A-Za-z][A-Za-z0-9._-]*$")
    message(FATAL_ERROR "VLOCK_INSTALL_NAME must be a letter, followed by letters, digits and . _ -")
endif()
set(sources_root "${CMAKE_BINARY_DIR}/renamed")

# The macros whose text goes into a store, where programs of every name compare it.
set(stored_texts NOTE_OF_WAITING_PAUSE)

function(rename_sources)
    file(READ "${CMAKE_SOURCE_DIR}/src/conf/options/options.h" commands)
    string(REGEX MATCH "#define COMMANDS\\(X\\)([^\n]*\\\\\n)*[^\n]*" commands "${commands}")
    string(REGEX MATCHALL "X\\([A-Z]+\\)" commands "${commands}")
    list(TRANSFORM commands REPLACE "X\\((.*)\\)" "\\1")
    list(TRANSFORM commands TOLOWER)
    list(JOIN commands "|" commands)
    list(JOIN stored_texts "|" stored)

    # A string literal may end on either side of a space, and continue on the next line.
    set(space "( | \"[ \\\n]+\"|\"[ \\\n]+\" )")
    set(before "([^-/._$A-Za-z0-9]|\\\\n)")
    set(arguments "((${commands})[^a-z]|--?[A-Za-z]|COMMAND|%s)")
    set(name "${VLOCK_INSTALL_NAME}")

    file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE "${CMAKE_SOURCE_DIR}"
        "${CMAKE_SOURCE_DIR}/src/*.[ch]")
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${files})
    foreach(file IN LISTS files)
        file(READ "${CMAKE_SOURCE_DIR}/${file}" text)
        # Two literals in a row are the same text, but match none of the patterns below.
        string(REGEX REPLACE "(#define (${stored}) +\"v)lock" "\\1\" \"lock" text "${text}")
        string(REGEX REPLACE "${before}vlock(${space}${arguments})" "\\1${name}\\2" text "${text}")
        string(REGEX REPLACE "([^a-z](man|ps -C)${space})vlock([^-.a-z]|\\.[^a-z])" "\\1${name}\\4"
            text "${text}")
        # Compilers and debuggers show the original. A file that is up to date keeps its time.
        file(WRITE "${sources_root}/${file}.new" "#line 1 \"${CMAKE_SOURCE_DIR}/${file}\"\n${text}")
        file(COPY_FILE "${sources_root}/${file}.new" "${sources_root}/${file}" ONLY_IF_DIFFERENT)
        file(REMOVE "${sources_root}/${file}.new")
    endforeach()
endfunction()
rename_sources()
