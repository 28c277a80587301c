#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_REJECTIONS_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_REJECTIONS_H_

#include <span>

#include "absl/status/status.h"
#include "client/client.h"
#include "worker/relay/outbox/row.h"

namespace penstock::relay::outbox {

// Tells the broker why rows were rejected, which ends the waits for their uids. Idempotent.
absl::Status ReportRejections(Client& client, std::span<const RowError> rows);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_REJECTIONS_H_
