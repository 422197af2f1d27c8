# What run.sh runs on this build: a test of CTest for each unit test, and for each suite on each of its
# stores. Their names are BUILD/unit_base_text_test, BUILD/contract.bats and BUILD/contract@valkey.bats.
# There are four runs: `quick`, the `rest` of what CI runs, `all`, and `search`. A unit test has the label
# `unit`. A suite has the label `suite` and that of its folder: `ctest -L '^server$'`.
#
# Stores. A suite runs on its base store, and on those that lines at its head name:
#     # also on: valkey redis cluster!
# CI uses the base store, `valkey`, and each store with a `!`; the quick run uses only the base store, unless
# a test has the tag `both`. The suite learns its store from VLOCK_TEST_STORE, through store_of_this_file
# (lib/stores.bash). By hand:
#     VLOCK_TEST_STORE=valkey bats tests/lock/contract.bats
#
# Tags. A line `# bats test_tags=asan,long` stands above a test, or `# bats file_tags=...` above all
# tests that follow. A test without a tag runs on release with --rest, and on both builds with --all.
#   quick   in the quick run on the base store, and in the rest on the further stores. It may need only
#           what `run.sh --packages` prints
#   both    with `quick`: in the quick run on `valkey`, too
#   slow    in the rest, although its file has `quick`
#   all     only with --all, or when its file is named
#   search  only with --search
#   asan    with --rest under the sanitizers as well, on the base store
#   once    does not depend on the build, and runs on the first one only
#   long    takes long, so its suite begins first
#   cpu     computes most of the time with --all or --search, so its suite gets a processor there
#   same    the same on every store, so it runs on the base store only. With the tag `server` beside it,
#           it runs on the further stores only, because its case cannot occur on the local store
# How often a race is tried: rounds() in lib/helpers.bash and in unit/check.h.
add_subdirectory(unit)

# run.sh names its run, and the builds that are tested together, in the environment. In the cache, they would
# also change the jobs of a later ctest.
set(run quick)
if(DEFINED ENV{VLOCK_CTEST_RUN})
    set(run "$ENV{VLOCK_CTEST_RUN}")
endif()
get_filename_component(build "${CMAKE_BINARY_DIR}" NAME)
string(REPLACE " " ";" builds "$ENV{VLOCK_CTEST_BUILDS}")
if(NOT build IN_LIST builds)
    set(builds "${build}")
endif()
list(GET builds 0 first)

set(SUITES_PER_PROCESSOR 7) # must match the default of VLOCK_TEST_JOBS in run.sh

# add_job(NAME FILE LABELS COST TAGS [STORE FILTERS]): registers one test with CTest, which starts the highest COST
# first. CPU-bound suites get the highest, because later the small suites would never leave a whole processor
# free.
function(add_job name file labels cost tags)
    set(processors 1)
    if("long" IN_LIST tags)
        math(EXPR cost "${cost} + 100000")
    endif()
    if("cpu" IN_LIST tags AND run MATCHES "all|search")
        math(EXPR cost "${cost} + 1000000")
        set(processors ${SUITES_PER_PROCESSOR})
    endif()
    add_test(NAME "${build}/${name}" WORKING_DIRECTORY "${CMAKE_SOURCE_DIR}"
        COMMAND sh "${CMAKE_CURRENT_SOURCE_DIR}/lib/one.sh" "${CMAKE_BINARY_DIR}" "${name}" "${file}" ${ARGN})
    set_tests_properties("${build}/${name}" PROPERTIES LABELS "${labels}" COST ${cost} PROCESSORS ${processors})
    if(name STREQUAL soak.bats) # the soak judges no calls while the machine is busy
        set_tests_properties("${build}/${name}" PROPERTIES RUN_SERIAL ON COST 0)
    endif()
endfunction()

set(cpu_bound_units "simulation_test$")
if(NOT run STREQUAL search AND NOT (run STREQUAL rest AND build STREQUAL first)) # the quick run has those
    get_directory_property(units DIRECTORY unit BUILDSYSTEM_TARGETS)
    list(FILTER units INCLUDE REGEX "^unit_")
    foreach(unit IN LISTS units)
        set(tags "")
        if(unit MATCHES "${cpu_bound_units}")
            set(tags cpu)
        endif()
        add_job(${unit} "${CMAKE_CURRENT_BINARY_DIR}/unit/${unit}" unit 1 "${tags}")
    endforeach()
endif()

# These jobs skip the sanitizer build, because another store or suite covers the same code there.
set(not_for_asan "^(counters@valkey(-tls)?|session@valkey-tls|surroundings@.*|terminal@.*)$")
string(APPEND not_for_asan "|@.*(newest-|dragonfly|serverless|enterprise|cluster-|sentinel-)")

