# Read by cpack when the files of a package are in place (CPACK_TEMPORARY_DIRECTORY), before it
# packs them.

# run(COMMAND...): must succeed.
function(run)
    execute_process(COMMAND ${ARGN} WORKING_DIRECTORY "${CPACK_TEMPORARY_DIRECTORY}"
        COMMAND_ERROR_IS_FATAL ANY)
endfunction()

function(compress_pages)
    file(GLOB_RECURSE pages "${CPACK_TEMPORARY_DIRECTORY}/usr/*.[1-8]")
    list(FILTER pages INCLUDE REGEX "/man/man[1-8]/")
    foreach(page IN LISTS pages)
        if(IS_SYMLINK "${page}")
            file(READ_SYMLINK "${page}" target)
            file(REMOVE "${page}")
            file(CREATE_LINK "${target}.gz" "${page}.gz" SYMBOLIC)
        else()
            run(gzip -9n "${page}") # -n: no name and no time in the compressed file
        endif()
    endforeach()
endfunction()

# The times are those of $SOURCE_DATE_EPOCH.
function(write_rpm_changelog)
    string(TIMESTAMP day "%a %b %d %Y" UTC)
    file(WRITE "${CPACK_RPM_CHANGELOG_FILE}" "\
* ${day} ${CPACK_PACKAGE_CONTACT} - ${CPACK_PACKAGE_VERSION}-${CPACK_RPM_PACKAGE_RELEASE}
- Release ${CPACK_PACKAGE_VERSION}: CHANGELOG.md has the changes.
")
endfunction()

function(write_debian_changelog)
    set(doc "${CPACK_TEMPORARY_DIRECTORY}${CPACK_VLOCK_DOCDIR}")
    set(version "${CPACK_PACKAGE_VERSION}-${CPACK_DEBIAN_PACKAGE_RELEASE}")
    string(TIMESTAMP time "%a, %d %b %Y %H:%M:%S +0000" UTC)
    file(WRITE "${doc}/changelog.Debian" "\
${CPACK_PACKAGE_NAME} (${version}) unstable; urgency=medium

  * Release ${CPACK_PACKAGE_VERSION}: changelog.gz has the changes.

 -- ${CPACK_PACKAGE_CONTACT}  ${time}
")
    run(gzip -9n "${doc}/changelog" "${doc}/changelog.Debian")
endfunction()

if(CPACK_GENERATOR STREQUAL DEB)
    compress_pages()
    write_debian_changelog()
elseif(CPACK_GENERATOR STREQUAL RPM)
    compress_pages()
    write_rpm_changelog()
endif()
# The examples still have their permissions of the checkout, and those depend on a umask.
run(chmod -R u=rwX,go=rX .)
