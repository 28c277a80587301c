#include "worker/daemon/environment.h"

#include <stdlib.h>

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
  return task;
}

}  // namespace

std::map<std::string, std::string> ConfiguredVariables(const CommandOptions& options) {
  std::map<std::string, std::string> variables;
  for (const char* name : {"PATH", "HOME", "LANG", "TZ", "TMPDIR"}) {
    if (const char* value = getenv(name)) variables[name] = value;
  }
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
                                        const RunFiles& files) {
  std::map<std::string, std::string> variables = ConfiguredVariables(options);
  const nlohmann::ordered_json about = AboutTask(context);
  for (const auto& [name, value] : about.items()) {
    if (value.is_structured()) continue;
    variables["PENSTOCK_" + VariableName(name)] = value.is_string() ? value.get<std::string>() : value.dump();
  }
  variables["PENSTOCK_TAGS"] = fmt::format("{}", fmt::join(context.tags(), "\n"));
  const auto add_header = [&](const std::string& name, const std::string& value) {
    return name.size() + 1 + value.size() <= kVariableBytesMax && variables.emplace(name, value).first->second == value;
  };
  for (const auto& [header, value] : context.headers()) {
    if (add_header("PENSTOCK_HEADER_" + VariableName(header), value)) continue;
    context.Warn("omitted-header",
                 "the program's environment lacks the header " + header +
                     ", which is too large or shares its variable's name; read it from PENSTOCK_TASK_FILE");
  }
  // Where OpenTelemetry's libraries and tools look for the trace that a program belongs to.
  for (const char* header : {"traceparent", "tracestate", "baggage"}) {
    const auto found = context.headers().find(header);
    if (found != context.headers().end()) add_header(VariableName(header), found->second);
  }
  variables["PENSTOCK_TASK_FILE"] = files.task_path();
  variables["PENSTOCK_CHECKPOINT_FILE"] = files.checkpoint_path();
  variables["PENSTOCK_ENQUEUE_FILE"] = files.tasks_path();
  if (options.payload_in_file) variables["PENSTOCK_PAYLOAD_FILE"] = files.payload_path();
  std::vector<std::string> texts;
  for (const auto& [name, value] : variables) texts.push_back(fmt::format("{}={}", name, value));
  return texts;
}

std::string TaskAsJson(const TaskContext& context) { return AboutTask(context).dump() + "\n"; }

}  // namespace penstock
