#include "worker/daemon/task_json.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/json/reader.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr const char* kPayloadNames[] = {"payload", "text",        "payloadText", "payload_text",
                                         "json",    "payloadJson", "payload_json"};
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

// Keeps the last of duplicate fields and map keys, which Protobuf would merge or reject.
absl::Status DropDuplicates(const google::protobuf::Descriptor& /*type*/, std::vector<api_json::Member>* members) {
  std::map<std::string, api_json::Member> by_name;
  for (api_json::Member& member : *members) {
    if (member.field != nullptr && member.field->is_map() && member.value.starts_with('{')) {
      member.value = api_json::JoinObject(api_json::SplitObject(member.value));
    }
    std::swap(by_name[member.name], member);
  }
  members->clear();
  for (auto& [name, member] : by_name) members->push_back(std::move(member));
  return absl::OkStatus();
}

bool IsJsonPayload(std::string_view name) { return name.ends_with("json") || name.ends_with("Json"); }

// Returns the name of the member that has the payload, if any, and removes those that are null beside it.
absl::StatusOr<std::string> SelectPayload(api_json::Object* task) {
  std::vector<std::string> names;
  for (const char* name : kPayloadNames) {
    if (task->contains(name)) names.emplace_back(name);
  }
  std::string selected;
  for (const std::string& name : names) {
    if ((*task)[name] == "null" && (names.size() > 1 || !IsJsonPayload(name))) {
      task->erase(name);
    } else if (!std::exchange(selected, name).empty()) {
      return absl::InvalidArgumentError("set only one of text, json and payload (Base64)");
    }
  }
  return selected;
}

}  // namespace

absl::StatusOr<v1::TaskSpec> ParseTaskJson(std::string_view text) {
  SkipSpace(&text);
  RETURN_IF_ERROR(api_json::CheckSyntax(text));
  if (!text.starts_with('{')) {
    return absl::InvalidArgumentError(R"(expected a JSON object such as {"queue": ..., "type": ..., "text": ...})");
  }
  api_json::Object task = api_json::SplitObject(text);
  ASSIGN_OR_RETURN(const std::string name, SelectPayload(&task));
  std::string payload, content_type;
  if (name == "text") {
    if (!task[name].starts_with('"')) return InvalidField("text", "must be a string; use json for other values");
    if (api_json::HasUnpairedSurrogate(task[name])) return InvalidField("text", "has an unpaired surrogate; use json");
    payload = api_json::Unquote(task[name]);
    task.erase(name);
  } else if (IsJsonPayload(name)) {
    payload = task[name];
    content_type = "application/json";
    task.erase(name);
  }
  v1::TaskSpec spec;
  std::string fields;
  RETURN_IF_ERROR(api_json::Rewrite(*v1::TaskSpec::descriptor(), api_json::JoinObject(task), DropDuplicates, &fields));
  RETURN_IF_ERROR(api_json::ReadMessage(fields, &spec));
  if (spec.content_type().empty() && !IsUtf8(spec.payload())) {
    return InvalidField("payload", "is Base64 for binary data, but has no content type; use text, or set contentType");
  }
  if (!payload.empty()) spec.set_payload(std::move(payload));
  if (spec.content_type().empty()) spec.set_content_type(content_type);
  if (const std::string problem = ProblemOfName(spec.queue()); !problem.empty()) return InvalidField("queue", problem);
  if (spec.has_workflow()) return spec;  // a graph has no type
  if (const std::string problem = ProblemOfName(spec.type()); !problem.empty()) return InvalidField("type", problem);
  return spec;
}

absl::StatusOr<v1::TaskSpec> ParseTaskOptions(std::string_view options, const std::string& queue,
                                              const std::string& type) {
  options = options.empty() ? "{}" : api_json::Trim(options);
  if (!options.starts_with('{') || !api_json::IsValid(options))
    return absl::InvalidArgumentError(R"(invalid options: expected a JSON object such as {"delay": "30s"})");
  api_json::Object task = api_json::SplitObject(options);
  for (const auto& [name, value] : task) {
    if (name == "queue" || name == "type" || std::count(std::begin(kPayloadNames), std::end(kPayloadNames), name) > 0) {
      return InvalidField(name, "is a separate argument; remove it from the options");
    }
  }
  if (const std::string problem = ProblemOfName(queue); !problem.empty()) return InvalidField("queue", problem);
  if (const std::string problem = ProblemOfName(type); !problem.empty()) return InvalidField("type", problem);
  const std::string quoted_queue = api_json::Quote(queue);
  const std::string quoted_type = api_json::Quote(type);
  task["queue"] = quoted_queue;
  task["type"] = quoted_type;
  return ParseTaskJson(api_json::JoinObject(task));
}

absl::Status EnqueueTasks(std::string_view text, TaskContext& context, size_t* offset) {
  std::string_view rest = text.substr(offset == nullptr ? 0 : *offset);
  for (SkipSpace(&rest); !rest.empty(); SkipSpace(&rest)) {
    const std::string_view before = text.substr(0, text.size() - rest.size());
    const std::string_view object = rest.starts_with('{') ? TakeValue(&rest) : rest;
    absl::StatusOr<v1::TaskSpec> task = ParseTaskJson(object);
    absl::Status status = task.status();
    if (status.ok()) status = context.EnqueueSpec(*std::move(task));
    if (!status.ok()) {
      return Annotate(status, fmt::format("line {}", 1 + std::count(before.begin(), before.end(), '\n')));
    }
    if (offset != nullptr) *offset = text.size() - rest.size();
  }
  return absl::OkStatus();
}

}  // namespace penstock
