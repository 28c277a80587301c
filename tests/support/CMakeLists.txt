# Helpers that several test programs link. A helper of a single program is listed in the sources of its tests.
penstock_library(penstock_recount SOURCES recount.cc DEPENDS penstock_core)
penstock_library(penstock_test_core SOURCES core_driver.cc DEPENDS penstock_recount penstock_core GTest::gtest)
penstock_library(penstock_power_loss_fs SOURCES power_loss_fs.cc DEPENDS penstock_common RocksDB::rocksdb-shared)
penstock_cold_code(penstock_power_loss_fs)

penstock_library(penstock_gated_store SOURCES gated_store.cc DEPENDS penstock_storage)
penstock_library(penstock_test_network SOURCES certificates.cc tcp_client.cc tcp_relay.cc DEPENDS penstock_common OpenSSL::SSL)
penstock_library(penstock_test_process SOURCES broker_process.cc process.cc DEPENDS penstock_common penstock_project_paths)
penstock_unoptimised(penstock_gated_store penstock_test_network penstock_test_process)

# An object library, so that a test with its own main fails to link instead of replacing this one.
add_library(penstock_shared_main OBJECT shared_main.cc)
target_link_libraries(penstock_shared_main PRIVATE penstock_options)
penstock_unoptimised(penstock_shared_main)
