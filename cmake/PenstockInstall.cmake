# What `cmake --install` puts where, and the package for find_package(Penstock). Included last: it looks at all targets.
# `cmake --install --component` installs one of these, each of which is a Debian package, too:
#
#   broker, worker, relay      the program with its unit, its user, commented configuration and plug-ins
#   cli                        penstock, and the manual
#   dev                        what programs are built with: libraries, headers, CMake package, the API's .proto files, examples
#
#   bin/                       penstock-broker, penstock-worker, penstock-relay, penstock
#   include/penstock/          client/ worker/ broker/ common/: written #include <penstock/client/client.h>
#   lib/                       penstock/ (libraries, plugins/, report_demo), cmake/Penstock, systemd/system, sysusers.d
#   share/penstock/            commented configuration, the API's .proto files
#   share/doc/penstock/        documentation, an example project
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)

set(PENSTOCK_CMAKE_DIR ${CMAKE_INSTALL_LIBDIR}/cmake/Penstock)
set(PENSTOCK_DOC_DIR ${CMAKE_INSTALL_DATADIR}/doc/penstock)

# The libraries. penstock::test_broker brings the whole broker and what it links to, which few need: a component of its own.
penstock_linked(exported penstock_client penstock_worker)
penstock_linked(exported_for_tests penstock_test_broker penstock_testing)
penstock_linked(exported_for_http penstock_health_server)
list(REMOVE_ITEM exported_for_http ${exported})
list(REMOVE_ITEM exported_for_tests ${exported} ${exported_for_http})
foreach(target ${exported} ${exported_for_http} ${exported_for_tests})
  string(REGEX REPLACE "^penstock_" "" name ${target})
  set_target_properties(${target} PROPERTIES EXPORT_NAME ${name})
  target_include_directories(${target} INTERFACE $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>)
  # What was written for 0.1 may say #include "worker/plugin.h", as that header did. Files of that name elsewhere come first.
  target_compile_options(${target} INTERFACE
    $<INSTALL_INTERFACE:-idirafter$<INSTALL_PREFIX>/${CMAKE_INSTALL_INCLUDEDIR}/penstock>)
endforeach()
install(TARGETS ${exported} EXPORT PenstockTargets ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR}/penstock COMPONENT dev)
install(EXPORT PenstockTargets NAMESPACE penstock:: DESTINATION ${PENSTOCK_CMAKE_DIR} COMPONENT dev)
install(TARGETS ${exported_for_http} EXPORT PenstockHealthServerTargets
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR}/penstock COMPONENT dev)
install(EXPORT PenstockHealthServerTargets NAMESPACE penstock:: DESTINATION ${PENSTOCK_CMAKE_DIR} COMPONENT dev)
install(TARGETS ${exported_for_tests} EXPORT PenstockTestBrokerTargets
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR}/penstock COMPONENT dev)
install(EXPORT PenstockTestBrokerTargets NAMESPACE penstock:: DESTINATION ${PENSTOCK_CMAKE_DIR} COMPONENT dev)

get_property(headers GLOBAL PROPERTY PENSTOCK_PUBLIC_HEADERS)
foreach(header ${headers})
  get_filename_component(folder ${header} DIRECTORY)
  install(FILES ${PROJECT_BINARY_DIR}/include/penstock/${header}
    DESTINATION ${CMAKE_INSTALL_INCLUDEDIR}/penstock/${folder} COMPONENT dev)
endforeach()

configure_package_config_file(${CMAKE_CURRENT_LIST_DIR}/PenstockConfig.cmake.in
  ${PROJECT_BINARY_DIR}/generated/PenstockConfig.cmake INSTALL_DESTINATION ${PENSTOCK_CMAKE_DIR})
write_basic_package_version_file(${PROJECT_BINARY_DIR}/generated/PenstockConfigVersion.cmake
  COMPATIBILITY SameMajorVersion)
install(FILES ${PROJECT_BINARY_DIR}/generated/PenstockConfig.cmake
              ${PROJECT_BINARY_DIR}/generated/PenstockConfigVersion.cmake
              ${CMAKE_CURRENT_LIST_DIR}/PenstockLibraries.cmake
  DESTINATION ${PENSTOCK_CMAKE_DIR} COMPONENT dev)

if(PROJECT_IS_TOP_LEVEL)
  configure_file(${CMAKE_CURRENT_LIST_DIR}/PenstockUninstall.cmake ${PROJECT_BINARY_DIR}/uninstall.cmake COPYONLY)
endif()

# penstock_install_doc(COMPONENT ARGUMENT...): also installs into the extra component "manual", which needs no build, so that
# tests/lint can check its links first.
function(penstock_install_doc component)
  cmake_parse_arguments(ARG "" "PATTERN" "" ${ARGN})
  list(TRANSFORM ARG_PATTERN PREPEND "FILES_MATCHING;PATTERN;")
  install(${ARG_UNPARSED_ARGUMENTS} COMPONENT ${component} ${ARG_PATTERN})
  install(${ARG_UNPARSED_ARGUMENTS} COMPONENT manual EXCLUDE_FROM_ALL ${ARG_PATTERN})
