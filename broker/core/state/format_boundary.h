#ifndef PENSTOCK_BROKER_CORE_STATE_FORMAT_BOUNDARY_H_
#define PENSTOCK_BROKER_CORE_STATE_FORMAT_BOUNDARY_H_

// A store that was upgraded from format 6 records the first block after the upgrade, so that the earlier tasks can keep
// the rules under which they were enqueued.

#include "broker/core/state/core_context.h"

namespace penstock::broker {

void StoreFormatBoundary(CoreContext& context, BlockId first);
// Reads the store.
bool PredatesFormat7(CoreContext& context, TaskId task);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_FORMAT_BOUNDARY_H_
