#ifndef PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
#define PENSTOCK_WORKER_UNKNOWN_FIELDS_H_

#include "absl/status/status.h"
#include "client/typed/json_document.h"
#include "worker/task_context.h"

namespace google::protobuf {
class Message;
}

namespace penstock {

// What happens if a payload has data that the handler's message or struct cannot represent.
enum class UnknownFields {
  kDefault,  // an unknown enum name fails the attempt, so that an upgraded worker gets the retry; fields are ignored
  kIgnore,   // both are ignored
  kReject,   // both make the task dead
};

namespace internal {

// Applies the policy to what a decoder has found. `message`, if not null, is searched for unknown binary fields too.
absl::Status CheckUnknownData(const TaskContext& context, UnknownFields policy, const UnknownData& unknown,
                              const google::protobuf::Message* message = nullptr);
// Whether another worker may be able to decode the payload after this error of CheckUnknownData.
bool NeedsUpgradedWorker(const absl::Status& error);

}  // namespace internal
}  // namespace penstock

#endif  // PENSTOCK_WORKER_UNKNOWN_FIELDS_H_
