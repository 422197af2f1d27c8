# Packs a .tar.gz (CPACK_PACKAGE_FILES) again, with its files sorted. cpack takes them in the order
# in which the file system lists them, and that differs from one machine to the next.
# The folders are listed, too: tar would make a missing one under the umask, and so close it to other
# users. The line in docs/install.md leaves those that exist as they are.
if(CPACK_GENERATOR STREQUAL TGZ)
    get_filename_component(parent "${CPACK_TEMPORARY_DIRECTORY}" DIRECTORY)
    get_filename_component(folder "${CPACK_TEMPORARY_DIRECTORY}" NAME)
    execute_process(
        COMMAND find "${folder}"
        COMMAND env LC_ALL=C sort
        COMMAND tar --create --format=gnu --owner=root:0 --group=root:0
            "--mtime=@$ENV{SOURCE_DATE_EPOCH}" --no-recursion --files-from=-
        COMMAND gzip -9n
        WORKING_DIRECTORY "${parent}" OUTPUT_FILE "${CPACK_PACKAGE_FILES}"
        COMMAND_ERROR_IS_FATAL ANY)
endif()
