#include "client/cli/workflow/definition.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "client/cli/help.h"
#include "client/cli/json_payload.h"
#include "client/cli/output.h"
#include "client/cli/workflow/graph_lint.h"
#include "client/cli/workflow/placeholders.h"
#include "client/cli/workflow/task_options.h"
#include "client/cli/workflow/yaml_document.h"
#include "client/proto_time.h"
#include "common/input.h"
#include "common/status.h"
#include "common/units.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

using Keys = std::vector<std::string>;

bool HasKey(const Keys& keys, const std::string& key) { return std::find(keys.begin(), keys.end(), key) != keys.end(); }

// Rejects unknown keys. Those that start with "x-" can hold anchors.
absl::Status CheckKeys(const YamlNode& map, const Keys& keys, const Keys& task_options) {
  for (const YamlEntry& entry : map.entries) {
    if (HasKey(keys, entry.key) || HasKey(task_options, entry.key) || entry.key.starts_with("x-")) continue;
    Keys all = keys;
    all.insert(all.end(), task_options.begin(), task_options.end());
    const std::string nearest = Nearest(entry.key, all);
    const std::string hint =
        nearest.empty() ? "expected one of " + absl::StrJoin(all, ", ") : fmt::format("did you mean {}?", nearest);
    return ErrorAtKey(entry, fmt::format("unknown key '{}'; {}", entry.key, hint));
  }
  return absl::OkStatus();
}

absl::Status CheckExclusive(const YamlNode& map, const Keys& keys) {
  const YamlEntry* first = nullptr;
  for (const YamlEntry& entry : map.entries) {
    if (!HasKey(keys, entry.key)) continue;
    if (first != nullptr) return ErrorAtKey(entry, fmt::format("use either {} or {}, not both", first->key, entry.key));
    first = &entry;
  }
  return absl::OkStatus();
}

// The API would take an empty string for an absent field.
absl::Status ReadName(const YamlEntry& entry, std::string* out) {
  ASSIGN_OR_RETURN(*out, ReadString(entry.value, entry.key));
  return out->empty() ? ErrorAt(entry.value, entry.key + ": the value is empty") : absl::OkStatus();
}

absl::Status ReadDuration(const YamlEntry& entry, google::protobuf::Duration* out) {
  ASSIGN_OR_RETURN(const std::string text, ReadString(entry.value, entry.key));
  const absl::StatusOr<absl::Duration> duration = ParseDuration(text);
  if (!duration.ok()) return ErrorAt(entry.value, fmt::format("{}: {}", entry.key, ToStd(duration.status().message())));
  SetProto(*duration, out);
  return absl::OkStatus();
}

// Handles every key of a step except `workflow` and the task options.
absl::Status ReadStepField(const YamlEntry& entry, v1::WorkflowStep* step) {
  const std::string& key = entry.key;
  if (key == "type") return ReadName(entry, step->mutable_task()->mutable_type());
  if (key == "signal") return ReadName(entry, step->mutable_signal());
  if (key == "sleep") return ReadDuration(entry, step->mutable_sleep());
  if (key == "timeout") return ReadDuration(entry, step->mutable_timeout());
  if (key == "depends_on") return ReadStrings(entry, step->mutable_depends_on());
  if (key == "files_from") return ReadStrings(entry, step->mutable_files_from());
  if (key == "input") return ReadName(entry, step->mutable_input());
  if (key == "inputs") return ReadStringMap(entry, step->mutable_inputs());
  if (key == "for_each") return ReadName(entry, step->mutable_for_each());
  if (key == "when") {
    v1::WorkflowStep::When when = v1::WorkflowStep::WHEN_UNSPECIFIED;
    v1::WorkflowStep::When_Parse("WHEN_" + absl::AsciiStrToUpper(entry.value.text), &when);
    if (when == v1::WorkflowStep::WHEN_UNSPECIFIED)
      return ErrorAt(entry.value, "when: expected success, failure or always");
    step->set_when(when);
  } else if (key == "allow_failure") {
    ASSIGN_OR_RETURN(const bool allowed, ReadBool(entry));
    step->set_allow_failure(allowed);
  } else if (key == "max_failures") {
    const absl::StatusOr<uint64_t> count = ParseCount(entry.value.text);
    if (!count.ok() || *count > 1'000'000)
      return ErrorAt(entry.value, "max_failures: expected a number from 0 to 1000000");
    step->set_max_failures(static_cast<uint32_t>(*count));
  }
  return absl::OkStatus();
}

// Each `path` is the API's path of the message that is being filled.
class DefinitionReader {
 public:
  DefinitionReader(SourceMap* sources, std::vector<std::string>* warnings) : sources_(*sources), warnings_(warnings) {}

