#include "client/cli/task_fields.h"

#include <cstdlib>
#include <set>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "client/cli/arguments.h"
#include "client/cli/cost_option.h"
#include "client/proto_time.h"
#include "common/input.h"
#include "common/spec_update.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct TaskField {
  // As AddField takes them.
  const char* option;
  const char* field;
  const char* help;
  // How help ends: of a new task, and of one that is there, which does not have all options.
  const char* of_new = "";
  const char* of_old = "";
  double min = 0;
  double max = kAnyNumber;
  const char* of_queue = "";
  // `task get` shows the field under this label. Null: it shows it in words of its own (task_view.cc), or not at all.
  const char* label = nullptr;

  constexpr TaskField ShownAs(const char* word) const {
    TaskField shown = *this;
    shown.label = word;
    return shown;
  }
};
constexpr const char* kNewOnly = nullptr;
constexpr const char* kRepeated = " (repeatable)";
constexpr const char* kMerged = "; other keys are kept (repeatable)";
constexpr const char* kInPlace = ", replacing all existing values (repeatable)";

constexpr TaskField kTaskFields[] = {
    {"--priority NUMBER", "priority", "Set the priority; 9 is the most urgent", " [5]", "", 0, 9},
    {"--run-timeout DURATION", "run_timeout", "Time out each attempt after this long", " [queue setting, 30m]",
     "; 0s restores the queue setting"},
    {"--life-timeout DURATION", "life_timeout",
     "Mark the task as dead if it has not completed this long after it first became due", "", "; 0s means no limit"},
    {"--max-attempts NUMBER", "retry_policy.max_attempts", "Limit the total number of attempts", " [queue setting, 20]",
     "", 1, 1'000, " for tasks that do not set their own limit"},
    {"--backoff exponential|linear|fixed", "retry_policy.backoff",
     "Choose how the retry delay grows: by the multiplier, by the initial backoff, or not at all",
     " [queue setting, exponential]"},
    {"--initial-backoff DURATION", "retry_policy.initial_backoff", "Wait this long before the first retry",
     " [queue setting, 1s]"},
    {"--multiplier NUMBER", "retry_policy.multiplier", "Multiply the retry delay by this factor after each attempt",
     " [queue setting, 2]", "", 1, 100},
    {"--max-backoff DURATION", "retry_policy.max_backoff", "Cap the retry delay at this duration",
     " [queue setting, 1h]"},
    {"--jitter NUMBER", "retry_policy.jitter", "Randomize this fraction of the retry delay", " [queue setting, 1]", "",
     0, 1},
    {"--unique-key KEY", "unique_key.key",
     "Deduplicate: skip the enqueue if a task of this queue, type and group has this key", "", kNewOnly},
    {"--unique-window DURATION", "unique_key.window",
     "Hold the unique key for this long instead of until the task finishes", "", kNewOnly},
    {"--unique-while-waiting", "unique_key.scope", "Hold the unique key only until the task is dispatched", "",
     kNewOnly, 0, v1::UNIQUE_SCOPE_WAITING},
    {"--on-conflict keep|replace|debounce", "unique_key.conflict",
     "Choose what happens if the unique key is taken. keep: skip the enqueue; replace: overwrite the existing task "
     "or follow a started task; debounce: overwrite it and also use the new start time",
     "", kNewOnly},
    TaskField{"--key KEY", "key", "Run the queue's tasks with this FIFO key one at a time, in order", "", kNewOnly}
        .ShownAs("key"),
    TaskField{"--group GROUP", "group", "Assign the task to a group (tenant); groups share worker time by weight"}
        .ShownAs("group"),
    TaskField{"--cost", "cost", "Set the task's weight in throttles, or a named cost such as tokens=12000",
              " (repeatable) [1]", "; other named costs are kept (repeatable)"}
        .ShownAs("cost"),
    {"--retention DURATION", "result_retention", "Keep the completed task and its result for this long",
     " [queue setting, 24h]"},
    TaskField{"--keep-input yes|no", "keep_input",
              "Keep the payload and headers after the task finishes, for searches and reruns", " [queue setting, no]"}
        .ShownAs("keep"),
    {"--header KEY=VALUE", "headers", "Pass a header to the handler", kRepeated, kMerged},
    {"--worker-label KEY=VALUE", "worker_labels", "Run only on workers with this label", kRepeated, kMerged},
    {"--tag TAG", "tags", "Tag the task for filtering", kRepeated, kInPlace},
    {"--content-type MIME", "content_type", "Set the payload's media type; JSON payloads are validated",
     " [application/octet-stream]"},
};

void Add(CLI::App& command, FieldsOf of, const TaskField& field, google::protobuf::Message* message,
         google::protobuf::FieldMask* given) {
  const char* const end = of == FieldsOf::kNewTask ? field.of_new
                          : of == FieldsOf::kTask  ? field.of_old
                                                   : field.of_queue;
  if (end == kNewOnly) return;
  AddField(command, message, field.option, field.field, std::string(field.help) + end, field.min, field.max, given);
}

void AddTaskField(CLI::App& command, FieldsOf of, const TaskField& field, TaskArguments* out) {
  if (std::string_view(field.field) != "cost") return Add(command, of, field, &out->spec, &out->given);
  AddCostOption(command, std::string(field.help) + (of == FieldsOf::kNewTask ? field.of_new : field.of_old), out);
}

// As the option takes it. Empty: the task says nothing of it, or has the least number, as most tasks do.
std::string ValueText(const v1::TaskSpec& spec, const TaskField& of) {
  using google::protobuf::FieldDescriptor;
  const FieldDescriptor* const field = spec.GetDescriptor()->FindFieldByName(of.field);
  const google::protobuf::Reflection& values = *spec.GetReflection();
  if (field->name() == "cost") return Printable(CostText(spec));
  if (!values.HasField(spec, field)) return "";
  switch (field->cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      return values.GetBool(spec, field) ? "yes" : "no";
    case FieldDescriptor::CPPTYPE_UINT32:
      return values.GetUInt32(spec, field) > of.min ? std::to_string(values.GetUInt32(spec, field)) : "";
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return penstock::FormatDuration(
          FromProto(dynamic_cast<const google::protobuf::Duration&>(values.GetMessage(spec, field))));
    default:
      return Printable(values.GetString(spec, field));
  }
}

}  // namespace

