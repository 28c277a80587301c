#include "worker/daemon/task_json.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "google/protobuf/util/json_util.h"
#include "nlohmann/json.hpp"

namespace penstock {
namespace {

constexpr std::string_view kSpace = " \t\r\n";
constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";

// Byte order marks are blanks wherever they stand: files that have one are put together.
void SkipSpace(std::string_view* text) {
  while (true) {
    text->remove_prefix(std::min(text->find_first_not_of(kSpace), text->size()));
    if (!text->starts_with(kByteOrderMark)) return;
    text->remove_prefix(kByteOrderMark.size());
  }
}

// Takes the value that `text` begins with; all of the text if that has no end. Checks no more than it needs to find it.
std::string_view TakeValue(std::string_view* text) {
  size_t size = 0;
  int depth = 0;
  bool in_string = false;
  for (bool ended = false; !ended && size < text->size(); ++size) {
    const char c = (*text)[size];
    if (in_string) {
      if (c == '\\') ++size;
      in_string = c != '"';
      ended = !in_string && depth == 0;
    } else if (c == '"') {
      in_string = true;
    } else if (c == '{' || c == '[') {
      ++depth;
    } else if (c == '}' || c == ']') {
      ended = --depth == 0;
      if (depth < 0) break;  // the end of what a word stands in
    } else if (depth == 0 && (c == ',' || c == ':' || kSpace.find(c) != std::string_view::npos)) {
      break;  // the end of a word
    }
  }
  const std::string_view value = text->substr(0, size);
  text->remove_prefix(value.size());
  return value;
}

// What stands behind a name in an object, as it was written. Of several the last, as in the parsed object. REQUIRES:
// `object` is valid JSON and has the name.
std::string_view MemberAsWritten(std::string_view object, std::string_view name) {
  std::string_view found;
  while (true) {
    object.remove_prefix(1);  // '{' or ','
    SkipSpace(&object);
    const std::string_view key = TakeValue(&object);
    SkipSpace(&object);
    object.remove_prefix(1);  // ':'
    SkipSpace(&object);
    const std::string_view value = TakeValue(&object);
    if (nlohmann::json::parse(key).get_ref<const std::string&>() == name) found = value;
    SkipSpace(&object);
    if (object.starts_with('}')) return found;
  }
}

}  // namespace

absl::StatusOr<v1::TaskSpec> ParseTaskJson(std::string_view text) {
  SkipSpace(&text);
  nlohmann::json task = nlohmann::json::parse(text, nullptr, false);
  if (!task.is_object()) {
    return absl::InvalidArgumentError(R"(is no JSON object; write {"queue": ..., "type": ..., "text": ...})");
  }
  const auto given = task.contains("payload") + task.contains("text") + task.contains("json");
  if (given > 1) return absl::InvalidArgumentError("set one of text, json and payload (Base64)");
  std::string payload, content_type;
  if (const auto found = task.find("text"); found != task.end()) {
    if (!found->is_string()) return InvalidField("text", "must be a string");
    payload = found->get<std::string>();
    task.erase(found);
  } else if (const auto json = task.find("json"); json != task.end()) {
    payload = MemberAsWritten(text, "json");
    content_type = "application/json";
    task.erase(json);
  }
  v1::TaskSpec spec;
  if (const auto status = google::protobuf::util::JsonStringToMessage(task.dump(), &spec); !status.ok()) {
    return absl::InvalidArgumentError(std::string(status.message()));
  }
  if (!payload.empty()) spec.set_payload(std::move(payload));
  if (spec.content_type().empty()) spec.set_content_type(content_type);
  if (const std::string problem = ProblemOfName(spec.queue()); !problem.empty()) return InvalidField("queue", problem);
  if (const std::string problem = ProblemOfName(spec.type()); !problem.empty()) return InvalidField("type", problem);
  return spec;
}

absl::StatusOr<v1::TaskSpec> ParseTaskOptions(std::string_view options, const std::string& queue,
                                              const std::string& type) {
  nlohmann::json task = options.empty() ? nlohmann::json::object() : nlohmann::json::parse(options, nullptr, false);
  if (!task.is_object()) return absl::InvalidArgumentError(R"(the options are no JSON object; write {"delay": "30s"})");
  for (const char* name : {"queue", "type", "payload", "text", "json"}) {
    if (task.contains(name)) return InvalidField(name, "is given apart from the options");
  }
  if (const std::string problem = ProblemOfName(queue); !problem.empty()) return InvalidField("queue", problem);
  if (const std::string problem = ProblemOfName(type); !problem.empty()) return InvalidField("type", problem);
  task["queue"] = queue;
  task["type"] = type;
  return ParseTaskJson(task.dump());
}

absl::Status EnqueueTasks(std::string_view text, TaskContext& context) {
  std::string_view rest = text;
  for (SkipSpace(&rest); !rest.empty(); SkipSpace(&rest)) {
    const std::string_view before = text.substr(0, text.size() - rest.size());
    const std::string_view object = rest.starts_with('{') ? TakeValue(&rest) : rest;
    absl::StatusOr<v1::TaskSpec> task = ParseTaskJson(object);
    absl::Status status = task.status();
    if (status.ok()) status = context.EnqueueSpec(*std::move(task));
    if (!status.ok()) {
      return Annotate(status, fmt::format("line {}", 1 + std::count(before.begin(), before.end(), '\n')));
    }
  }
  return absl::OkStatus();
}

}  // namespace penstock
