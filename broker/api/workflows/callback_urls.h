#ifndef PENSTOCK_BROKER_API_WORKFLOWS_CALLBACK_URLS_H_
#define PENSTOCK_BROKER_API_WORKFLOWS_CALLBACK_URLS_H_

// A callback URL ends with a token: the task ID, a dot, and the sealed IDs of the task and the callback. The plain ID
// selects the partition whose key verifies the rest.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/api/api.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::workflows {

// Below the web port's URL.
inline constexpr std::string_view kCallbacksPath = "callbacks/";

std::string CallbackToken(const SigningKey& key, TaskId task, uint64_t callback_id);
// Returns a request without an outcome. NotFound: the token is invalid. Unavailable: this follower has no key yet.
absl::StatusOr<v1::FinishCallbackRequest> ReadCallbackToken(const Api& front, std::string_view token);

}  // namespace penstock::broker::workflows

#endif  // PENSTOCK_BROKER_API_WORKFLOWS_CALLBACK_URLS_H_