TraceContext TraceOfEnvironment() {
  const char* traceparent = std::getenv("TRACEPARENT");
  const char* tracestate = std::getenv("TRACESTATE");
  return ToTraceContext(traceparent == nullptr ? "" : traceparent, tracestate == nullptr ? "" : tracestate);
}

void ShowTaskFields(const v1::TaskSpec& spec, Facts* out) {
  for (const TaskField& field : kTaskFields) {
    if (field.label != nullptr) out->Add(field.label, ValueText(spec, field));
  }
}

void AddPayloadFields(CLI::App& command, FieldsOf of, TaskArguments* out) {
  const bool is_new = of == FieldsOf::kNewTask;
  AddField(command, &out->spec, is_new ? "PAYLOAD" : "--payload PAYLOAD", "payload",
           is_new ? "Input for the handler [empty]" : "Replace the payload", 0, 0, &out->given);
  AddText(command, "--file", &out->file, "FILE", "Read the payload from this file; use - for standard input");
}

void AddTimeFields(CLI::App& command, FieldsOf of, TaskArguments* out, std::optional<absl::Duration>* expire_in) {
  const auto add = [&](const TaskField& field) { Add(command, of, field, &out->spec, &out->given); };
  add({"--delay DURATION", "delay", "Delay the task by this long", "", "; 0s makes it due now"});
  add({"--run-at TIME", "run_time", "Delay the task until this time, for example 2026-11-22T15:04:05Z"});
  add({"--expire-at TIME", "expire_time", "Mark the task as dead if it has not started by this time"});
  if (expire_in != nullptr)
    AddDuration(command, "--expire-in", expire_in, "Mark the task as dead if it has not started this long from now");
  add({"--start-within DURATION", "start_within",
       "Mark the task as dead if it has not started this long after it first became due", "", "; 0s means no limit"});
}

absl::Status CheckStart(const TaskArguments& arguments) {
  return arguments.Has("run_time") && arguments.Has("delay")
             ? absl::InvalidArgumentError("use either --run-at or --delay, not both")
             : absl::OkStatus();
}

void AddTaskFields(CLI::App& command, FieldsOf of, TaskArguments* out) {
  for (const TaskField& field : kTaskFields) AddTaskField(command, of, field, out);
}

void AddGraphFields(CLI::App& command, TaskArguments* out) {
  for (const TaskField& field : kTaskFields) {
    const std::string_view name = field.field;
    if (name.starts_with("retry_policy.") || name == "run_timeout" || name == "worker_labels") continue;
    AddTaskField(command, FieldsOf::kNewTask, field, out);
  }
}

