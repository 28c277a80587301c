#ifndef PENSTOCK_BROKER_CORE_FLOWS_GRAPH_FILES_H_
#define PENSTOCK_BROKER_CORE_FLOWS_GRAPH_FILES_H_

// Passing files between the steps of a graph. InvalidArgument: they are too many, or two have the same name.

#include <string>

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Adds the files of the step's files_from to `spec`.
absl::Status AddFilesFrom(Env& env, const Flow& flow, const v1::WorkflowStep& node, v1::TaskSpec* spec);
// Makes the files of a step those of the graph. Returns whether there are any.
absl::StatusOr<bool> PublishFilesOf(Env& env, const Flow& flow, const std::string& step);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_GRAPH_FILES_H_
