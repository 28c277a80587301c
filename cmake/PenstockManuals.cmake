# Manual pages, and completion of `penstock` for three shells. The programs write them when they are built, so that both say
# what the programs do.
set(manuals)

# penstock_manual(PROGRAM SECTION COMPONENT)
function(penstock_manual program section component)
  set(page ${PROJECT_BINARY_DIR}/generated/man/${program}.${section})
  set(script ${PROJECT_SOURCE_DIR}/deploy/packaging/man_page)
  add_custom_command(OUTPUT ${page} DEPENDS ${program} ${script}
    COMMAND ${script} $<TARGET_FILE:${program}> ${section} ${PROJECT_VERSION} ${page} VERBATIM)
  install(FILES ${page} DESTINATION ${CMAKE_INSTALL_MANDIR}/man${section} COMPONENT ${component})
  set(manuals ${manuals} ${page} PARENT_SCOPE)
endfunction()
penstock_manual(penstock 1 cli)
penstock_manual(penstock-broker 8 broker)
add_executable(penstock-offsite IMPORTED)
set_target_properties(penstock-offsite PROPERTIES IMPORTED_LOCATION ${PROJECT_SOURCE_DIR}/deploy/helm/penstock/files/penstock-offsite)
penstock_manual(penstock-offsite 8 broker)
penstock_manual(penstock-worker 8 worker)
if(penstock_build_relay)
  penstock_manual(penstock-relay 8 relay)
endif()

# penstock_completion(SHELL FOLDER FILE): FOLDER is where the shell looks by itself.
function(penstock_completion shell folder file)
  set(script ${PROJECT_BINARY_DIR}/generated/completion/${shell}/${file})
  file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/generated/completion/${shell})
  add_custom_command(OUTPUT ${script} DEPENDS penstock COMMAND penstock completion ${shell} > ${script} VERBATIM)
  install(FILES ${script} DESTINATION ${CMAKE_INSTALL_DATADIR}/${folder} COMPONENT cli)
  set(manuals ${manuals} ${script} PARENT_SCOPE)
endfunction()
penstock_completion(bash bash-completion/completions penstock)
penstock_completion(zsh zsh/site-functions _penstock)
penstock_completion(fish fish/vendor_completions.d penstock.fish)

add_custom_target(penstock_manuals ALL DEPENDS ${manuals})
