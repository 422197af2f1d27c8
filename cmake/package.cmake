# What the packages say of themselves. packaging/release.sh makes all of them; `cpack -G DEB` (or
# RPM, or TGZ) in the build directory makes one. For each, cpack reads package_kind.cmake (what is
# in it), package_stage.cmake (the last changes to its files) and package_sort.cmake.
set(VLOCK_MAINTAINER "The vlock authors <authors@vlock.invalid>" CACHE STRING
    "Who maintains the packages: NAME <ADDRESS>")

set(CPACK_PACKAGE_NAME valkey-lock)
set(CPACK_PACKAGE_VENDOR "The vlock authors")
set(CPACK_PACKAGE_CONTACT "${VLOCK_MAINTAINER}")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "locks for shell scripts, cron jobs and CI")
set(description "\
vlock runs a command while it holds a lock, so that only one such command runs
at a time, on one machine or on many. The locks are kept on a Valkey or Redis
server or, without a server, in a directory.

Waiters are served in order of arrival. If the lock cannot be kept, the command
is stopped before another one can have the lock. Scripts share locks with the
Lock class of redis-py and valkey-py.")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "${description}")
set(CPACK_RPM_PACKAGE_DESCRIPTION "${description}")
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_RELOCATABLE OFF)
set(CPACK_GENERATOR TGZ)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PROJECT_CONFIG_FILE "${CMAKE_SOURCE_DIR}/cmake/package_kind.cmake")
set(CPACK_PRE_BUILD_SCRIPTS "${CMAKE_SOURCE_DIR}/cmake/package_stage.cmake")
set(CPACK_POST_BUILD_SCRIPTS "${CMAKE_SOURCE_DIR}/cmake/package_sort.cmake")
# Not those of the umask.
set(CPACK_INSTALL_DEFAULT_DIRECTORY_PERMISSIONS
    OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)

# For package_kind.cmake.
set(CPACK_VLOCK_SOURCE "${CMAKE_SOURCE_DIR}")
set(CPACK_VLOCK_BUILD "${CMAKE_BINARY_DIR}")
set(CPACK_VLOCK_PROCESSOR "${CMAKE_SYSTEM_PROCESSOR}")

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_RELEASE 1)
set(CPACK_DEBIAN_PACKAGE_SECTION utils)
set(CPACK_DEBIAN_COMPRESSION_TYPE xz)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# Debian's vlock, which locks the console, has a /usr/bin/vlock, too.
set(CPACK_DEBIAN_PACKAGE_CONFLICTS vlock)
# Only TLS needs these. vlock loads OpenSSL when an address asks for TLS, and is not linked to it, so
# shlibdeps cannot find it. Debian 13 has another name for the package.
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS "ca-certificates, libssl3t64 | libssl3")

set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_RELEASE 1)
set(CPACK_RPM_PACKAGE_ARCHITECTURE "${CMAKE_SYSTEM_PROCESSOR}")
set(CPACK_RPM_PACKAGE_LICENSE "MIT AND BSD-3-Clause") # vlock, and the libraries in it
set(CPACK_RPM_CHANGELOG_FILE "${CMAKE_BINARY_DIR}/rpm.changelog") # from package_stage.cmake
get_filename_component(CPACK_VLOCK_DOCDIR "${CMAKE_INSTALL_DOCDIR}" ABSOLUTE BASE_DIR /usr)
set(CPACK_RPM_USER_FILELIST "%license ${CPACK_VLOCK_DOCDIR}/copyright")
# These directories belong to other packages.
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION
    /usr/share/bash-completion /usr/share/bash-completion/completions /usr/share/fish
    /usr/share/fish/vendor_completions.d /usr/share/man /usr/share/man/man1 /usr/share/man/man5
    /usr/share/man/man7 /usr/share/man/man8 /usr/share/zsh /usr/share/zsh/site-functions)
# cpack has no variable for Recommends: as for Debian, only TLS needs these. rpm must change no file
# (its scripts differ from one system to the next), and must not note this machine's name and time.
set(CPACK_RPM_SPEC_MORE_DEFINE "\
Recommends: ca-certificates
Recommends: libssl.so.3()(64bit)
%define __os_install_post %{nil}
%define _build_id_links none
%define _buildhost localhost
%define use_source_date_epoch_as_buildtime 1
%define clamp_mtime_to_source_date_epoch 1")

include(CPack)
