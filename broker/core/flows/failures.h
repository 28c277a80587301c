#ifndef PENSTOCK_BROKER_CORE_FLOWS_FAILURES_H_
#define PENSTOCK_BROKER_CORE_FLOWS_FAILURES_H_

// The failed attempts that a workflow shows while its steps are retried. They never affect how it runs.

#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// Counts an unfinished child as being retried after `error`, or as not being retried if that is null.
absl::Status SetChildRetrying(Env& env, TaskId child, const ParentLink& link, const ErrorText* error);
// The same for a child workflow that is waiting, according to its own steps.
absl::Status ReportFailingStep(Env& env, const Flow& child, const ParentLink& link);
// Stops counting a child that has ended. `page` is null unless the step is a fan-out.
absl::Status EndChildRetrying(Env& env, const Flow& flow, StepRecord* step, ChildPage* page, TaskId child,
                              uint32_t index, const Lifecycle::Workflows::ChildEnd& end);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_FAILURES_H_
