#ifndef PENSTOCK_WORKER_DAEMON_PUSH_REQUEST_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_REQUEST_H_

// Builds the request for a task.

#include <string_view>

#include "absl/status/statusor.h"
#include "worker/daemon/push/http_client.h"
#include "worker/daemon/push/options.h"
#include "worker/task_context.h"

namespace penstock::push {

// An error means that the task can never be sent: its URL is not allowed, or a header or its group is invalid.
absl::StatusOr<Request> BuildRequest(const Options& options, TaskContext& context, std::string_view payload);
// Adds the credentials and the signature.
absl::Status Authenticate(const Options& options, const TaskContext& context, CredentialSource& credentials,
                          Request* request);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_REQUEST_H_
