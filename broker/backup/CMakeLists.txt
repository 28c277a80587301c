penstock_library(penstock_backup
  SOURCES COLD backup_keeper.cc cluster_backups.cc complete_backup.cc freshness.cc listing.cc peer_client.cc peer_service.cc retention.cc
    standing.cc
  DEPENDS penstock_backup_proto penstock_broker_options penstock_member penstock_rocksdb_store
  PRIVATE_DEPENDS penstock_crypto)
