# The target vlock-static: static/vlock in the build directory, which has the C library and OpenSSL in it
# and runs on every Linux. It is built on request only, and needs libc.a, libssl.a, libcrypto.a,
# and libhiredis.a or the source of hiredis. Without one of the last three there is no such target.
#
# Two files differ from those of vlock. The linker takes them before it looks into vlock_core.
find_library(VLOCK_SSL_ARCHIVE libssl.a HINTS "${OPENSSL_INCLUDE_DIR}/../lib")
find_library(VLOCK_CRYPTO_ARCHIVE libcrypto.a HINTS "${OPENSSL_INCLUDE_DIR}/../lib")
mark_as_advanced(VLOCK_SSL_ARCHIVE VLOCK_CRYPTO_ARCHIVE)
if(VLOCK_SANITIZE OR VLOCK_SHARED_HIREDIS OR NOT VLOCK_SSL_ARCHIVE OR NOT VLOCK_CRYPTO_ARCHIVE)
    return()
endif()
get_target_property(hiredis_type vlock_hiredis TYPE)
if(NOT hiredis_type STREQUAL STATIC_LIBRARY AND NOT VLOCK_HIREDIS_ARCHIVE)
    message(STATUS "No libhiredis.a: for the target vlock-static, run sh packaging/get-source.sh --always")
    return()
endif()

# Some distributions build OpenSSL with libraries for compression.
if(PKG_CONFIG_FOUND)
    pkg_check_modules(CRYPTO QUIET libcrypto)
    list(REMOVE_ITEM CRYPTO_STATIC_LIBRARIES crypto)
endif()

add_executable(vlock-static EXCLUDE_FROM_ALL "${sources_root}/src/main.c"
    "${sources_root}/src/wire/lookup.c" "${sources_root}/src/wire/tls/openssl.c")
set_target_properties(vlock-static PROPERTIES OUTPUT_NAME vlock RUNTIME_OUTPUT_DIRECTORY static)
target_compile_definitions(vlock-static PRIVATE VLOCK_STATIC)
# glibc warns that getaddrinfo() and dlopen() load the host's libraries. Those two files see to it that
# they do not.
target_link_options(vlock-static PRIVATE -static-pie -Wl,--gc-sections)
target_link_libraries(vlock-static PRIVATE vlock_core
    "${VLOCK_SSL_ARCHIVE}" "${VLOCK_CRYPTO_ARCHIVE}" ${CRYPTO_STATIC_LIBRARIES})

# For the packages: the program, and the licences of what is in it, as Debian has them.
install(TARGETS vlock-static RUNTIME DESTINATION "${CMAKE_INSTALL_BINDIR}"
    COMPONENT static EXCLUDE_FROM_ALL)
set(licenses DESTINATION "${CMAKE_INSTALL_DOCDIR}/licenses"
    COMPONENT static EXCLUDE_FROM_ALL)
install(FILES /usr/share/common-licenses/LGPL-2.1 /usr/share/common-licenses/Apache-2.0 ${licenses})
set(package_of_z zlib1g)
set(package_of_zstd libzstd1)
set(packages libc6 libssl-dev)
foreach(library IN LISTS CRYPTO_STATIC_LIBRARIES)
    list(APPEND packages ${package_of_${library}})
endforeach()
foreach(package IN LISTS packages)
    file(REAL_PATH "/usr/share/doc/${package}/copyright" copyright)
    install(FILES "${copyright}" RENAME "${package}.copyright" ${licenses})
endforeach()
