# What is installed, and where. Each package takes some of the components
# (package_kind.cmake). `cmake --install` takes all but those with EXCLUDE_FROM_ALL.
set(doc "${CMAKE_INSTALL_DOCDIR}")

install(TARGETS vlock RUNTIME DESTINATION "${CMAKE_INSTALL_BINDIR}" COMPONENT program)

# Only the page of the program itself gets the other name: the texts send their readers to the rest.
foreach(section 1 5 7)
    file(GLOB pages CONFIGURE_DEPENDS "${CMAKE_SOURCE_DIR}/man/*.${section}")
    list(REMOVE_ITEM pages "${CMAKE_SOURCE_DIR}/man/vlock.1")
    install(FILES ${pages} DESTINATION "${CMAKE_INSTALL_MANDIR}/man${section}")
endforeach()
install(FILES man/vlock.1 RENAME "${VLOCK_INSTALL_NAME}.1"
    DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")

# `man vlock-release` and the like lead to the page that describes the command.
function(install_page_links page)
    string(REGEX MATCH "[0-9]$" section "${page}")
    foreach(command IN LISTS ARGN)
        set(link "${CMAKE_BINARY_DIR}/page-links/vlock-${command}.1")
        file(CONFIGURE OUTPUT "${link}" CONTENT ".so man${section}/${page}\n" @ONLY)
        install(FILES "${link}" DESTINATION "${CMAKE_INSTALL_MANDIR}/man1")
    endforeach()
endfunction()
install_page_links(vlock-acquire.1 release extend reacquire owned locked)
install_page_links(vlock-status.1 history list wait)
install_page_links(vlock-stop.1 pause resume break queue forget)
install_page_links(vlock-doctor.1 repair)
install_page_links(vlock.conf.5 config)

# The completions complete the name that the program has.
set(completions "${CMAKE_SOURCE_DIR}/completions")
if(NOT VLOCK_INSTALL_NAME STREQUAL vlock)
    set(completions "${CMAKE_BINARY_DIR}/completions")
    file(MAKE_DIRECTORY "${completions}")
    add_custom_command(TARGET vlock POST_BUILD WORKING_DIRECTORY "${completions}"
        COMMAND vlock completion bash >vlock.bash
        COMMAND vlock completion zsh >_vlock
        COMMAND vlock completion fish >vlock.fish)
endif()
# install_completion(FILE DIRECTORY NAME [OPTION...])
function(install_completion file directory name)
    install(FILES "${completions}/${file}" RENAME "${name}"
        DESTINATION "${CMAKE_INSTALL_DATADIR}/${directory}" ${ARGN})
endfunction()
install_completion(vlock.bash bash-completion/completions "${VLOCK_INSTALL_NAME}")
install_completion(vlock.fish fish/vendor_completions.d "${VLOCK_INSTALL_NAME}.fish")
install_completion(_vlock zsh/site-functions "_${VLOCK_INSTALL_NAME}" COMPONENT plain)
# Debian's zsh looks for those of packages elsewhere.
install_completion(_vlock zsh/vendor-completions "_${VLOCK_INSTALL_NAME}"
    COMPONENT debian EXCLUDE_FROM_ALL)

# A folder to put in front of PATH, for scripts that say `vlock`. man(1) finds the page there, too:
# it looks beside the folders of PATH.
if(NOT VLOCK_INSTALL_NAME STREQUAL vlock)
    set(links "${CMAKE_BINARY_DIR}/links")
    set(ours "${CMAKE_INSTALL_PREFIX}/lib/valkey-lock")
    file(MAKE_DIRECTORY "${links}")
    function(install_link name directory target)
        file(RELATIVE_PATH path "${ours}/${directory}" "${target}")
        file(CREATE_LINK "${path}" "${links}/${name}" SYMBOLIC)
        install(FILES "${links}/${name}" DESTINATION "lib/valkey-lock/${directory}")
    endfunction()
    install_link(vlock bin "${CMAKE_INSTALL_FULL_BINDIR}/${VLOCK_INSTALL_NAME}")
    install_link(vlock.1 share/man/man1 "${CMAKE_INSTALL_FULL_MANDIR}/man1/${VLOCK_INSTALL_NAME}.1")
endif()

# The manual, with all that it links to, in the layout of the source: the links are relative.
install(FILES README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md DESTINATION "${doc}")
install(DIRECTORY docs DESTINATION "${doc}")

# The program contains parts of libraries, whose licences must go with it: copyright has all.
install(FILES packaging/copyright DESTINATION "${doc}")
install(FILES CHANGELOG.md RENAME changelog DESTINATION "${doc}"
    COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES packaging/lintian-overrides RENAME valkey-lock
    DESTINATION "${CMAKE_INSTALL_DATADIR}/lintian/overrides" COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES packaging/copyright RENAME LICENSE DESTINATION . COMPONENT alone EXCLUDE_FROM_ALL)

# The examples for a machine that has this package call the program by the name that it has there.
# The others bring a vlock of their own.
function(install_example_renamed example)
    file(GLOB files CONFIGURE_DEPENDS RELATIVE "${CMAKE_SOURCE_DIR}/packaging"
        "${CMAKE_SOURCE_DIR}/packaging/${example}/*")
    foreach(file IN LISTS files)
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "packaging/${file}")
        file(READ "${CMAKE_SOURCE_DIR}/packaging/${file}" text)
        string(REGEX REPLACE "([ =`])vlock (-u|run|acquire|release|resume|owned|status|session) "
            "\\1${VLOCK_INSTALL_NAME} \\2 " text "${text}")
        string(REPLACE "\"vlock\", " "\"${VLOCK_INSTALL_NAME}\", " text "${text}") # Python and Node
        file(WRITE "${CMAKE_BINARY_DIR}/examples/${file}" "${text}")
        install(FILES "${CMAKE_BINARY_DIR}/examples/${file}"
            DESTINATION "${doc}/examples/${example}")
    endforeach()
endfunction()
foreach(example systemd cron gitlab session)
    install_example_renamed(${example})
endforeach()
foreach(example docker github-action kubernetes)
    if(IS_DIRECTORY "${CMAKE_SOURCE_DIR}/packaging/${example}")
        install(DIRECTORY "packaging/${example}" DESTINATION "${doc}/examples"
            USE_SOURCE_PERMISSIONS PATTERN bin EXCLUDE) # programs for GitHub's machines
    endif()
endforeach()
