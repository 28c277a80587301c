#ifndef PENSTOCK_BROKER_CORE_FLOWS_CHILDREN_H_
#define PENSTOCK_BROKER_CORE_FLOWS_CHILDREN_H_

// Starting, counting and cancelling the children of a step. Errors are those of reading the store: a child that cannot
// be enqueued fails its step.

#include "broker/core/flows/child_task.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::flows {

// InvalidArgument if the child would be nested too deeply, or could never run because of its FIFO key.
absl::Status CheckChild(Env& env, const Flow& flow, const v1::TaskSpec& spec);

// Enqueues the child of a pending step, or redrives the dead one that it has.
void StartCall(Env& env, Flow* flow, StepRecord* step, const v1::TaskSpec& spec);
// The same for the child at the fan-out's next_offset. False: its queue is full, or the step has failed.
absl::StatusOr<bool> StartNextChild(Env& env, Flow* flow, StepRecord* map, ChildBuilder& builder,
                                    const v1::TaskSpec& spec);
// Whether a fan-out that found its queue full should continue. If not, the flow is advanced again in a second.
bool PollRoom(Env& env, const Flow& flow, const StepRecord& map);

// Does nothing if the step has been reset since, or has counted the child already.
absl::Status CountChild(Env& env, Flow* flow, TaskId child, const ParentLink& link,
                        const Lifecycle::Workflows::ChildEnd& end);

// Marks a running step as being cancelled, and ends it if it has no unfinished children.
void StopStep(Env& env, Flow* flow, StepRecord* step);
// Cancels the next page of the children of a step that was stopped.
absl::Status CancelChildren(Env& env, Flow* flow, StepRecord* step);
// `reason` continues "workflow ID ".
void CancelChild(Env& env, const Flow& flow, TaskId child, std::string_view reason);

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_CHILDREN_H_
