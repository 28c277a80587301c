#include "worker/daemon/push/request.h"

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/daemon/push/aws_signature.h"
#include "worker/daemon/push/headers.h"
#include "worker/daemon/push/signature.h"

namespace penstock::push {
namespace {

// Ignores case, as HTTP does. Null if the task has no such header.
const std::string* FindTaskHeader(const TaskContext& context, absl::string_view name) {
  for (const auto& [key, value] : context.headers()) {
    if (absl::EqualsIgnoreCase(key, name)) return &value;
  }
  return nullptr;
}

absl::StatusOr<Url> TargetOf(const Options& options, TaskContext& context) {
  const std::string* const text = FindTaskHeader(context, "penstock-url");
  if (options.url) {
    if (text != nullptr) context.Log("the header penstock-url has no effect, because the handler has a fixed url");
    return *options.url;
  }
  if (text == nullptr) return absl::InvalidArgumentError("the task needs the header penstock-url");
  absl::StatusOr<Url> url = Url::Parse(*text);
  if (!url.ok()) return Annotate(url.status(), "penstock-url");
  const auto matches = [&url](const UrlPattern& pattern) { return pattern.Matches(*url); };
  if (std::any_of(options.allow.begin(), options.allow.end(), matches)) return url;
  return absl::PermissionDeniedError(fmt::format("penstock-url ({}/...) matches no entry of allow", url->Origin()));
}

absl::Status AddTaskHeaders(const Options& options, TaskContext& context, std::vector<std::string>* headers) {
  const auto add = [headers](std::string_view name, std::string_view value) {
    if (!IsHeaderValue(value))
      return absl::InvalidArgumentError(fmt::format("cannot send the header {}: it contains control characters", name));
    headers->push_back(HeaderLine(name, value));
    return absl::OkStatus();
  };
  const std::string_view content_type = context.content_type();
  RETURN_IF_ERROR(add("Content-Type", content_type.empty() ? "application/octet-stream" : content_type));
  RETURN_IF_ERROR(add("Penstock-Task-Id", context.id().ToString()));
  RETURN_IF_ERROR(add("Penstock-Queue", context.queue()));
  RETURN_IF_ERROR(add("Penstock-Type", context.type()));
  RETURN_IF_ERROR(add("Penstock-Attempt", std::to_string(context.attempt())));
  RETURN_IF_ERROR(add("Penstock-Fencing-Token", std::to_string(context.fencing_token())));
  for (const std::string& name : options.forward_headers) {
    if (const std::string* value = FindTaskHeader(context, name)) RETURN_IF_ERROR(add(name, *value));
  }
  for (const std::string& name : options.trace_headers) {
    const std::string* value = FindTaskHeader(context, name);
    if (value == nullptr) continue;
    // Tracing never fails a task.
    if (const absl::Status added = add(name, *value); !added.ok()) context.Log(std::string(added.message()));
  }
  return absl::OkStatus();
}

bool IsPlainFileName(const std::string& name) {
  return !name.empty() && name.front() != '.' && name.find('/') == std::string::npos && IsHeaderValue(name);
}

absl::Status AddWebhookHeaders(const Options& options, const TaskContext& context, Request* request) {
  // Another installation can have the same task IDs.
  const std::string id =
      fmt::format("msg_{}_{}", context.id().ToString(), absl::ToUnixMicros(context.stable_create_time()));
  const int64_t timestamp = absl::ToUnixSeconds(WallNow());
  request->headers.push_back(HeaderLine("webhook-id", id));
  request->headers.push_back(HeaderLine("webhook-timestamp", std::to_string(timestamp)));
  const std::string path =
      options.secret_dir.empty() ? options.secret_file : options.secret_dir + "/" + context.group();
  if (path.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::vector<std::string> keys, ReadSigningKeys(path));
  const std::string signatures = SignWebhook(keys, id, timestamp, request->body);
  request->headers.push_back(HeaderLine("webhook-signature", signatures));
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<Request> BuildRequest(const Options& options, TaskContext& context, std::string_view payload) {
  Request request;
  ASSIGN_OR_RETURN(request.url, TargetOf(options, context));
  if (!options.secret_dir.empty() && !IsPlainFileName(context.group())) {
    return absl::InvalidArgumentError(
        "the task needs a group that names a file in secret_dir, without '/' or a leading '.'");
  }
  RETURN_IF_ERROR(AddTaskHeaders(options, context, &request.headers));
  for (const auto& [name, value] : options.headers) request.headers.push_back(HeaderLine(name, value));
  request.body = payload;
  request.response_bytes_max = context.result_bytes_max();
  request.at_most_once = context.max_attempts() == 1;
  return request;
}

absl::Status Authenticate(const Options& options, const TaskContext& context, CredentialSource& credentials,
                          Request* request) {
  ASSIGN_OR_RETURN(request->credentials, credentials.Get(context.stop_token()));
  RETURN_IF_ERROR(AddWebhookHeaders(options, context, request));
  if (!options.aws_region.empty()) {
    SignForAws(options, WallNow(), request);
  } else if (options.has_token()) {
    request->headers.push_back(HeaderLine(options.token_header, options.token_prefix + request->credentials.token));
  }
  return absl::OkStatus();
}

}  // namespace penstock::push
