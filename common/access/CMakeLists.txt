penstock_library(penstock_access
  SOURCES access_file.cc policy.cc sqs_keys.cc
  DEPENDS penstock_common absl::flat_hash_map
  PRIVATE_DEPENDS penstock_config penstock_crypto)
