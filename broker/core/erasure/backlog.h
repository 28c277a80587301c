#ifndef PENSTOCK_BROKER_CORE_ERASURE_BACKLOG_H_
#define PENSTOCK_BROKER_CORE_ERASURE_BACKLOG_H_

#include <cstdint>

#include "absl/status/statusor.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker::erasure {

// The deletions that continue in the background.
struct Backlog {
  uint64_t queues = 0;  // deleted queues whose data is being removed
  uint64_t tasks = 0;   // deleted tasks that still have related tasks
};

absl::StatusOr<Backlog> ReadBacklog(const StoreReader& store, const Keys& keys);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_CORE_ERASURE_BACKLOG_H_
