#ifndef PENSTOCK_WORKER_DAEMON_PUSH_RESPONSE_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_RESPONSE_H_

// Turns a response into the outcome of the attempt.

#include <optional>
#include <string>

#include "absl/time/time.h"
#include "worker/daemon/push/http_client.h"
#include "worker/daemon/push/options.h"
#include "worker/outcome.h"
#include "worker/task_context.h"

namespace penstock::push {

// Reads seconds or an HTTP date, and caps the delay at one day. Absent if the text is invalid or not in the future.
std::optional<absl::Duration> ParseRetryAfter(const std::string& text, absl::Time now);

// For a 2xx status. The endpoint has done its work, so no problem with the body may cause another attempt.
Outcome CompletionOf(Response response, TaskContext& context);
// For any other status. `outage`: a status 503 concerns the endpoint, and not only this task.
Outcome FailureOf(const Options& options, const Request& request, const Response& response, bool outage);
// For an error of HttpClient::Post.
Outcome FailureOf(const Url& url, const absl::Status& status);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_RESPONSE_H_
