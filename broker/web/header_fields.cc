#include "broker/web/header_fields.h"

#include <string>
#include <vector>

#include "common/access/policy.h"
#include "common/json/syntax.h"
#include "common/protobuf_compat.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "penstock/v1/source_service.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker::web {
namespace {

constexpr size_t kRequestIdBytesMax = 64;

std::vector<v1::TaskSpec*> TasksWithoutTrace(google::protobuf::Message* request) {
  std::vector<v1::TaskSpec*> tasks;
  if (auto* one = MessageAs<v1::EnqueueRequest>(request)) {
    if (one->has_task()) tasks.push_back(one->mutable_task());
  } else if (auto* many = MessageAs<v1::EnqueueManyRequest>(request)) {
    for (v1::TaskSpec& task : *many->mutable_tasks()) tasks.push_back(&task);
    for (v1::FollowingEnqueue& next : *many->mutable_following()) {
      for (v1::TaskSpec& task : *next.mutable_tasks()) tasks.push_back(&task);
    }
  } else if (auto* advance = MessageAs<v1::AdvanceCursorRequest>(request)) {
    for (v1::TaskSpec& task : *advance->mutable_tasks()) tasks.push_back(&task);
  }
  std::erase_if(tasks, [](const v1::TaskSpec* task) { return task->headers().contains("traceparent"); });
  return tasks;
}

}  // namespace

absl::Status ApplyIdempotencyKey(const HttpRequest& http, bool has_side_effects, google::protobuf::Message* request) {
  const auto invalid = [](std::string_view problem) { return InvalidField("Idempotency-Key", problem); };
  for (const auto& [name, value] : http.headers) {
    if (!has_side_effects || (name != "idempotency-key" && name != "x-idempotency-key")) continue;
    const auto* field = request->GetDescriptor()->FindFieldByName("request_id");
    if (field == nullptr) return invalid("this method does not support idempotency keys; remove the header");
    // The IETF draft quotes the key, and most clients do not.
    const bool quoted = value.starts_with('"') && value.ends_with('"') && api_json::IsValid(value) &&
                        !api_json::HasUnpairedSurrogate(value);
    std::string key = quoted ? api_json::Unquote(value) : value;
    if (key.empty() || !IsUtf8(key)) return invalid("expected a nonempty UTF-8 string, such as a UUID");
    if (key.size() > kRequestIdBytesMax) key = HashOfToken(key);
    const std::string given = request->GetReflection()->GetString(*request, field);
    if (!given.empty() && given != key) return invalid("differs from requestId or from another key; send only one");
    request->GetReflection()->SetString(request, field, key);
  }
  return absl::OkStatus();
}

absl::Status ApplyTraceContext(const HttpRequest& http, const TraceLimits& limits, google::protobuf::Message* request) {
  if (http.Header("traceparent").empty()) return absl::OkStatus();
  const std::vector<v1::TaskSpec*> tasks = TasksWithoutTrace(request);
  for (const std::string name : {"traceparent", "tracestate", "baggage"}) {
    // The W3C specifications allow dropping tracestate and baggage that exceed a limit.
    const bool required = name == "traceparent";
    const std::string value = required ? std::string(http.Header(name)) : http.JoinedHeader(name, ",");
    if (value.empty() || tasks.empty()) continue;
    if (!IsUtf8(value)) return InvalidField(name, "the header is not valid UTF-8");
    const size_t bytes = name.size() + value.size();
    if (request->ByteSizeLong() + bytes * tasks.size() > limits.message_bytes_max) {
      if (!required) continue;
      return FieldOverLimit(name, "the request is too large with this header in every task; send fewer tasks",
                            "limits.message");
    }
    for (v1::TaskSpec* task : tasks) {
      size_t total = bytes;
      for (const auto& header : task->headers()) total += header.first.size() + header.second.size();
      if (required || total <= limits.header_bytes_max) task->mutable_headers()->insert({name, value});
    }
  }
  return absl::OkStatus();
}

}  // namespace penstock::broker::web