# Sets `filters` to the arguments of bats --filter-tags for SUITE on STORE, which is `base` or a word of the
# line "also on". A test runs if it has all that one filter asks for. Without a filter, none runs.
function(choose_filters suite store)
    string(REPLACE "!" "" name "${suite}@${store}")
    set(is_ci_store OFF)
    if(store MATCHES "^(base|valkey)$|!$")
        set(is_ci_store ON)
    endif()
    set(is_for_search OFF)
    if(build STREQUAL asan AND name MATCHES "@(cluster|sentinel|quorum)$" AND NOT suite STREQUAL contract)
        set(is_for_search ON)
    endif()

    # Redis is the second kind of server, for which one build is enough.
    if((name MATCHES "@(old-)?redis$" AND NOT build STREQUAL first) OR
       (build STREQUAL asan AND NOT store STREQUAL base AND name MATCHES "${not_for_asan}"))
        set(filters "")
    elseif(run STREQUAL search AND is_for_search)
        set(filters search !search)
    elseif(run STREQUAL search)
        set(filters search)
    elseif(run STREQUAL all AND NOT is_for_search)
        set(filters !search)
    elseif(run STREQUAL all OR NOT is_ci_store OR (build STREQUAL asan AND NOT store STREQUAL base))
        set(filters "")
    elseif(run STREQUAL rest AND build STREQUAL asan)
        set(filters asan)
    elseif(store STREQUAL base)
        set(in_quick quick,!slow)
        set(in_rest !quick slow)
        set(filters ${in_${run}})
    elseif(name MATCHES "@valkey$")
        set(in_quick quick,both,!slow)
        set(in_rest !quick !both slow)
        set(filters ${in_${run}})
    elseif(run STREQUAL rest)
        set(filters quick !quick)
    else()
        set(filters "")
    endif()

    if(run MATCHES "quick|rest")
        list(TRANSFORM filters APPEND ",!all,!search")
    endif()
    if(NOT build STREQUAL first)
        list(TRANSFORM filters APPEND ",!once")
    endif()
    if(store STREQUAL base)
        list(TRANSFORM filters REPLACE "^.+$" "\\0,!same;\\0,!server")
    else()
        list(TRANSFORM filters REPLACE "^.+$" "\\0,!same;\\0,server")
    endif()
    set(filters "${filters}" PARENT_SCOPE)
endfunction()

# Sets `tag_sets` to the different sets of tags that the tests of FILE have, each as ",once,quick,".
function(read_tag_sets file)
    file(READ "${file}" text)
    string(REGEX MATCHALL "\n(# bats [a-z]+_tags=[a-z,]*|@test )" lines "${text}")
    set(file_tags "")
    set(test_tags "")
    set(sets "")
    foreach(line IN LISTS lines)
        if(line MATCHES "file_tags=(.*)")
            set(file_tags "${CMAKE_MATCH_1}")
        elseif(line MATCHES "test_tags=(.*)")
            set(test_tags "${CMAKE_MATCH_1}")
        else()
            list(APPEND sets ",${file_tags},${test_tags},")
            set(test_tags "")
        endif()
    endforeach()
    list(REMOVE_DUPLICATES sets)
    set(tag_sets "${sets}" PARENT_SCOPE)
endfunction()

# Sets `chosen` to those of `tag_sets` that one of `filters` accepts, as bats decides it.
function(choose_tag_sets)
    set(chosen "")
    foreach(filter IN LISTS filters)
        set(accepted "${tag_sets}")
        string(REPLACE "," ";" conditions "${filter}")
        foreach(condition IN LISTS conditions)
            if(condition MATCHES "^!(.*)")
                list(FILTER accepted EXCLUDE REGEX ",${CMAKE_MATCH_1},")
            else()
                list(FILTER accepted INCLUDE REGEX ",${condition},")
            endif()
        endforeach()
        list(APPEND chosen ${accepted})
    endforeach()
    set(chosen "${chosen}" PARENT_SCOPE)
endfunction()

file(GLOB suites CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*/*.bats")
foreach(file IN LISTS suites)
    get_filename_component(suite "${file}" NAME_WLE)
    string(REGEX REPLACE ".*/([^/]+)/[^/]+$" "\\1" folder "${file}")
    file(SIZE "${file}" cost)
    read_tag_sets("${file}")
    file(STRINGS "${file}" lines REGEX "^# also on:")
    string(REPLACE "# also on:" "" lines "${lines}")
    string(REGEX MATCHALL "[^ ;]+" words "${lines}")
    foreach(word IN ITEMS base ${words})
        choose_filters(${suite} ${word})
        choose_tag_sets()
        if(chosen)
            string(REPLACE "!" "" store "${word}")
            string(REGEX REPLACE "@base$" "" name "${suite}@${store}")
            string(REPLACE "," ";" tags "${chosen}")
            list(JOIN filters " " filters)
            add_job(${name}.bats "${file}" "suite;${folder}" ${cost} "${tags}" ${store} "${filters}")
        endif()
    endforeach()
endforeach()
