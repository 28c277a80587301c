#ifndef PENSTOCK_BROKER_CORE_STATE_ID_SALTS_H_
#define PENSTOCK_BROKER_CORE_STATE_ID_SALTS_H_

// Task IDs follow the clock, so stores that start together issue the same ones. Identifiers that look globally unique
// (SQS message IDs, receipt handles and event IDs) therefore include a random salt. Each start draws its own, so that
// copies of one store differ too. A task keeps the salt of the start that enqueued it, which is 0 before format 6.

#include <cstdint>

#include "absl/status/status.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker {

absl::Status RestoreIdSalts(CoreContext& context, const StoreReader& store);
// Stores CoreOptions::id_salt, unless it is 0, for all blocks from `first` on.
// REQUIRES: this start has not skipped any block numbers yet.
void BeginIdSalt(CoreContext& context, BlockId first);
uint64_t IdSaltOf(const CoreContext& context, TaskId task);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_ID_SALTS_H_
