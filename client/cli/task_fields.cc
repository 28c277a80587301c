#include "client/cli/task_fields.h"

#include "client/cli/arguments.h"
#include "client/proto_time.h"
#include "common/input.h"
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
constexpr const char* kRepeated = "; may be repeated";
constexpr const char* kInPlace = ", in place of all that it has; may be repeated";

constexpr TaskField kTaskFields[] = {
    {"--priority NUMBER", "priority", "9 is most urgent", " [5]", "", 0, 9},
    {"--run-timeout DURATION", "run_timeout", "Longest run of an attempt", " [the queue's, 30m]", "; 0s: the queue's"},
    {"--life-timeout DURATION", "life_timeout",
     "Dead if not completed this long after it was first due, whatever the attempts", "", "; 0s: no limit"},
    {"--max-attempts NUMBER", "retry_policy.max_attempts", "Runs in all", " [the queue's, 20]", "", 1, 1'000,
     " of tasks that do not say their own"},
    {"--backoff exponential|linear|fixed", "retry_policy.backoff",
     "How the wait grows: times the multiplier, by the initial backoff, or not", " [the queue's, exponential]"},
    {"--initial-backoff DURATION", "retry_policy.initial_backoff", "Wait after the first failure",
     " [the queue's, 1s]"},
    {"--multiplier NUMBER", "retry_policy.multiplier", "Growth of the wait from attempt to attempt",
     " [the queue's, 2]", "", 1, 100},
    {"--max-backoff DURATION", "retry_policy.max_backoff", "Longest wait", " [the queue's, 1h]"},
    {"--jitter NUMBER", "retry_policy.jitter", "The part of the wait that is random", " [the queue's, 1]", "", 0, 1},
    {"--unique-key KEY", "unique_key.key", "Enqueue nothing if a task of the queue with this key exists", "", kNewOnly},
    {"--unique-window DURATION", "unique_key.window", "For this long, instead of until that task is finished", "",
     kNewOnly},
    {"--unique-while-waiting", "unique_key.scope", "Until a worker gets that task", "", kNewOnly, 0,
     v1::UNIQUE_SCOPE_WAITING},
    {"--on-conflict keep|replace|debounce", "unique_key.conflict",
     "If one has the key. keep: enqueue nothing; replace: that one, if no worker has had it, becomes this one; "
     "debounce: and runs when this one was to run",
     "", kNewOnly},
    TaskField{"--key KEY", "key", "Tasks of the queue with this key run one at a time and in order", "", kNewOnly}
        .ShownAs("key"),
    TaskField{"--group GROUP", "group", "Groups share the queue's worker time by their weights"}.ShownAs("group"),
    TaskField{"--cost NUMBER", "cost", "What the task counts for in throttles", " [1]", "", 1, 1'000}.ShownAs("cost"),
    {"--retention DURATION", "result_retention", "How long the completed task and its result are kept",
     " [the queue's, 24h]"},
    TaskField{"--keep-input yes|no", "keep_input",
              "Whether the finished task can be found by its payload and tags, and run again", " [the queue's, no]"}
        .ShownAs("keep"),
    {"--header KEY=VALUE", "headers", "For the handler", kRepeated, kInPlace},
    {"--worker-label KEY=VALUE", "worker_labels", "Only a worker with this label runs the task", kRepeated, kInPlace},
    {"--tag TAG", "tags", "To find it by", kRepeated, kInPlace},
    {"--content-type MIME", "content_type", "What the payload is", " [application/octet-stream]"},
};

void Add(CLI::App& command, FieldsOf of, const TaskField& field, google::protobuf::Message* message,
         google::protobuf::FieldMask* given) {
  const char* const end = of == FieldsOf::kNewTask ? field.of_new
                          : of == FieldsOf::kTask  ? field.of_old
                                                   : field.of_queue;
  if (end == kNewOnly) return;
  AddField(command, message, field.option, field.field, std::string(field.help) + end, field.min, field.max, given);
}

// As the option takes it. Empty: the task says nothing of it, or has the least number, as most tasks do.
std::string ValueText(const v1::TaskSpec& spec, const TaskField& of) {
  using google::protobuf::FieldDescriptor;
  const FieldDescriptor* const field = spec.GetDescriptor()->FindFieldByName(of.field);
  const google::protobuf::Reflection& values = *spec.GetReflection();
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

void ShowTaskFields(const v1::TaskSpec& spec, Facts* out) {
  for (const TaskField& field : kTaskFields) {
    if (field.label != nullptr) out->Add(field.label, ValueText(spec, field));
  }
}

void AddPayloadFields(CLI::App& command, FieldsOf of, TaskArguments* out) {
  const bool is_new = of == FieldsOf::kNewTask;
  AddField(command, &out->spec, is_new ? "PAYLOAD" : "--payload PAYLOAD", "payload",
           is_new ? "What the handler gets; default: nothing" : "What the handler gets", 0, 0, &out->given);
  AddText(command, "--file", &out->file, "FILE", "Take the payload from there; - is standard input");
}

void AddTimeFields(CLI::App& command, FieldsOf of, TaskArguments* out, std::optional<absl::Duration>* expire_in) {
  const auto add = [&](const TaskField& field) { Add(command, of, field, &out->spec, &out->given); };
  add({"--delay DURATION", "delay", "Not before this long from now", "", "; 0s: now"});
  add({"--run-at TIME", "run_time", "Not before this time, for instance 2026-11-22T15:04:05Z"});
  add({"--expire-at TIME", "expire_time", "Dead if not begun by then"});
  if (expire_in != nullptr) AddDuration(command, "--expire-in", expire_in, "The same, from now");
  add({"--start-within DURATION", "start_within", "The same, from when it is first due", "", "; 0s: no limit"});
}

absl::Status CheckStart(const TaskArguments& arguments) {
  return arguments.Has("run_time") && arguments.Has("delay")
             ? absl::InvalidArgumentError("say --run-at or --delay, not both")
             : absl::OkStatus();
}

void AddTaskFields(CLI::App& command, FieldsOf of, TaskArguments* out) {
  for (const TaskField& field : kTaskFields) Add(command, of, field, &out->spec, &out->given);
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

google::protobuf::FieldMask WholeFields(const google::protobuf::FieldMask& given, const std::string& prefix) {
  google::protobuf::FieldMask fields;
  for (const std::string& path : given.paths()) fields.add_paths(prefix + path.substr(0, path.find('.')));
  google::protobuf::FieldMask once;
  google::protobuf::util::FieldMaskUtil::ToCanonicalForm(fields, &once);
  return once;
}

}  // namespace penstock::cli