void AddCacheFields(CLI::App& command, TaskArguments* out) {
  const auto add = [&](const char* option, const char* field, const char* help) {
    return AddField(command, &out->spec, option, field, help, 0, kAnyNumber, &out->given);
  };
  CLI::Option* ttl =
      add("--cache-ttl DURATION", "cache.ttl", "Reuse the result of an equal task that completed within this time");
  add("--cache-key KEY", "cache.key", "Use this instead of the payload in the cache key")->needs(ttl);
  const auto add_vary = [out](const std::string& names) {
    v1::CacheVary& vary = *out->spec.mutable_cache()->mutable_vary();
    for (const absl::string_view name : absl::StrSplit(names, ',', absl::SkipWhitespace())) {
      vary.add_headers(std::string(absl::StripAsciiWhitespace(name)));
    }
  };
  command.add_option("--cache-vary", "Cache one result per value of these comma-separated headers; use '' for none")
      ->type_name("NAMES")
      ->take_all()
      ->each(add_vary)
      ->needs(ttl);
  add("--stale-while-revalidate DURATION", "cache.stale_while_revalidate",
      "For this long after the TTL, return the old result and refresh it")
      ->needs(ttl);
  add("--stale-if-error DURATION", "cache.stale_if_error",
      "For this long after the TTL, let --wait return the old result if the task fails or times out")
      ->needs(ttl);
}

void AddRetryFields(CLI::App& command, FieldsOf of, google::protobuf::Message* message,
                    google::protobuf::FieldMask* given) {
  for (const TaskField& field : kTaskFields) {
    if (std::string_view(field.field).starts_with("retry_policy.")) Add(command, of, field, message, given);
  }
}

absl::Status ReadPayload(CommandContext& context, const std::string& file, std::string* payload) {
  if (file.empty()) return absl::OkStatus();
  absl::StatusOr<std::string> read =
      file == "-" ? ReadAll(context.console.in, kPayloadMax) : ReadFile(file, kPayloadMax);
  if (read.ok()) {
    *payload = *std::move(read);
    return absl::OkStatus();
  }
  const std::string reason(read.status().message());
  if (absl::IsOutOfRange(read.status())) {
    return absl::InvalidArgumentError(fmt::format("--file: {}: {}", file, reason + kOverPayloadMax));
  }
  return absl::InvalidArgumentError(fmt::format("--file: cannot read {}: {}", file, reason));
}

void Overlay(const v1::TaskSpec& from, const google::protobuf::FieldMask& given, v1::TaskSpec* out) {
  for (const std::string& path : given.paths()) {
    if (spec_update::IsMap(path)) out->GetReflection()->ClearField(out, out->GetDescriptor()->FindFieldByName(path));
  }
  spec_update::Apply(from, given, out);
}

CLI::Option* AddClearOption(CLI::App& command, TaskArguments* out) {
  static constexpr char kWords[] = "headers|tags|worker-labels|retry-policy|expire-at|named-costs";
  // Empty if the text is invalid.
  const auto path_of = [](const std::string& text) -> std::string {
    const std::string word = absl::AsciiStrToLower(std::string(spec_update::FieldOfPath(text)));
    const std::string key = text.substr(word.size());
    const std::string field = word == "expire-at" ? "expire_time" : absl::StrReplaceAll(word, {{"-", "_"}});
    const std::set<std::string> words = absl::StrSplit(kWords, '|');
    const bool valid = words.contains(word) && (key.empty() || (key.size() > 1 && spec_update::IsMap(field)));
    return valid ? field + key : "";
  };
  return AddTexts(
             command, "--clear", [=](const std::string& text) { out->cleared.push_back(path_of(text)); }, kWords,
             "Remove this field or reset it to the queue's default; headers.KEY, worker-labels.KEY and "
             "named-costs.UNIT remove one entry (repeatable)")
      ->check([=](const std::string& text) {
        return path_of(text).empty() ? fmt::format("'{}' is invalid; expected one of {}", text, kWords) : "";
      });
}

absl::StatusOr<google::protobuf::FieldMask> UpdateMaskOf(const TaskArguments& arguments) {
  std::set<std::string> paths(arguments.given.paths().begin(), arguments.given.paths().end());
  for (const std::string& path : arguments.cleared) {
    if (spec_update::IsMap(path) && arguments.Has(path.c_str())) {
      return absl::InvalidArgumentError(
          fmt::format("cannot clear all {0} and add some in one update; remove single ones with --clear {0}.KEY",
                      absl::StrReplaceAll(path, {{"_", "-"}})));
    }
    if (path != "retry_policy" || !arguments.spec.has_retry_policy()) {
      paths.insert(path);
      continue;
    }
    for (const TaskField& field : kTaskFields) {
      if (spec_update::FieldOfPath(field.field) == path) paths.insert(field.field);
    }
  }
  google::protobuf::FieldMask mask;
  mask.mutable_paths()->Assign(paths.begin(), paths.end());
  return mask;
}

}  // namespace penstock::cli
