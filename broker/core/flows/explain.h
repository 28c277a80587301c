#ifndef PENSTOCK_BROKER_CORE_FLOWS_EXPLAIN_H_
#define PENSTOCK_BROKER_CORE_FLOWS_EXPLAIN_H_

#include <vector>

#include "broker/core/answers/explainer.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Says what a blocked task waits for, and follows its first unfinished child down to the task that holds it up.
absl::StatusOr<std::vector<WaitReason>> ExplainBlocked(Env& env, Explainer& explainer, const StoredTask& task);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_EXPLAIN_H_
