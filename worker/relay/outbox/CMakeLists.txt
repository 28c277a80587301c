penstock_library(penstock_relay_outbox
  SOURCES backpressure.cc blocked_keys.cc config.cc cursor_value.cc mysql_url.cc poller.cc postgres.cc rejections.cc row.cc schema.cc sender.cc
          server_watch.cc source_table.cc sql.cc sqlite.cc table.cc tracker.cc
  UNIT    mysql.cc
  DEPENDS penstock_relay_source
  PRIVATE_DEPENDS penstock_api_json PkgConfig::PENSTOCK_MARIADB PkgConfig::PENSTOCK_PQ PkgConfig::PENSTOCK_SQLITE)
