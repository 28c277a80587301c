#include "worker/hooks/dead_event.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "google/protobuf/struct.pb.h"
#include "google/protobuf/util/json_util.h"

namespace penstock::worker_hooks {
namespace {

using google::protobuf::Value;

const Value& Member(const Value& object, const char* name) {
  const auto& members = object.struct_value().fields();
  const auto found = members.find(name);
  return found == members.end() ? Value::default_instance() : found->second;
}

std::optional<DeadEvent> ParseDeadEvent(std::string_view payload) {
  Value root;
  if (!google::protobuf::util::JsonStringToMessage(std::string(payload), &root).ok()) return std::nullopt;
  const Value& data = Member(root, "data");
  const auto text = [&](const char* name) { return Member(data, name).string_value(); };
  const std::optional<TaskId> task = TaskId::Parse(text("task_id"));
  if (!task) return std::nullopt;
  DeadEvent event = {
      .id = Member(root, "id").string_value(),
      .task_id = *task,
      .queue = text("queue"),
      .type = text("type"),
      .attempts = static_cast<int>(std::clamp(Member(data, "attempts").number_value(), 0.0, 1e9)),
      .unique_key = text("unique_key"),
      .key = text("key"),
      .group = text("group"),
      .dead_reason = text("dead_reason"),
      .error_type = Member(Member(data, "error"), "type").string_value(),
      .error_message = Member(Member(data, "error"), "message").string_value(),
      .dead_letter_queue = text("dead_letter_queue"),
  };
  for (const Value& tag : Member(data, "tags").list_value().values()) event.tags.push_back(tag.string_value());
  return event;
}

}  // namespace

RawHandler DeadEventHandler(DeadEventHook hook) {
  return [hook = std::move(hook)](TaskContext&, std::string_view payload) {
    const std::optional<DeadEvent> event = ParseDeadEvent(payload);
    if (!event) return Outcome::Reject({"payload", "the payload is not a dead event"});
    const absl::Status status = hook(*event);
    if (status.ok()) return Outcome::Done();
    return Outcome::Retry({absl::StatusCodeToString(status.code()), std::string(status.message())});
  };
}

}  // namespace penstock::worker_hooks
