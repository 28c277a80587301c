# The decisions need neither RocksDB nor gRPC.
penstock_library(penstock_replica
  SOURCES followers.cc lineage.cc record_watch.cc replica.cc
  DEPENDS penstock_model)

penstock_library(penstock_repair
  SOURCES repair/checked_store.cc repair/integrity.cc repair/succession.cc repair/verify_copy.cc
  DEPENDS penstock_replica penstock_rocksdb_store penstock_status_details
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)

penstock_library(penstock_log_files
  SOURCES log_files.cc
  DEPENDS penstock_rocksdb_store
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)

# The options check addresses, too.
penstock_library(penstock_cluster_addresses SOURCES addresses.cc DEPENDS penstock_http)

penstock_library(penstock_member
  SOURCES applier.cc belonging.cc channels.cc cluster_folder.cc cluster_view.cc etcd_client.cc link_client.cc link_server.cc member.cc replica_compaction.cc
          reopen_schedule.cc
          discard.cc disk_space.cc format_upgrade.cc leave.cc peers.cc steering.cc store_contents.cc store_copy.cc term.cc uplink.cc wire.cc
  UNIT etcd/endpoint.cc etcd/errors.cc etcd/monitor.cc etcd/selector.cc etcd/snapshot.cc
       health/assessor.cc health/differences.cc health/etcd_checks.cc health/redundancy.cc health/settings.cc
       health/fault_tolerance.cc placement/change_check.cc placement/misplaced.cc
  DEPENDS penstock_access penstock_cluster_addresses penstock_config penstock_engine penstock_link_proto penstock_log_files penstock_repair penstock_rpc
  PRIVATE_DEPENDS RocksDB::rocksdb-shared)