endfunction()

# The contract and examples.
install(DIRECTORY proto/penstock/v1 DESTINATION ${CMAKE_INSTALL_DATADIR}/penstock/proto/penstock COMPONENT dev
  FILES_MATCHING PATTERN *.proto)
penstock_install_doc(dev DIRECTORY client/examples/greetings DESTINATION ${PENSTOCK_DOC_DIR}/client/examples)

# The programs.
if(NOT PENSTOCK_BUILD_PROGRAMS)
  return()
endif()
install(TARGETS penstock-broker RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT broker)
install(TARGETS penstock-worker RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT worker)
install(TARGETS penstock_report_plugin LIBRARY DESTINATION ${CMAKE_INSTALL_LIBDIR}/penstock/plugins COMPONENT worker)
install(TARGETS penstock RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT cli)
if(PENSTOCK_BUILD_EXAMPLES)
  # The client of the report plug-in, for deploy/demo --installed.
  install(TARGETS report_demo RUNTIME DESTINATION ${CMAKE_INSTALL_LIBDIR}/penstock COMPONENT worker)
endif()

# Their configuration to start from, users and units.
install(FILES deploy/broker.yaml DESTINATION ${CMAKE_INSTALL_DATADIR}/penstock COMPONENT broker)
install(PROGRAMS deploy/helm/penstock/files/penstock-offsite DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT broker)
set(penstock_daemons broker worker)
if(penstock_build_relay)
  list(APPEND penstock_daemons relay)
  install(TARGETS penstock-relay RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT relay)
  install(FILES deploy/relay.yaml DESTINATION ${CMAKE_INSTALL_DATADIR}/penstock COMPONENT relay)
endif()
foreach(component IN LISTS penstock_daemons)
  install(FILES deploy/systemd/penstock-${component}.sysusers.conf DESTINATION lib/sysusers.d
    RENAME penstock-${component}.conf COMPONENT ${component})
  # What names other installed files by their full path.
  install(CODE "
    set(PLACED_COMPONENT ${component})
    set(PLACED_SOURCE_DIR \"${PROJECT_SOURCE_DIR}\")
    set(PLACED_BINDIR \"${CMAKE_INSTALL_BINDIR}\")
    set(PLACED_LIBDIR \"${CMAKE_INSTALL_LIBDIR}\")
    set(PLACED_DATADIR \"${CMAKE_INSTALL_DATADIR}\")" COMPONENT ${component})
  install(SCRIPT ${CMAKE_CURRENT_LIST_DIR}/PenstockPlaced.cmake COMPONENT ${component})
endforeach()

# The manual, each file where it is in the sources, so that the links lead somewhere.
penstock_install_doc(cli FILES README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md LICENSE DESTINATION ${PENSTOCK_DOC_DIR})
penstock_install_doc(cli DIRECTORY docs DESTINATION ${PENSTOCK_DOC_DIR})
penstock_install_doc(cli FILES deploy/README.md deploy/broker.yaml deploy/worker.yaml deploy/relay.yaml DESTINATION ${PENSTOCK_DOC_DIR}/deploy)
penstock_install_doc(cli DIRECTORY deploy/helm deploy/load-balancers DESTINATION ${PENSTOCK_DOC_DIR}/deploy)
penstock_install_doc(cli DIRECTORY deploy/compose deploy/monitoring DESTINATION ${PENSTOCK_DOC_DIR}/deploy)
foreach(folder broker client broker/api broker/api/outbound broker/cluster broker/compaction broker/core broker/core/cache broker/core/conditions broker/core/dead_hooks broker/core/erasure broker/core/files broker/core/quota broker/core/usage broker/core/flows broker/core/lookup broker/core/output broker/core/pull broker/core/releases broker/core/result_cache broker/core/send_budget broker/core/timeouts broker/core/uids broker/storage client/python client/typescript client/go tests tests/reliability/checker tests/languages tests/reliability/mutations
               tests/reliability/soak tests/features/replay tests/bench tests/bench/features tests/bench/processes tests/features/sqs tests/compat tests/simulation/mixed tests/cluster/simulation)
  penstock_install_doc(cli FILES ${folder}/README.md DESTINATION ${PENSTOCK_DOC_DIR}/${folder})
endforeach()
file(GLOB library_pages RELATIVE ${PROJECT_SOURCE_DIR} client/docs/*.md client/*/docs/*.md client/*/examples/*/README.md)
foreach(page IN LISTS library_pages)
  cmake_path(GET page PARENT_PATH folder)
  penstock_install_doc(cli FILES ${page} DESTINATION ${PENSTOCK_DOC_DIR}/${folder})
endforeach()
penstock_install_doc(cli DIRECTORY proto/penstock/v1 DESTINATION ${PENSTOCK_DOC_DIR}/proto/penstock PATTERN *.proto)
