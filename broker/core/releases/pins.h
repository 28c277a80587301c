#ifndef PENSTOCK_BROKER_CORE_RELEASES_PINS_H_
#define PENSTOCK_BROKER_CORE_RELEASES_PINS_H_

// Choosing the release of a task: at its first step, and when an operator moves it.

#include <string_view>

#include "absl/status/statusor.h"
#include "broker/core/flows/env.h"

namespace penstock::broker::releases {

// The type of a started handler of this queue and type, pinned to `release` unless that is empty.
absl::StatusOr<TypeId> StartedType(flows::Env& env, QueueId queue, TypeId type, std::string_view release);

// The type for Lifecycle::NoteStep. For a first step, it names the release of the task's worker.
absl::StatusOr<TypeId> TypeAtStep(flows::Env& env, const Lease& lease);

absl::StatusOr<UpdateReply> SetRelease(flows::Env& env, const SetReleaseCommand& command);

}  // namespace penstock::broker::releases

#endif  // PENSTOCK_BROKER_CORE_RELEASES_PINS_H_
