# What `vlock version -v` tells of the source: the commit, and its date (source_date.cmake). Only one
# file is compiled again when the commit changes.
set(VLOCK_COMMIT "" CACHE STRING "The commit that is built, where there is no git to ask")
set(commit "${VLOCK_COMMIT}")
if(NOT commit)
    # In a source tarball this file has the commit (.gitattributes). It goes before git, because a
    # packager may keep the unpacked tarball in a repository with other commits.
    file(STRINGS "${CMAKE_SOURCE_DIR}/cmake/commit.txt" commit REGEX "^[0-9a-f]+$")
    string(SUBSTRING "${commit}" 0 12 commit)
endif()
if(NOT commit AND EXISTS "${CMAKE_SOURCE_DIR}/.git")
    execute_process(COMMAND git -c "safe.directory=*" log -1 --abbrev=12 --format=%h
        WORKING_DIRECTORY "${CMAKE_SOURCE_DIR}" OUTPUT_VARIABLE commit ERROR_QUIET
        OUTPUT_STRIP_TRAILING_WHITESPACE)
    if(EXISTS "${CMAKE_SOURCE_DIR}/.git/logs/HEAD")
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS
            "${CMAKE_SOURCE_DIR}/.git/logs/HEAD")
    endif()
endif()
if(NOT commit)
    set(commit "unknown commit")
endif()

include(cmake/source_date.cmake)
vlock_source_date()
string(TIMESTAMP date "%Y-%m-%d" UTC)
set_source_files_properties("${sources_root}/src/cli/cmd/cmd_version.c" PROPERTIES COMPILE_DEFINITIONS
    "VLOCK_COMMIT=\"${commit}, ${date}\"")
