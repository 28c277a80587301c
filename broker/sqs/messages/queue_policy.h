#ifndef PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_POLICY_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_POLICY_H_

// Edits the queue attribute Policy, which is stored but not enforced. An empty string means no policy.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

bool HasDenyStatement(std::string_view policy);
absl::StatusOr<std::string> EditPolicy(std::string_view policy, const sqs_api::AddPermissionRequest& request);
absl::StatusOr<std::string> EditPolicy(std::string_view policy, const sqs_api::RemovePermissionRequest& request);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_QUEUE_POLICY_H_