  absl::Status ReadRoot(const YamlNode& root, v1::TaskSpec* task) {
    Keys keys = graph_keys_;
    keys.emplace_back("literal");
    RETURN_IF_ERROR(CheckKeys(root, keys, options_.keys()));
    if (const YamlNode* const steps = root.Find("steps")) RETURN_IF_ERROR(CheckPlaceholders(root, *steps, warnings_));
    RETURN_IF_ERROR(ReadOptions(root, "task", task));
    return ReadGraph(root, "task.workflow", task->mutable_workflow());
  }

 private:
  // The broker has the same limit, but cannot even parse a request that is far beyond it.
  static constexpr int kDepthMax = 16;

  absl::Status ReadOptions(const YamlNode& map, const std::string& path, v1::TaskSpec* task) {
    RETURN_IF_ERROR(CheckExclusive(map, {"delay", "run_at"}));
    RETURN_IF_ERROR(CheckExclusive(map, {"payload", "payload_base64"}));
    for (const YamlEntry& entry : map.entries) {
      if (!HasKey(options_.keys(), entry.key)) continue;
      ASSIGN_OR_RETURN(const std::string field, options_.Read(entry, task));
      Record(path, field, entry);
      // The broker may reject retry_policy or unique_key as a whole.
      if (const size_t dot = field.find('.'); dot != std::string::npos) Record(path, field.substr(0, dot), entry);
    }
    return ResolveContentType(map, task);
  }

  absl::Status ReadGraph(const YamlNode& map, const std::string& path, v1::Workflow* graph) {
    sources_.Add(path, map.Where(), "workflow");
    for (const YamlEntry& entry : map.entries) {
      if (entry.key == "name" || entry.key == "output") {
        RETURN_IF_ERROR(ReadName(entry, entry.key == "name" ? graph->mutable_name() : graph->mutable_output()));
        Record(path, entry.key, entry);
      } else if (entry.key == "fail_fast") {
        ASSIGN_OR_RETURN(const bool fail_fast, ReadBool(entry));
        graph->set_fail_fast(fail_fast);
      } else if (entry.key == "steps") {
        if (entry.value.entries.empty())
          return ErrorAtKey(entry, "steps: expected a mapping of step names, such as send: {type: mail.send}");
        sources_.Add(path + ".steps", KeyPosition(entry), "steps");
        for (const YamlEntry& step : entry.value.entries) {
          const std::string step_path = fmt::format("{}.steps[{}]", path, graph->steps_size());
          RETURN_IF_ERROR(ReadStep(step, entry.value, step_path, graph->add_steps()));
        }
      }
    }
    if (graph->name().empty()) return ErrorAt(map, "the key 'name' is required");
    return graph->steps().empty() ? ErrorAt(map, "the key 'steps' is required") : absl::OkStatus();
  }

  absl::Status ReadStep(const YamlEntry& named, const YamlNode& steps, const std::string& path,
                        v1::WorkflowStep* step) {
    const YamlNode& map = named.value;
    step->set_name(named.key);
    for (const char* part : {"", ".name", ".task"}) sources_.Add(path + part, KeyPosition(named), "steps." + named.key);
    RETURN_IF_ERROR(CheckKeys(map, step_keys_, options_.keys()));
    RETURN_IF_ERROR(CheckExclusive(map, {"type", "workflow", "signal", "sleep"}));
    RETURN_IF_ERROR(CheckPlaceholders(map, steps, warnings_));
    if (named.key.starts_with("x-")) {
      warnings_->push_back(fmt::format("{}: {} runs as a step; if it only holds an anchor, move it to the top level",
                                       KeyPosition(named), named.key));
    }
    for (const YamlEntry& entry : map.entries) {
      if (entry.key == "workflow") {
        if (entry.value.kind != YamlNode::Kind::kMap)
          return ErrorAt(entry.value, "workflow: expected a mapping with steps");
        RETURN_IF_ERROR(CheckKeys(entry.value, graph_keys_, {}));
        v1::Workflow* const nested = step->mutable_task()->mutable_workflow();
        nested->set_name(named.key);
        if (++depth_ > kDepthMax)
          return ErrorAtKey(entry, fmt::format("workflows can be nested at most {} levels deep", kDepthMax));
        RETURN_IF_ERROR(ReadGraph(entry.value, path + ".task.workflow", nested));
        --depth_;
      } else if (HasKey(step_keys_, entry.key)) {
        RETURN_IF_ERROR(ReadStepField(entry, step));
        Record(path, entry.key == "type" ? "task.type" : entry.key, entry);
      }
    }
    if (step->has_task()) return ReadOptions(map, path + ".task", step->mutable_task());
    if (step->action_case() == v1::WorkflowStep::ACTION_NOT_SET) {
      return ErrorAtKey(named,
                        fmt::format("step '{}' needs one of the keys type, workflow, signal and sleep", named.key));
    }
    for (const YamlEntry& entry : map.entries) {
      if (HasKey(options_.keys(), entry.key))
        return ErrorAtKey(entry, entry.key + ": applies only to a step with type or workflow");
    }
    return absl::OkStatus();
  }

