#ifndef PENSTOCK_BROKER_API_WORKFLOWS_LINT_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_LINT_H_

// Rejects new graphs that can run, but not as their author intends. Stored graphs are exempt, because older brokers
// accepted them. Programs put arbitrary data into graphs, so these rules are narrower than the CLI's for YAML files.
// Specs need not be valid yet, or have a graph.

#include "absl/status/status.h"
#include "broker/api/fields.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::workflows {

absl::Status LintGraph(const FieldPath& at, const v1::TaskSpec& spec);
// Like LintGraph, but an empty input stands for one that is not known yet.
absl::Status LintDefinition(const FieldPath& at, const v1::TaskSpec& spec);
// Checks the children of a durable handler, unless it runs on an older library.
absl::Status LintChildren(const v1::ApplyStepRequest& request);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_LINT_H_
