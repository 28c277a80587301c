#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_

#include <string>

#include "worker/relay/outbox/sql.h"

namespace penstock::relay::outbox {

// The idempotent DDL of an outbox.
std::string Schema(Dialect dialect, const TableNames& names);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SCHEMA_H_
