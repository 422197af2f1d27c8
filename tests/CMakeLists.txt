# What run.sh runs on this build: a test of CTest for each unit test, and for each suite on each of its
# stores. Their names are BUILD/unit_base_text_test, BUILD/contract.bats and BUILD/contract@valkey.bats.
# There are three runs: `quick`, the `rest` of what CI runs, and `all`.
#
# Stores. A suite runs on its base store, and on those that one line at its head names:
#     # also on: valkey redis cluster!
# Without --all it runs on the base store, `valkey`, and each store with a `!`. The suite learns its store
# from VLOCK_TEST_STORE, through store_of_this_file (lib/stores.bash). By hand:
#     VLOCK_TEST_STORE=valkey bats tests/lock/contract.bats
#
# Tags. A line `# bats test_tags=asan,long` stands above a test, or `# bats file_tags=...` above all
# tests that follow. A test without a tag runs on release with --rest, and on both builds with --all.
#   quick  in the quick run, and so not in the rest
#   slow   in the rest, although its file has `quick`
#   all    only with --all, or when its file is named
#   asan   with --rest under the sanitizers as well, on the base store
#   once   does not depend on the build, and runs on the first one only
#   long   takes long, so its suite begins first
#   same   the same on every store, so without --all it runs on the base store only. With the tag `server`
#          beside it, it runs on the further stores only, as it cannot happen on this machine's own
# How often a race is tried: rounds() in lib/helpers.bash and in unit/check.h.
add_subdirectory(unit)

set(VLOCK_TEST_BUILDS "" CACHE STRING "The builds that are tested together, in order; empty: this one")
set(VLOCK_TEST_RUN quick CACHE STRING "Which tests CTest runs: quick, rest or all")
set(run "${VLOCK_TEST_RUN}")
get_filename_component(build "${CMAKE_BINARY_DIR}" NAME)
string(REPLACE " " ";" builds "${VLOCK_TEST_BUILDS}")
if(NOT build IN_LIST builds)
    set(builds "${build}")
endif()
list(GET builds 0 first)

# job(NAME FILE COST [STORE FILTERS]): CTest begins with the highest COST.
function(job name file cost)
    add_test(NAME "${build}/${name}" WORKING_DIRECTORY "${CMAKE_SOURCE_DIR}"
        COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/lib/one.sh" "${CMAKE_BINARY_DIR}" "${name}" "${file}" ${ARGN})
    set_tests_properties("${build}/${name}" PROPERTIES COST ${cost})
endfunction()

if(NOT (run STREQUAL rest AND build STREQUAL first)) # there, the quick run has them
    get_directory_property(units DIRECTORY unit BUILDSYSTEM_TARGETS)
    list(FILTER units INCLUDE REGEX "^unit_")
    foreach(unit IN LISTS units)
        job(${unit} "${CMAKE_CURRENT_BINARY_DIR}/unit/${unit}" 1)
    endforeach()
endif()

# The arguments of bats --filter-tags. A test runs if it has all that one of them asks for. A suite
# that lacks the tag `wanted` is not started at all.
set(wanted "")
if(run STREQUAL all)
    set(filters "!once once")
elseif(run STREQUAL quick)
    set(filters "!all,quick,!slow")
    set(wanted quick)
elseif(build STREQUAL asan)
    set(filters "!all,asan")
    set(wanted asan)
else()
    set(filters "!all,!quick !all,slow")
endif()
if(NOT build STREQUAL first)
    string(REGEX REPLACE "[^ ]+" "\\0,!once" filters "${filters}")
endif()
set(base_filters "${filters}")
set(further_filters "${filters}")
if(NOT run STREQUAL all)
    string(REGEX REPLACE "[^ ]+" "\\0,!same \\0,!server" base_filters "${filters}")
    string(REGEX REPLACE "[^ ]+" "\\0,!same \\0,server" further_filters "${filters}")
endif()

# What the sanitizers would see in these, they see on another store or in another suite.
set(not_for_asan "^(counters@valkey(-tls)?|session@valkey-tls|surroundings@.*|terminal@.*)$")
string(APPEND not_for_asan "|@.*(newest-|dragonfly|serverless|enterprise|cluster-|sentinel-)")

file(GLOB suites CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*/*.bats")
foreach(file IN LISTS suites)
    get_filename_component(suite "${file}" NAME_WLE)
    file(STRINGS "${file}" tags REGEX "^# bats [a-z]+_tags=")
    if(wanted AND NOT tags MATCHES "[=,]${wanted}")
        continue()
    endif()
    file(SIZE "${file}" cost)
    if(tags MATCHES "[=,]long")
        math(EXPR cost "${cost} + 100000")
    endif()
    job(${suite}.bats "${file}" ${cost} base "${base_filters}")
    if(suite STREQUAL soak) # beside other suites it is blind
        set_tests_properties("${build}/soak.bats" PROPERTIES RUN_SERIAL ON COST 0)
    endif()

    file(STRINGS "${file}" line REGEX "^# also on:")
    string(REPLACE "# also on:" "" line "${line}")
    string(REGEX MATCHALL "[^ ;]+" words "${line}")
    foreach(word IN LISTS words)
        string(REPLACE "!" "" store "${word}")
        if(NOT run STREQUAL all AND (build STREQUAL asan OR NOT word MATCHES "^valkey$|!$"))
            continue()
        endif()
        # Redis is the second kind of server, for which one build is enough.
        if((store MATCHES "^(old-)?redis$" AND NOT build STREQUAL first) OR
           (build STREQUAL asan AND "${suite}@${store}" MATCHES "${not_for_asan}"))
            continue()
        endif()
        job(${suite}@${store}.bats "${file}" ${cost} ${store} "${further_filters}")
    endforeach()
endforeach()
