# Run by CPack when each component's files lie in a folder of their own, before it makes packages of them.
execute_process(COMMAND ${CPACK_PENSTOCK_STAGE} ${CPACK_TEMPORARY_INSTALL_DIRECTORY} ${CPACK_PACKAGE_VERSION} "${CPACK_PACKAGE_CONTACT}"
  ${CPACK_PENSTOCK_COMPILER} COMMAND_ERROR_IS_FATAL ANY)
