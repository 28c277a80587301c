foreach(part storage core engine options api rpc monitoring web server)
  add_subdirectory(${part})
endforeach()
set(PENSTOCK_AREA server)
penstock_test(test_broker_test
  SOURCES test_broker_test.cc
  DEPENDS penstock_client penstock_test_broker penstock_worker
  LABELS quick)
if(NOT PENSTOCK_SANITIZE AND PENSTOCK_BUILD_PROGRAMS)
  penstock_test(allocator_test
    SOURCES allocator_test.cc ${PROJECT_SOURCE_DIR}/broker/allocator.cc
    DEPENDS absl::status PkgConfig::PENSTOCK_JEMALLOC
    TIMEOUT 120)
endif()
