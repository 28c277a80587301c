#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_CONFIG_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_CONFIG_H_

#include <string>

#include "common/config/option_set.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {

// See Connector::read.
SourceFunction ReadPostgresSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);
SourceFunction ReadMysqlSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);
SourceFunction ReadSqliteSource(const YamlNode& entry, const std::string& path, ConfigErrors* errors);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_CONFIG_H_
