#include "broker/core/events/cloud_event.h"

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/strip.h"
#include "broker/core/flows/json_values.h"
#include "broker/model/queue_metadata.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/text.h"
#include "common/unavailable_result.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::events {
namespace {

constexpr std::string_view kTypePrefix = "penstock.task.";
constexpr size_t kResultBytesMax = 64 << 10;

// Omits an empty string.
void AppendString(std::string_view name, std::string_view value, std::string* json) {
  if (!value.empty()) *json += fmt::format(R"(,"{}":{})", name, api_json::QuoteLossy(value));
}

std::string_view FindHeader(const v1::TaskSpec& spec, const std::string& name) {
  const auto header = spec.headers().find(name);
  return header == spec.headers().end() ? std::string_view() : std::string_view(header->second);
}

void AppendTagsAndKeys(const v1::TaskSpec& spec, std::string* json) {
  for (int i = 0; i < spec.tags_size(); ++i) {
    json->append(i == 0 ? R"(,"tags":[)" : ",").append(api_json::QuoteLossy(spec.tags(i)));
  }
  if (!spec.tags().empty()) *json += ']';
  const std::string_view unique_key = spec.unique_key().key();
  AppendString("unique_key", unique_key.empty() ? FindHeader(spec, kFormerUniqueKeyHeader) : unique_key, json);
  AppendString("key", spec.key(), json);
  AppendString("group", spec.group(), json);
}

void AppendResult(const TaskEnd& end, std::string* json) {
  if (IsUnavailableResult(end.content_type)) {
    *json += R"(,"result_unavailable":true)";
    return;
  }
  AppendString("result_content_type", end.content_type, json);
  const std::string_view type = end.content_type;
  const bool textual = type.empty() || api_json::IsTextMediaType(type) || api_json::MentionsJson(type);
  std::string value;
  if (end.result.size() > kResultBytesMax) {
    *json += R"(,"result_omitted":true)";
  } else if (textual && flows::AppendAsJson(end.result, end.content_type, &value).ok()) {
    *json += fmt::format(R"(,"result":{})", value);
  } else {
    *json += fmt::format(R"(,"result_base64":"{}")", absl::Base64Escape(ToAbsl(end.result)));
  }
}

}  // namespace

std::string_view EventType(State state) {
  if (state == State::kCompleted) return "penstock.task.completed";
  if (state == State::kCancelled) return "penstock.task.cancelled";
  return "penstock.task.dead";
}

bool IsEventType(std::string_view type) {
  return type == EventType(State::kCompleted) || type == EventType(State::kCancelled) ||
         type == EventType(State::kDead);
}

std::string ToJson(const CloudEvent& event) {
  const TaskEnd& end = event.end;
  const std::string_view type = EventType(end.state);
  // The names of queues and types contain nothing that JSON or a URI path would have to escape.
  std::string json = fmt::format(
      R"({{"specversion":"1.0","id":"{0}","source":"/penstock/queues/{1}","type":"{2}","subject":"{3}","time":"{4}",)"
      R"("datacontenttype":"application/json",)"
      R"("data":{{"task_id":"{3}","queue":"{1}","type":"{5}","state":"{6}","attempts":{7})",
      event.id, event.queue, type, end.task.ToString(),
      absl::FormatTime("%Y-%m-%dT%H:%M:%E6SZ", ToTime(event.wall_time), absl::UTCTimeZone()), end.type,
      type.substr(kTypePrefix.size()), end.attempts);
  const v1::TaskSpec& spec = event.spec != nullptr ? *event.spec : v1::TaskSpec::default_instance();
  AppendTagsAndKeys(spec, &json);
  if (end.state == State::kDead) {
    const std::string& reason = v1::DeadReason_Name(static_cast<v1::DeadReason>(end.reason));
    AppendString("dead_reason", absl::AsciiStrToLower(absl::StripPrefix(reason, "DEAD_REASON_")), &json);
  }
  AppendString("dead_letter_queue", end.dead_letter_queue, &json);
  AppendString("cancel_reason", event.cancel_reason, &json);
  if (!event.error_type.empty() || !event.error_message.empty()) {
    json += fmt::format(R"(,"error":{{"type":{},"message":{}}})", api_json::QuoteLossy(event.error_type),
                        api_json::QuoteLossy(event.error_message));
  }
  if (event.include_result && end.state == State::kCompleted) AppendResult(end, &json);
  json += '}';
  for (const char* name : {"traceparent", "tracestate"}) AppendString(name, FindHeader(spec, name), &json);
  json += '}';
  return json;
}

}  // namespace penstock::broker::events
