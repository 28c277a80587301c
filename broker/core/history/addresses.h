#ifndef PENSTOCK_BROKER_CORE_HISTORY_ADDRESSES_H_
#define PENSTOCK_BROKER_CORE_HISTORY_ADDRESSES_H_

#include <vector>

#include "absl/status/statusor.h"
#include "broker/core/state/core_context.h"
#include "broker/storage/history_reader.h"

namespace penstock::broker {

// The history records that may have the task, or had it.
inline absl::StatusOr<std::vector<HistoryAddress>> HistoryAddressesOf(CoreContext& context, TaskId task) {
  if (const BlockState* state = context.state.FindBlock(BlockId(task.block())))
    return state->finishes.Find(task.slot());
  return ReadAddresses(context.commit, context.keys, task);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_HISTORY_ADDRESSES_H_
