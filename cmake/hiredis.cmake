# vlock_hiredis: hiredis 1.1 or newer (RESP3 pushes), compiled from VLOCK_HIREDIS_SOURCE if that is there,
# else the system's. Sources say #include <hiredis/hiredis.h> for both. With VLOCK_SHARED_HIREDIS it is
# the system's shared library, or an error.
set(tree "${VLOCK_HIREDIS_SOURCE}")
find_package(PkgConfig)
if(PKG_CONFIG_FOUND AND (VLOCK_SHARED_HIREDIS OR NOT EXISTS "${tree}/hiredis.h"))
    pkg_check_modules(HIREDIS hiredis>=1.1)
    set(folders PATHS ${HIREDIS_LIBRARY_DIRS} ${HIREDIS_LIBDIR} NO_DEFAULT_PATH)
else()
    set(HIREDIS_FOUND OFF) # the cache may have the result of an earlier configuration
endif()

set(library "")
if(VLOCK_SHARED_HIREDIS)
    if(HIREDIS_FOUND)
        find_library(VLOCK_HIREDIS_LIBRARY libhiredis.so ${folders})
        mark_as_advanced(VLOCK_HIREDIS_LIBRARY)
        set(library "${VLOCK_HIREDIS_LIBRARY}")
    endif()
    if(NOT library)
        message(FATAL_ERROR "VLOCK_SHARED_HIREDIS is on, but pkg-config knows no libhiredis.so of "
            "version 1.1 or newer.\nInstall one, or configure with -DVLOCK_SHARED_HIREDIS=OFF.")
    endif()
elseif(HIREDIS_FOUND)
    # Each shared library costs every start of vlock some 5 %: static when there is one.
    find_library(VLOCK_HIREDIS_ARCHIVE libhiredis.a ${folders})
    mark_as_advanced(VLOCK_HIREDIS_ARCHIVE)
    set(library "${VLOCK_HIREDIS_ARCHIVE}")
    if(NOT library)
        set(library "${HIREDIS_LINK_LIBRARIES}")
    endif()
endif()

if(HIREDIS_FOUND)
    add_library(vlock_hiredis INTERFACE)
    target_include_directories(vlock_hiredis SYSTEM INTERFACE
        ${HIREDIS_INCLUDE_DIRS} ${HIREDIS_INCLUDEDIR})
    target_compile_options(vlock_hiredis INTERFACE ${HIREDIS_CFLAGS_OTHER})
    target_link_libraries(vlock_hiredis INTERFACE ${library})
    message(STATUS "hiredis ${HIREDIS_VERSION}: ${library}")
    return()
endif()

if(NOT EXISTS "${tree}/hiredis.h")
    message(FATAL_ERROR "No hiredis 1.1 or newer: pkg-config knows none, and there is no source "
        "tree in VLOCK_HIREDIS_SOURCE (${tree}).\nRun: sh packaging/get-source.sh")
endif()
set(version "")
foreach(part MAJOR MINOR PATCH)
    file(STRINGS "${tree}/hiredis.h" line REGEX "^#define HIREDIS_${part} +[0-9]+")
    string(REGEX MATCH "[0-9]+$" number "${line}")
    list(APPEND version "${number}")
endforeach()
list(JOIN version "." version)
if(version VERSION_LESS 1.1)
    message(FATAL_ERROR "The hiredis in ${tree} is ${version}, older than 1.1.\n"
        "Remove it and run: sh packaging/get-source.sh")
endif()
message(STATUS "hiredis ${version}: built from ${tree}")

# Not every version has all of these.
set(parts hiredis.c net.c read.c sds.c alloc.c sockcompat.c async.c)
list(TRANSFORM parts PREPEND "${tree}/")
file(GLOB sources ${parts})
add_library(vlock_hiredis STATIC ${sources})
target_compile_options(vlock_hiredis PRIVATE -w)
set_target_properties(vlock_hiredis PROPERTIES C_EXTENSIONS ON)
# A link gives the tree the name that an installed one has.
file(MAKE_DIRECTORY "${CMAKE_BINARY_DIR}/include")
file(CREATE_LINK "${tree}" "${CMAKE_BINARY_DIR}/include/hiredis" SYMBOLIC)
target_include_directories(vlock_hiredis SYSTEM INTERFACE "${CMAKE_BINARY_DIR}/include")
