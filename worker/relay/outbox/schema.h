#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_

#include <string>

#include "worker/relay/outbox/sql.h"

namespace penstock::relay::outbox {

// The idempotent DDL of an outbox.
std::string Schema(Dialect dialect, const TableNames& names);
// Upgrades the `_source` table of an earlier release.
std::string AddTrackingColumns(Dialect dialect, const std::string& source_table);

absl::Status WrongSchema();

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_
