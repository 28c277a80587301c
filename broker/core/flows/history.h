#ifndef PENSTOCK_BROKER_CORE_FLOWS_HISTORY_H_
#define PENSTOCK_BROKER_CORE_FLOWS_HISTORY_H_

// The order in which a handler sees its steps end. See docs/reference/step-protocol.md.

#include <vector>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Ends the waits that are due, and numbers ended steps by time. It stops at the oldest signal that a wait could take,
// because the outcomes before it may make the handler abandon that wait. The wait takes the signal only if the handler
// is known to be blocked on it: the journal is idle, or the worker is `polling` and has seen the whole history.
void AdvanceHistory(Env& env, Flow* flow, bool polling);
// Marks all other running waits as unused.
void SetUsedWaits(Env& env, Flow* flow, const std::vector<StepRecord*>& used);
void ShowHistory(const Flow& flow, v1::StepHistory* out);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_HISTORY_H_