  void Record(const std::string& message_path, const std::string& field, const YamlEntry& entry) {
    const std::string path = fmt::format("{}.{}", message_path, field);
    const YamlNode& value = entry.value;
    sources_.Add(path, value.Where(), entry.key);
    if (field == "payload") return;
    for (size_t i = 0; i < value.items.size(); ++i)
      sources_.Add(fmt::format("{}[{}]", path, i), value.items[i].Where(), entry.key);
    for (const YamlEntry& pair : value.entries)
      sources_.Add(fmt::format("{}.{}", path, pair.key), pair.value.Where(), entry.key);
  }

  const Keys graph_keys_ = {"name", "steps", "output", "fail_fast"};
  const Keys step_keys_ = {"type",   "workflow", "signal", "sleep",         "timeout",      "depends_on", "input",
                           "inputs", "for_each", "when",   "allow_failure", "max_failures", "literal",    "files_from"};
  SourceMap& sources_;
  std::vector<std::string>* const warnings_;
  TaskOptionReader options_;
  int depth_ = 1;
};

absl::StatusOr<YamlNode> ReadDocument(CommandContext& context, const std::string& file) {
  const std::string name = file == "-" ? "<stdin>" : file;
  const absl::StatusOr<std::string> bytes =
      file == "-" ? ReadAll(context.console.in, kYamlBytesMax) : ReadFile(file, kYamlBytesMax);
  if (absl::IsOutOfRange(bytes.status())) {
    return absl::InvalidArgumentError(name + ":1:1: the file is larger than 1 MiB; pass large data as the input");
  }
  if (!bytes.ok())
    return absl::InvalidArgumentError(fmt::format("cannot read {}: {}", name, ToStd(bytes.status().message())));
  return ParseDocument(*bytes, name);
}

}  // namespace

absl::StatusOr<Definition> LoadDefinition(CommandContext& context, const std::string& file,
                                          const TaskArguments& overrides, const v1::TaskSpec& previous) {
  RETURN_IF_ERROR(CheckStart(overrides));
  if (!overrides.spec.type().empty()) {
    return absl::InvalidArgumentError("use either a task type or --workflow, not both; pass the input with --payload");
  }
  if (overrides.Has("payload") && !overrides.file.empty())
    return absl::InvalidArgumentError("pass the input either directly or with --file, not both");
  if (file == "-" && overrides.file == "-")
    return absl::InvalidArgumentError("the workflow and its input cannot both come from standard input");
  ASSIGN_OR_RETURN(const YamlNode root, ReadDocument(context, file));
  Definition definition;
  v1::TaskSpec& task = definition.task;
  std::vector<std::string> warnings;
  RETURN_IF_ERROR(DefinitionReader(&definition.sources, &warnings).ReadRoot(root, &task));

  const bool declares_type = root.Find("content_type") != nullptr;
  if (overrides.HasPayload()) {
    if (!declares_type) task.clear_content_type();
    definition.sources.Remove("task.payload");
  } else if (root.Find("payload") == nullptr && root.Find("payload_base64") == nullptr) {
    task.set_payload(previous.payload());
    if (!declares_type) task.set_content_type(previous.content_type());
  }
  Overlay(overrides.spec, overrides.given, &task);
  for (const std::string& field : overrides.given.paths()) definition.sources.Remove("task." + field);
  RETURN_IF_ERROR(ReadPayload(context, overrides.file, task.mutable_payload()));
  if (overrides.HasPayload() || !task.content_type().empty())
    RETURN_IF_ERROR(PrepareValue("input", task.mutable_payload(), task.mutable_content_type()));

  if (!overrides.spec.queue().empty()) {
    task.set_queue(overrides.spec.queue());
    definition.sources.Remove("task.queue");
  }
  if (task.queue().empty()) task.set_queue(previous.queue());
  if (task.queue().empty()) return ErrorAt(root, "the key 'queue' is required unless the command line names a queue");
  RETURN_IF_ERROR(LintGraph(definition, &warnings));
  for (const std::string& warning : warnings) context.Note("penstock: warning: " + Printable(warning));
  return definition;
}

}  // namespace penstock::cli::workflow
