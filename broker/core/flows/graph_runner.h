#ifndef PENSTOCK_BROKER_CORE_FLOWS_GRAPH_RUNNER_H_
#define PENSTOCK_BROKER_CORE_FLOWS_GRAPH_RUNNER_H_

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Starts, skips and stops the steps of a graph, as far as its journal and the budget allow.
absl::Status AdvanceGraph(Env& env, Flow* flow);
// Ends a graph with its output or its first failure. REQUIRES: all steps have ended.
absl::Status FinishGraph(Env& env, const Flow& flow, const StoredTask& task);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_GRAPH_RUNNER_H_
