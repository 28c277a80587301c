#include "worker/relay/messages/mapping.h"

#include <algorithm>
#include <map>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "common/crypto/digest.h"
#include "common/names.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::relay::messages {
namespace {

// If the header is repeated, the last value applies.
std::string_view HeaderOr(const Message& message, const std::string& header, std::string_view fallback) {
  if (header.empty()) return fallback;
  for (const auto& [name, value] : message.headers) {
    if (!value.empty() && absl::EqualsIgnoreCase(name, header)) fallback = value;
  }
  return fallback;
}

void AddHeader(std::string name, std::string value, std::map<std::string, std::string>* headers) {
  CleanUtf8(&name);
  if (!IsUtf8(value)) {
    name += "-bin";
    value = absl::Base64Escape(value);
  }
  const auto [entry, added] = headers->try_emplace(std::move(name));
  if (!added) entry->second += ",";
  entry->second += value;
}

void RequireName(EntryReader& reader, const std::string& option, const std::string& name) {
  const std::string problem = name.empty() ? "is required" : ProblemOfName(name);
  reader.Require(problem.empty(), option, problem);
}

}  // namespace

void Mapping::Declare(OptionSet& set) {
  set.Text({.path = "queue", .what = "The queue of the tasks."}, &queue);
  set.Text({.path = "type", .what = "The type of the tasks."}, &type);
  set.Text({.path = "type_header", .what = "The header that overrides the type."}, &type_header);
  set.List({.path = "allowed_types", .what = "Patterns of the types that a header may select."}, &allowed_types);
  set.Text({.path = "group", .what = "The fairness group of the tasks."}, &group);
  set.Text({.path = "group_header", .what = "The header that overrides the group."}, &group_header);
  set.Bool({.path = "fifo", .what = "Run the tasks of each message key in order."}, &fifo);
  set.Text({.path = "key_header", .what = "The header that overrides the message key."}, &key_header);
  set.Text({.path = "content_type", .what = "The media type of messages that state none."}, &content_type);
  set.Text({.path = "rejects_queue", .what = "The queue for reports of invalid messages."}, &rejects_queue);
  set.Size({.path = "max_message_size", .what = "Larger messages are rejected."}, &max_message_size, 1, 16 << 20);
}

void Mapping::Validate(EntryReader& reader) {
  if (rejects_queue.empty()) rejects_queue = queue + ".rejects";
  RequireName(reader, "queue", queue);
  RequireName(reader, "rejects_queue", rejects_queue);
  if (!type.empty() || type_header.empty()) RequireName(reader, "type", type);
  reader.Require(allowed_types.empty() || !type_header.empty(), "allowed_types", "requires type_header");
  reader.Require(key_header.empty() || fifo, "key_header", "requires fifo: true");
  reader.Require(group.size() <= 256, "group", "must be at most 256 bytes");
  reader.Require(content_type.size() <= 128, "content_type", "must be at most 128 bytes");
}

absl::StatusOr<NewTask> Mapping::ToTask(const Message& message) const {
  if (message.size > max_message_size) {
    return absl::InvalidArgumentError(
        fmt::format("the message has {} bytes, but max_message_size is {}", message.size, max_message_size));
  }
  if (!message.problem.empty()) return absl::InvalidArgumentError(message.problem);

  NewTask task{.queue = queue, .type = std::string(HeaderOr(message, type_header, type)), .payload = message.body};
  if (task.type.empty()) return absl::InvalidArgumentError("the message has no header " + type_header);
  const auto allows = [&](const std::string& pattern) { return FitsPattern(pattern, task.type); };
  if (task.type != type && !allowed_types.empty() && std::none_of(allowed_types.begin(), allowed_types.end(), allows)) {
    return absl::InvalidArgumentError("allowed_types does not include " + task.type);
  }

  EnqueueOptions& options = task.options;
  options.group = HeaderOr(message, group_header, group);
  options.content_type = HeaderOr(message, "content-type", content_type);
  if (fifo) options.key = ToKey(HeaderOr(message, key_header, message.key));
  if (deduplicate > absl::ZeroDuration() && !message.id.empty()) {
    options.unique_key = ToKey(message.id);
    options.unique_window = deduplicate;
  }
  for (const auto& [name, value] : message.headers) {
    if (name != "penstock-key" && name != "penstock-key-bin") AddHeader(name, value, &options.headers);
  }
  if (!message.key.empty()) AddHeader("penstock-key", message.key, &options.headers);
  options.headers["penstock-origin"] = message.origin;
  return task;
}

std::string ToKey(std::string_view bytes) {
  if (bytes.size() <= 256 && IsUtf8(bytes)) return std::string(bytes);
  return "sha256:" + HexSha256(bytes);
}

}  // namespace penstock::relay::messages
