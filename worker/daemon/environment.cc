#include "worker/daemon/environment.h"

#include <stdlib.h>
#include <unistd.h>

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/time/time.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "nlohmann/json.hpp"

namespace penstock {
namespace {

// The kernel starts no program with a longer variable: 128 KiB, with its name and the zero byte.
constexpr size_t kVariableBytesMax = (128 << 10) - 1;

// What of a header's name a shell can read in a variable's: "penstock-tick" becomes PENSTOCK_TICK.
std::string VariableName(std::string_view header) {
  std::string name;
  for (const char c : header) {
    const bool lower = c >= 'a' && c <= 'z';
    const bool kept = (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
    name += lower ? static_cast<char>(c - 'a' + 'A') : kept ? c : '_';
  }
  return name;
}

bool IsInheritedVariable(std::string_view name) {
  return name == "PATH" || name == "HOME" || name == "TZ" || name == "TMPDIR" || name == "LANG" || name == "LANGUAGE" ||
         name.starts_with("LC_");
}

std::string LeadingVariableName(std::string_view text) {
  const auto in_name = [](char c) { return c == '_' || absl::ascii_isalnum(static_cast<unsigned char>(c)); };
  return {text.begin(), std::find_if_not(text.begin(), text.end(), in_name)};
}

// What a program is told of its task, in its file and, but for lists and maps, in variables.
nlohmann::ordered_json AboutTask(const TaskContext& context) {
  nlohmann::ordered_json task = {
      {"task_id", context.id().ToString()},
      {"queue", context.queue()},
      {"type", context.type()},
      {"attempt", context.attempt()},
      {"max_attempts", context.max_attempts()},
      {"fencing_token", std::to_string(context.fencing_token())},  // too large for many readers of numbers
      {"content_type", context.content_type()},
      {"create_time", absl::ToUnixSeconds(context.create_time())},
      {"key", context.key()},
      {"group", context.group()},
      {"tags", context.tags()},
      {"headers", context.headers()},
  };
  if (context.deadline() != absl::InfiniteFuture()) task["deadline"] = absl::ToUnixSeconds(context.deadline());
  if (const std::optional<TaskParent>& parent = context.parent()) {
    task["parent_task_id"] = parent->id.ToString();
    task["parent_step"] = parent->step;
    if (parent->index) task["parent_index"] = *parent->index;
  }
  for (const File& file : context.files()) {
    task["files"].push_back(nlohmann::ordered_json{{"name", file.name},
                                                   {"content_type", file.content_type},
                                                   {"size", file.size},
                                                   {"sha256", file.sha256},
                                                   {"file_id", file.file_id}});
  }
  return task;
}

}  // namespace

absl::StatusOr<std::string> ExpandVariables(std::string_view value) {
  std::string expanded;
  while (!value.empty()) {
    if (value.starts_with("$${")) {
      expanded += "${";
      value.remove_prefix(3);
    } else if (value.starts_with("${")) {
      const std::string name = LeadingVariableName(value.substr(2));
      if (name.empty() || !value.substr(2 + name.size()).starts_with('}')) {
        return absl::InvalidArgumentError("has an invalid reference; write ${NAME}, or $${ for a literal ${");
      }
      const char* const found = getenv(name.c_str());
      if (found == nullptr) {
        return absl::InvalidArgumentError("refers to ${" + name + "}, which is not set in the worker's environment");
      }
      expanded += found;
      value.remove_prefix(name.size() + 3);
    } else {
      if (const std::string name = value.starts_with('$') ? LeadingVariableName(value.substr(1)) : "";
          IsInheritedVariable(name)) {
        return absl::InvalidArgumentError(fmt::format("contains ${0}, which is not expanded; write ${{{0}}}", name));
      }
      expanded += value.front();
      value.remove_prefix(1);
    }
  }
  return expanded;
}

std::map<std::string, std::string> ConfiguredVariables(const CommandOptions& options) {
  std::map<std::string, std::string> variables;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const size_t equals = text.find('=');
    if (equals != std::string_view::npos && IsInheritedVariable(text.substr(0, equals))) {
      variables.emplace(text.substr(0, equals), text.substr(equals + 1));
    }
  }
  if (!options.endpoint.empty()) variables["PENSTOCK_ENDPOINT"] = options.endpoint;
  for (const auto& [name, value] : options.environment) {
    if (value) {
      variables[name] = *value;
    } else if (variables.erase(name) == 0) {
      variables[name] = "";  // there was nothing to take away
    }
  }
  return variables;
}

std::vector<std::string> VariablesOfRun(const CommandOptions& options, const TaskContext& context,
                                        const RunFiles& files, const FileDirectories& directories) {
  std::map<std::string, std::string> variables = ConfiguredVariables(options);
  const nlohmann::ordered_json about = AboutTask(context);
  for (const auto& [name, value] : about.items()) {
    if (value.is_structured()) continue;
    variables["PENSTOCK_" + VariableName(name)] = value.is_string() ? value.get<std::string>() : value.dump();
  }
  variables["PENSTOCK_TAGS"] = fmt::format("{}", fmt::join(context.tags(), "\n"));
  const auto add_header = [&](const std::string& name, const std::string& value) {
    if (name.size() + 1 + value.size() <= kVariableBytesMax) variables.emplace(name, value);
  };
  std::multimap<std::string, const std::string*> headers;
  for (const auto& [header, value] : context.headers()) headers.emplace(VariableName(header), &value);
  for (const auto& [name, value] : headers) {
    // With colliding names, the program could not tell which header it has read.
    if (headers.count(name) == 1) add_header("PENSTOCK_HEADER_" + name, *value);
  }
  // Where OpenTelemetry's libraries and tools look for the trace that a program belongs to.
  for (const char* header : {"traceparent", "tracestate", "baggage"}) {
    const auto found = context.headers().find(header);
    if (found != context.headers().end()) add_header(VariableName(header), found->second);
  }
  variables["PENSTOCK_TASK_FILE"] = files.task_path();
  variables["PENSTOCK_CHECKPOINT_FILE"] = files.checkpoint_path();
  variables["PENSTOCK_ENQUEUE_FILE"] = files.tasks_path();
  variables["PENSTOCK_INPUT_DIR"] = directories.input();
  variables["PENSTOCK_OUTPUT_DIR"] = directories.output();
  if (options.payload_in_file) variables["PENSTOCK_PAYLOAD_FILE"] = files.payload_path();
  std::vector<std::string> texts;
  for (const auto& [name, value] : variables) texts.push_back(fmt::format("{}={}", name, value));
  return texts;
}

std::string TaskAsJson(const TaskContext& context) { return AboutTask(context).dump() + "\n"; }

}  // namespace penstock
