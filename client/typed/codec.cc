#include "client/typed/codec.h"

#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/utf8.h"

namespace penstock {

absl::StatusOr<StepValue> ValueCodec<std::string>::Encode(const std::string& value, std::string_view content_type) {
  if (!api_json::IsJsonMediaType(content_type)) {
    return StepValue{value, std::string(IsUtf8(value) ? internal::kTextContentType : "")};
  }
  if (!IsUtf8(value)) return absl::InvalidArgumentError("the value is not UTF-8, which JSON requires");
  return StepValue{api_json::Quote(value), std::string(internal::kJsonContentType)};
}

absl::StatusOr<std::string> ValueCodec<std::string>::Decode(std::string_view data, std::string_view content_type) {
  if (!api_json::IsJsonMediaType(content_type)) return std::string(data);
  data = api_json::Trim(data);
  if (data.empty() || data == "null") return std::string();
  if (!data.starts_with('"') || !api_json::IsValid(data)) {
    return absl::InvalidArgumentError("the value is declared as JSON, but is not a string; read it as nlohmann::json");
  }
  return api_json::Unquote(data);
}

absl::StatusOr<StepValue> ValueCodec<NoPayload>::Encode(NoPayload) { return StepValue(); }

absl::StatusOr<NoPayload> ValueCodec<NoPayload>::Decode(std::string_view, std::string_view) { return NoPayload(); }

namespace internal {

absl::Status NameValue(std::string_view name, const absl::Status& error) {
  constexpr std::string_view kSubject = "value";
  std::string message(error.message());
  if (!message.starts_with(kSubject) && !message.starts_with("the value")) return error;
  return {error.code(), message.replace(message.find(kSubject), kSubject.size(), name)};
}

void SetPayload(absl::StatusOr<StepValue>&& payload, NewTask* task) {
  if (!payload.ok()) {
    task->payload_status = NameValue("payload", payload.status());
    return;
  }
  task->payload = std::move(payload->data);
  if (task->options.content_type.empty()) task->options.content_type = std::move(payload->content_type);
}

}  // namespace internal
}  // namespace penstock
