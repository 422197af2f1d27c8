# Two programs instead of one where musl is there: see src/cli/exec_full.h. `vlock` is static with
# musl, `vlock-full` is what `vlock` would be without this file. Measured on a 2-core virtual
# machine, whole `vlock run x -- true`, against flock(1) = 1.00 in the same run: over TCP 0.70
# instead of 1.07, local store 0.53 instead of 0.95 (glibc's start executes dozens of CPUID
# instructions, each of which a virtual machine traps); peak memory 0.7 instead of 1.9 MiB.
# A static glibc was 0.98 over TCP, and cannot load OpenSSL or name services safely either.
#
# vlock_find_musl(OUT MISSING): OUT is the directory of musl's start files and gcc specs, or empty;
# then MISSING says what to do about that.
function(vlock_find_musl out missing)
    set(${out} "" PARENT_SCOPE)
    if(NOT VLOCK_MUSL)
        set(${missing} "configure with -DVLOCK_MUSL=ON" PARENT_SCOPE)
        return()
    elseif(NOT CMAKE_C_COMPILER_ID STREQUAL GNU)
        set(${missing} "compile with gcc" PARENT_SCOPE)
        return()
    elseif(VLOCK_SANITIZE)
        set(${missing} "leave the sanitizers out" PARENT_SCOPE)
        return()
    endif()
    find_file(VLOCK_MUSL_SPECS musl-gcc.specs PATHS
        "/usr/lib/${CMAKE_SYSTEM_PROCESSOR}-linux-musl" /usr/lib/musl/lib /usr/local/musl/lib
        NO_DEFAULT_PATH)
    mark_as_advanced(VLOCK_MUSL_SPECS)
    set(needed "")
    if(NOT VLOCK_MUSL_SPECS)
        list(APPEND needed "install musl (Debian: musl-dev)")
    endif()
    if(NOT EXISTS "${VLOCK_HIREDIS_SOURCE}/hiredis.c")
        list(APPEND needed "run sh packaging/get-source.sh")
    endif()
    if(needed)
        list(JOIN needed " and " needed)
        set(${missing} "${needed}" PARENT_SCOPE)
        return()
    endif()
    get_filename_component(directory "${VLOCK_MUSL_SPECS}" DIRECTORY)
    if(EXISTS "${directory}/rcrt1.o")
        message(STATUS "musl: ${directory}")
        set(${out} "${directory}" PARENT_SCOPE)
    else()
        set(${missing} "install a musl that has rcrt1.o" PARENT_SCOPE)
    endif()
endfunction()

# Makes the executable `target` of the sources given, static and position-independent.
function(vlock_add_musl_executable target directory)
    # musl's headers stand alone; of the system's only OpenSSL's are wanted, from both places
    # where a distribution puts them.
    set(include "${CMAKE_BINARY_DIR}/musl/include")
    set(tree "${VLOCK_HIREDIS_SOURCE}")
    file(MAKE_DIRECTORY "${include}")
    foreach(place "${OPENSSL_INCLUDE_DIR}" "/usr/include/${CMAKE_LIBRARY_ARCHITECTURE}")
        if(IS_DIRECTORY "${place}/openssl")
            file(COPY "${place}/openssl" DESTINATION "${include}")
        endif()
    endforeach()
    file(CREATE_LINK "${tree}" "${include}/hiredis" SYMBOLIC)
    vlock_hiredis_files(sources "${tree}")
    add_library(vlock_musl_hiredis STATIC ${sources})
    target_compile_options(vlock_musl_hiredis PRIVATE -w -specs=${VLOCK_MUSL_SPECS})
    set_target_properties(vlock_musl_hiredis PROPERTIES C_EXTENSIONS ON)

    add_executable(${target} ${ARGN})
    # Functions that only report errors have large buffers. Where gcc inlines such a function, every call
    # of its caller touches them. -fconserve-stack keeps it from that: it saved a run 7 page faults.
    target_compile_options(${target} PRIVATE -specs=${VLOCK_MUSL_SPECS} -fconserve-stack)
    target_include_directories(${target} SYSTEM PRIVATE "${include}")
    # musl's specs know no static PIE, so its start file is named here.
    target_link_options(${target} PRIVATE -specs=${VLOCK_MUSL_SPECS} -static -nostartfiles
        -Wl,-pie,--no-dynamic-linker,-z,text "${directory}/rcrt1.o" "${directory}/crti.o")
    # The start file of musl before 1.2.4 ignores packed relocations, which some distributions ask for.
    check_linker_flag(C -Wl,--fatal-warnings,-z,nopack-relative-relocs VLOCK_HAS_NOPACK)
    if(VLOCK_HAS_NOPACK)
        target_link_options(${target} PRIVATE -Wl,-z,nopack-relative-relocs)
    endif()
    vlock_gather_hot(${target} vlock_musl_hiredis)
    # See src/base/first_heap.c.
    target_compile_definitions(${target} PRIVATE VLOCK_FIRST_HEAP)
    target_link_options(${target} PRIVATE -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=free)
    vlock_add_inih(vlock_musl_inih -specs=${VLOCK_MUSL_SPECS})
    target_link_libraries(${target} PRIVATE vlock_musl_hiredis vlock_musl_inih "${directory}/crtn.o")
endfunction()
