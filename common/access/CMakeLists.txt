penstock_library(penstock_access
  SOURCES access_file.cc issuers.cc policy.cc quota.cc sqs_keys.cc yaml_fields.cc
  DEPENDS penstock_common absl::flat_hash_map
  PRIVATE_DEPENDS penstock_config penstock_crypto)
