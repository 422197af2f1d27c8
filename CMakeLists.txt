cmake_minimum_required(VERSION 3.22)
project(vlock VERSION 4.3.0 LANGUAGES C
    DESCRIPTION "Locks for scripts: on Valkey, on Redis, or on this machine")
if(NOT CMAKE_SYSTEM_NAME STREQUAL Linux)
    message(FATAL_ERROR "vlock runs only on Linux, whose kernel it needs to supervise a command.")
endif()

option(VLOCK_WERROR "Warnings are errors (for developers, not for packagers)" OFF)
option(VLOCK_TESTS "Build the unit tests, and tell CTest of all tests" OFF)
set(VLOCK_SANITIZE "" CACHE STRING "Sanitizers, as -fsanitize= takes them")
set(VLOCK_INSTALL_NAME vlock CACHE STRING
    "Name of the program, also in its help and advice, where another program is called vlock")
option(VLOCK_SHARED_HIREDIS "Link the system's shared hiredis, and never a copy of it" OFF)
set(VLOCK_HIREDIS_SOURCE "${CMAKE_SOURCE_DIR}/build/hiredis" CACHE PATH
    "Source tree of hiredis >= 1.1, used instead of the system's if it is there")

if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_CONFIGURATION_TYPES)
    set(CMAKE_BUILD_TYPE Release CACHE STRING "Release, Debug, ..." FORCE)
endif()

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)

# On 32 bits: a fence is an offset into a file, and the clock passes 2038. hiredis must agree.
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
    add_compile_definitions(_FILE_OFFSET_BITS=64 _TIME_BITS=64)
endif()

set(given_docdir "${CMAKE_INSTALL_DOCDIR}") # before GNUInstallDirs names it after the project
include(GNUInstallDirs)
if(NOT given_docdir)
    set(CMAKE_INSTALL_DOCDIR "${CMAKE_INSTALL_DATAROOTDIR}/doc/valkey-lock") # the packages' name
endif()
include(cmake/hardening.cmake)

# The same source gives the same programs, whatever folder it is built in. Debuggers want the paths.
if(NOT CMAKE_BUILD_TYPE STREQUAL Debug)
    add_compile_options("-ffile-prefix-map=${CMAKE_BINARY_DIR}/=build/"
        "-ffile-prefix-map=${CMAKE_SOURCE_DIR}/=")
endif()

include(cmake/hiredis.cmake)
include(cmake/rename.cmake)
include(cmake/version.cmake)

set(THREADS_PREFER_PTHREAD_FLAG ON)
find_package(Threads REQUIRED)

# vlock takes OpenSSL's headers here, and loads libssl.so only when an address asks for TLS. Linking it
# would add half to the time of every run, on plain and local locks, too.
find_package(OpenSSL 1.1.1)
if(NOT OPENSSL_INCLUDE_DIR)
    message(FATAL_ERROR "The headers of OpenSSL are missing: install libssl-dev.")
endif()

# What every target of ours is compiled with. hiredis is not ours: it counts on the POSIX
# strerror_r, which _GNU_SOURCE replaces.
add_library(vlock_flags INTERFACE)
target_compile_definitions(vlock_flags INTERFACE _GNU_SOURCE VLOCK_VERSION="${PROJECT_VERSION}")
target_compile_options(vlock_flags INTERFACE
    -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes
    -Wswitch-enum -Wvla -Wformat=2 -Wundef -Wcast-qual -Wwrite-strings
    $<$<BOOL:${VLOCK_WERROR}>:-Werror>)
target_include_directories(vlock_flags SYSTEM INTERFACE ${OPENSSL_INCLUDE_DIR})

# The scripts that run on the server, and the constants that the source shares with them, as C
# headers; and each script as it is sent, for the linter and the tests.
if(NOT VLOCK_TEST_LUA) # tests/coverage.sh names an instrumented copy
    set(VLOCK_TEST_LUA "${CMAKE_SOURCE_DIR}/src/store/valkey/scripts")
endif()
file(GLOB scripts CONFIGURE_DEPENDS "${VLOCK_TEST_LUA}/*.lua")
set(generated "${CMAKE_BINARY_DIR}/generated")
# Written on every configure, but touched only when it differs: a script that was added or
# removed must rebuild the header, and no file's time tells that of a removed one.
file(CONFIGURE OUTPUT "${generated}/scripts.list" CONTENT "${scripts}\n" @ONLY)
set(script_headers "${generated}/scripts.h" "${generated}/script_constants.h")
add_custom_command(OUTPUT "${generated}/scripts.h" BYPRODUCTS "${generated}/script_constants.h"
    COMMAND "${CMAKE_COMMAND}" "-DDIRECTORY=${VLOCK_TEST_LUA}"
            "-DOUTPUT=${generated}/scripts.h" "-DCONSTANTS=${generated}/script_constants.h"
            "-DFORMS=${CMAKE_BINARY_DIR}/scripts" -P "${CMAKE_SOURCE_DIR}/cmake/embed.cmake"
    DEPENDS ${scripts} "${generated}/scripts.list" cmake/embed.cmake
    COMMENT "Embedding src/store/valkey/scripts/*.lua" VERBATIM)
add_custom_target(script_headers DEPENDS "${generated}/scripts.h") # all that clang-tidy needs

# Everything but main(), so that unit tests can link to it.
file(GLOB_RECURSE core CONFIGURE_DEPENDS RELATIVE "${CMAKE_SOURCE_DIR}" "${CMAKE_SOURCE_DIR}/src/*.c")
list(REMOVE_ITEM core src/main.c)
list(TRANSFORM core PREPEND "${sources_root}/")
add_library(vlock_core STATIC ${core} ${script_headers})
add_dependencies(vlock_core script_headers)
set_target_properties(vlock_core PROPERTIES LINKER_LANGUAGE C)
target_include_directories(vlock_core PUBLIC "${sources_root}/src" "${generated}")
target_link_libraries(vlock_core
    PUBLIC vlock_flags PRIVATE vlock_hiredis Threads::Threads ${CMAKE_DL_LIBS})

add_executable(vlock "${sources_root}/src/main.c")
target_link_libraries(vlock PRIVATE vlock_core)
set_target_properties(vlock PROPERTIES OUTPUT_NAME "${VLOCK_INSTALL_NAME}")
configure_file(cmake/install_name.h.in "${generated}/install_name.h")

include(cmake/static.cmake)

enable_testing()
add_test(NAME smoke COMMAND sh "${CMAKE_SOURCE_DIR}/tests/smoke.sh" "$<TARGET_FILE:vlock>")
set_tests_properties(smoke PROPERTIES LABELS smoke)
if(VLOCK_TESTS)
    add_subdirectory(tests)
endif()

add_custom_target(bench
    COMMAND bash "${CMAKE_SOURCE_DIR}/tests/bench/measure.sh" "$<TARGET_FILE:vlock>"
    DEPENDS vlock USES_TERMINAL VERBATIM)

include(cmake/install.cmake)
include(cmake/package.cmake)
