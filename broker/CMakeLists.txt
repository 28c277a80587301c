# Listed in the order in which they build on each other.
foreach(part model storage core offline engine monitoring oidc api sqs/actions rpc cluster routing dashboard web sqs/http options backup compaction server)
  add_subdirectory(${part})
endforeach()

# For tests of those who use Penstock.
penstock_library(penstock_test_broker
  SOURCES COLD test_broker.cc
  DEPENDS absl::status absl::statusor absl::time
  PRIVATE_DEPENDS penstock_server)
penstock_public(test_broker HEADERS broker/test_broker.h)

if(PENSTOCK_BUILD_PROGRAMS)
  add_subdirectory(kubernetes)
  penstock_program(penstock-broker
    SOURCES rocksdb_crc32c.cc COLD dev_main.cc main.cc offline_main.cc
    DEPENDS penstock_kubernetes penstock_offline penstock_oidc_backend penstock_server)
  penstock_jemalloc(penstock-broker allocator.cc)
endif()
