# Puts what a short run needs side by side in the static vlock.
#
# The kernel maps a program in pieces of 64 KiB as they are touched, and does so again in the child
# of a fork(). A run needs a quarter of the code, but in the order of the source that is spread
# over all pieces. Side by side, a run takes 4 to 5 % less time.
#
# hot.txt names the functions, roughly in the order of their first calls. It only decides where
# they lie: a name that is missing or out of date costs a little time. tests/calls.bats notices when
# many are out of date. hot.ld.in also names three of our files.
# `sh tests/bench/hot.sh build/release/vlock` regenerates hot.txt.
include(CheckLinkerFlag)

# vlock_gather_hot(TARGET LIBRARY...): orders the program TARGET and its own libraries.
function(vlock_gather_hot target)
    set(list "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/hot.txt")
    set(script "${CMAKE_BINARY_DIR}/hot.ld")
    file(STRINGS "${list}" names REGEX "^[^#]")
    set(code "")
    set(strings "")
    foreach(name IN LISTS names) # gcc calls a copy of a function NAME.constprop.0, or the like
        string(APPEND code "*(.text.${name} .text.${name}.*)\n")
        string(APPEND strings "*(.rodata.${name} .rodata.${name}.*)\n")
    endforeach()
    configure_file("${CMAKE_CURRENT_FUNCTION_LIST_DIR}/hot.ld.in" "${script}" @ONLY)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${list}")
    unset(VLOCK_HAS_HOT_SCRIPT CACHE) # the script or the flags may have changed
    check_linker_flag(C "-T${script}" VLOCK_HAS_HOT_SCRIPT) # not every linker can add to its script
    if(NOT VLOCK_HAS_HOT_SCRIPT)
        return()
    endif()
    foreach(part ${target} ${ARGN})
        target_compile_options(${part} PRIVATE -ffunction-sections -fdata-sections)
    endforeach()
    target_link_options(${target} PRIVATE "-T${script}")
    set_property(TARGET ${target} APPEND PROPERTY LINK_DEPENDS "${script}")
endfunction()
