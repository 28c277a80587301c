# The Debian packages that deploy/package makes: CPack makes one of each install component (PenstockInstall.cmake), and
# deploy/packaging/stage adds to the files what only packages have. deploy/packaging/ also has their maintainer scripts.
set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME penstock)
set(CPACK_PACKAGE_VERSION ${PROJECT_VERSION})  # deploy/package gives one that grows from commit to commit.
set(CPACK_PACKAGE_CONTACT "Penstock maintainers <maintainers@penstock.invalid>")
set(CPACK_COMPONENTS_ALL ${penstock_daemons} cli dev)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_GROUPING IGNORE)
# With DESTDIR, so that units and configuration name files by where they will be.
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_PRE_BUILD_SCRIPTS ${PROJECT_SOURCE_DIR}/deploy/packaging/stage.cmake)
set(CPACK_PENSTOCK_STAGE ${PROJECT_SOURCE_DIR}/deploy/packaging/stage)
set(CPACK_PENSTOCK_COMPILER ${CMAKE_CXX_COMPILER})

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_PRIORITY optional)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)

# Each package's first line says what it is.
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "")
string(CONCAT about "Penstock is a distributed task queue: a broker keeps tasks safe on disk,\n"
                    "workers run handlers for them, services enqueue them by library or gRPC.\n.\n")
set(CPACK_DEBIAN_BROKER_PACKAGE_NAME penstock-broker)
set(CPACK_DEBIAN_BROKER_PACKAGE_SECTION net)
# tzdata: the time zones of schedules.
set(CPACK_DEBIAN_BROKER_PACKAGE_DEPENDS "adduser, ca-certificates, tzdata")
set(CPACK_DEBIAN_BROKER_PACKAGE_RECOMMENDS penstock)
set(CPACK_DEBIAN_BROKER_PACKAGE_SUGGESTS rclone)
set(CPACK_COMPONENT_BROKER_DESCRIPTION "task queue: the broker\n${about}This package has the broker, as a service that starts by itself.")

set(CPACK_DEBIAN_WORKER_PACKAGE_NAME penstock-worker)
set(CPACK_DEBIAN_WORKER_PACKAGE_SECTION net)
set(CPACK_DEBIAN_WORKER_PACKAGE_DEPENDS "adduser, ca-certificates")
set(CPACK_DEBIAN_WORKER_PACKAGE_SUGGESTS "penstock, penstock-broker")
set(CPACK_COMPONENT_WORKER_DESCRIPTION "task queue: the worker that runs programs and plug-ins\n${about}This package has the worker, a service for each of its configuration files,\nand the plug-in that makes HTML reports of JUnit XML.")

set(CPACK_DEBIAN_RELAY_PACKAGE_NAME penstock-relay)
set(CPACK_DEBIAN_RELAY_PACKAGE_SECTION net)
set(CPACK_DEBIAN_RELAY_PACKAGE_DEPENDS "adduser, ca-certificates")
set(CPACK_DEBIAN_RELAY_PACKAGE_SUGGESTS "penstock, penstock-broker")
set(CPACK_COMPONENT_RELAY_DESCRIPTION "task queue: the relay for databases, Kafka, Redis and RabbitMQ\n${about}This package has the service that turns outbox rows and messages into tasks,\nand publishes tasks to Kafka and RabbitMQ.")

set(CPACK_DEBIAN_CLI_PACKAGE_NAME penstock)
set(CPACK_DEBIAN_CLI_PACKAGE_SECTION net)
set(CPACK_DEBIAN_CLI_PACKAGE_SUGGESTS "penstock-broker, penstock-worker")
set(CPACK_COMPONENT_CLI_DESCRIPTION "task queue: the command line for operators, and the manual\n${about}This package has the program that shows and steers a broker, here or\nelsewhere, and the documentation.")

# What find_package(Penstock) looks for; its component test_broker needs more.
file(READ ${CMAKE_CURRENT_LIST_DIR}/PenstockLibraries.cmake libraries)
string(FIND "${libraries}" "function(penstock_find_client_libraries" client)
string(FIND "${libraries}" "function(penstock_find_broker_libraries" broker)
math(EXPR client_length "${broker} - ${client}")
string(SUBSTRING "${libraries}" ${client} ${client_length} for_client)
string(SUBSTRING "${libraries}" ${broker} -1 for_broker)
foreach(part client broker)
  string(REGEX MATCHALL "[a-z0-9+-]+-dev|protobuf-compiler-grpc" packages "${for_${part}}")
  list(REMOVE_DUPLICATES packages)
  list(JOIN packages ", " for_${part})
endforeach()
set(CPACK_DEBIAN_DEV_PACKAGE_NAME libpenstock-dev)
set(CPACK_DEBIAN_DEV_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEV_PACKAGE_SHLIBDEPS OFF)
set(CPACK_DEBIAN_DEV_PACKAGE_DEPENDS "${for_client}")
# The last two: messages of one's own, and worker/json_handler.h.
set(CPACK_DEBIAN_DEV_PACKAGE_RECOMMENDS "${for_broker}, pkg-config, protobuf-compiler, nlohmann-json3-dev")
set(CPACK_COMPONENT_DEV_DESCRIPTION "task queue: the C++ library for services and workers\n${about}This package has static libraries, headers, the package for CMake's\nfind_package(Penstock), the API's .proto files and an example project.")

foreach(daemon IN LISTS penstock_daemons)
  string(TOUPPER ${daemon} name)
  set(scripts ${PROJECT_SOURCE_DIR}/deploy/packaging/${daemon})
  set(CPACK_DEBIAN_${name}_PACKAGE_CONTROL_EXTRA ${scripts}/conffiles ${scripts}/postinst ${scripts}/prerm ${scripts}/postrm)
endforeach()
include(CPack)
