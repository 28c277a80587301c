#include "broker/web/untyped_binary.h"

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/algorithm/container.h"
#include "common/protobuf_compat.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::web {
namespace {

// The path of the first such payload in any task of the message, including steps and follow-up tasks.
std::optional<std::string> FindUntypedPayload(const google::protobuf::Message& message) {
  if (const auto* task = MessageAs<v1::TaskSpec>(&message)) {
    if (task->content_type().empty() && !IsUtf8(task->payload())) return "payload";
    if (task->signal().content_type().empty() && !IsUtf8(task->signal().data())) return "signal.data";
    if (!task->has_workflow()) return std::nullopt;
  }
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  std::vector<const google::protobuf::FieldDescriptor*> fields;
  reflection.ListFields(message, &fields);
  for (const google::protobuf::FieldDescriptor* field : fields) {
    if (field->message_type() == nullptr || field->is_map()) continue;
    if (!field->is_repeated()) {
      const auto path = FindUntypedPayload(reflection.GetMessage(message, field));
      if (path) return fmt::format("{}.{}", field->name(), *path);
      continue;
    }
    for (int i = 0; i < reflection.FieldSize(message, field); ++i) {
      const auto path = FindUntypedPayload(reflection.GetRepeatedMessage(message, field, i));
      if (path) return fmt::format("{}[{}].{}", field->name(), i, *path);
    }
  }
  return std::nullopt;
}

absl::Status UntypedBinaryError(std::string_view path, std::string_view text_field) {
  return InvalidField(path, fmt::format("is Base64 for binary data, but has no content type; send text in {}, or set "
                                        "contentType, such as application/octet-stream",
                                        text_field));
}

}  // namespace

absl::Status RejectUntypedBinary(const google::protobuf::Message& request) {
  if (const auto* signal = MessageAs<v1::SignalTaskRequest>(&request)) {
    const bool untyped = signal->value().content_type().empty() && !IsUtf8(signal->value().data());
    return untyped ? UntypedBinaryError("value.data", "dataText") : absl::OkStatus();
  }
  if (const auto* update = MessageAs<v1::UpdateTaskRequest>(&request)) {
    const auto& paths = update->update_mask().paths();
    if (!paths.empty() && !absl::c_linear_search(paths, "payload")) return absl::OkStatus();
  }
  const std::optional<std::string> path = FindUntypedPayload(request);
  if (!path) return absl::OkStatus();
  return UntypedBinaryError(*path, path->ends_with("payload") ? "payloadText" : "dataText");
}

}  // namespace penstock::broker::web
