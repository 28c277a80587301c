# What programs that use Penstock's libraries are linked to, and the Debian package of each. Read when Penstock is built, and
# installed for find_package(Penstock), so that both look for the same.

# penstock_find(DEBIAN_PACKAGE TARGET ARGUMENTS...): find_package(ARGUMENTS), unless the project has TARGET already: it may build
# that itself. What is not there adds DEBIAN_PACKAGE to the caller's `missing`.
function(penstock_find debian_package target)
  if(NOT TARGET ${target})
    set(THREADS_PREFER_PTHREAD_FLAG ON)
    find_package(${ARGN} QUIET)
  endif()
  if(NOT TARGET ${target})
    set(missing ${missing} ${debian_package} PARENT_SCOPE)
  endif()
endfunction()

# penstock_find_module(DEBIAN_PACKAGE NAME MODULE): the same for a MODULE of pkg-config, as PkgConfig::PENSTOCK_NAME.
function(penstock_find_module debian_package name module)
  find_package(PkgConfig QUIET)
  if(PkgConfig_FOUND)
    pkg_check_modules(PENSTOCK_${name} QUIET IMPORTED_TARGET ${module})
  endif()
  if(NOT TARGET PkgConfig::PENSTOCK_${name})
    set(missing ${missing} ${debian_package} PARENT_SCOPE)
  endif()
endfunction()

# penstock_find_client_libraries(MISSING): for penstock::client and penstock::worker. MISSING gets the Debian packages to install.
function(penstock_find_client_libraries out)
  set(missing)
  penstock_find(libc6-dev Threads::Threads Threads)
  # Current versions depend on Abseil, which only their own configuration file declares. Debian has no such file.
  if(NOT TARGET protobuf::libprotobuf)
    find_package(Protobuf CONFIG QUIET)
  endif()
  penstock_find(libprotobuf-dev protobuf::libprotobuf Protobuf)
  penstock_find(libssl-dev OpenSSL::SSL OpenSSL)
  penstock_find(zlib1g-dev ZLIB::ZLIB ZLIB)
  penstock_find(libabsl-dev absl::status absl CONFIG)
  penstock_find(libfmt-dev fmt::fmt fmt CONFIG)
  penstock_find(libspdlog-dev spdlog::spdlog spdlog CONFIG)
  # Without its plug-ins for protoc Debian's gRPC is an error of its own, which names no package.
  find_program(penstock_grpc_plugin grpc_cpp_plugin NO_CACHE)
  if(penstock_grpc_plugin OR TARGET gRPC::grpc++)
    penstock_find(libgrpc++-dev gRPC::grpc++ gRPC CONFIG)
  else()
    list(APPEND missing libgrpc++-dev protobuf-compiler-grpc)
  endif()
  set(${out} ${missing} PARENT_SCOPE)
endfunction()

# penstock_find_broker_libraries(MISSING): for penstock::test_broker, beside those of the client.
function(penstock_find_broker_libraries out)
  set(missing)
  penstock_find(librocksdb-dev RocksDB::rocksdb-shared RocksDB CONFIG)
  # The target has a namespace only from version 0.8 on.
  if(NOT TARGET yaml-cpp AND NOT TARGET yaml-cpp::yaml-cpp)
    find_package(yaml-cpp CONFIG QUIET)
  endif()
  if(TARGET yaml-cpp::yaml-cpp AND NOT TARGET yaml-cpp)
    add_library(yaml-cpp INTERFACE IMPORTED)
    target_link_libraries(yaml-cpp INTERFACE yaml-cpp::yaml-cpp)
  endif()
  penstock_find(libyaml-cpp-dev yaml-cpp yaml-cpp CONFIG)
  penstock_find(prometheus-cpp-dev prometheus-cpp::core prometheus-cpp CONFIG)
  penstock_find_module(libmicrohttpd-dev MICROHTTPD libmicrohttpd)
  penstock_find_module(libgnutls28-dev GNUTLS gnutls)
  penstock_find_module(zlib1g-dev ZLIB zlib)
  penstock_find_module(libxxhash-dev XXHASH libxxhash)
  set(${out} ${missing} PARENT_SCOPE)
endfunction()

# penstock_find_http_libraries(MISSING): for penstock::health_server, in addition to those of the client.
function(penstock_find_http_libraries out)
  set(missing)
  penstock_find_module(libmicrohttpd-dev MICROHTTPD libmicrohttpd)
  set(${out} ${missing} PARENT_SCOPE)
endfunction()
