#include <algorithm>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/enqueue_lines.h"
#include "client/cli/files/attach.h"
#include "client/cli/json_payload.h"
#include "client/cli/spool_command.h"
#include "client/cli/task_fields.h"
#include "client/cli/task_wait.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

struct EnqueueArguments : TaskArguments {
  std::optional<absl::Duration> expire_in;
  std::string request_id;
  std::string signal;
  std::string signal_value;
  std::vector<std::string> attachments;
  SpoolFlags spool;
  bool stdin_lines = false;
  bool all_or_none = false;
  bool wait = false;
};

// The task but for the payload of a file.
NewTask ToTask(const EnqueueArguments& arguments, absl::Time now) {
  constexpr absl::Duration kLongest = absl::Hours(365 * 24);  // of start_within
  NewTask task = ToNewTask(arguments.spec);
  task.payload_status = PropagateTrace(TraceOfEnvironment(), &task.options.headers);
  // Delivering older files takes time, which must count for the delay as it does for the expiry.
  if (!arguments.spool.directory.empty() && !task.options.run_time && task.options.delay > absl::ZeroDuration()) {
    task.options.run_time = now + task.options.delay;
    task.options.delay = absl::ZeroDuration();
  }
  if (!arguments.expire_in) return task;
  // When it expires is said as a span from when it is first due, which the broker counts: a moment that is reckoned
  // here would be wrong by as much as this machine's clock.
  EnqueueOptions& options = task.options;
  const absl::Duration wait =
      options.run_time ? std::max(*options.run_time - now, absl::ZeroDuration()) : options.delay;
  const absl::Duration left = *arguments.expire_in - wait;
  // With a spool, the time before delivery must count too.
  if (left > absl::ZeroDuration() && left <= kLongest && arguments.spool.directory.empty()) {
    options.start_within = left;
  } else {
    options.expire_time = now + *arguments.expire_in;
  }
  return task;
}

absl::StatusOr<int> EnqueueOne(CommandContext& context, const EnqueueArguments& arguments) {
  ASSIGN_OR_RETURN(Attachments files,
                   ParseAttachments(context, arguments.attachments, arguments.spec.payload(), arguments.file == "-"));
  NewTask task = ToTask(arguments, context.Now());
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, &task.payload));
  if (arguments.HasPayload()) RETURN_IF_ERROR(PrepareJsonPayload(arguments.spec.content_type(), &task.payload));
  v1::TaskSpec reported = arguments.spec;
  if (!arguments.signal.empty()) {
    reported.mutable_signal()->set_name(arguments.signal);
    StepValue value{arguments.signal_value};
    RETURN_IF_ERROR(Annotate(InferContentType(&value.data, &value.content_type), "--signal-value"));
    task.options.signal = TaskSignal{arguments.signal, std::move(value)};
  }
  v1::EnqueueRequest request;
  request.set_request_id(arguments.request_id);
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), request.mutable_task()));
  if (!arguments.spool.directory.empty()) {
    v1::EnqueueManyRequest batch;
    batch.add_tasks()->Swap(request.mutable_task());
    ASSIGN_OR_RETURN(const auto sent, SendOrSpool(context, arguments.spool, std::move(batch)));
    if (sent.results().empty()) return kExitOk;
    return ReportEnqueued(context, reported, sent.results(0), /*wait=*/false);
  }
  ASSIGN_OR_RETURN(const v1::EnqueueResponse response, EnqueueWithFiles(context, &request, std::move(files)));
  return ReportEnqueued(context, reported, response.result(), arguments.wait);
}

absl::Status CheckSpoolFlags(const EnqueueArguments& arguments) {
  if (arguments.spool.directory.empty()) {
    if (!arguments.spool.max_bytes && !arguments.spool.timeout) return absl::OkStatus();
    return absl::InvalidArgumentError("--spool-max-bytes and --spool-timeout require --spool");
  }
  if (arguments.wait) return absl::InvalidArgumentError("use either --spool or --wait; a spooled task has no ID yet");
  if (!arguments.attachments.empty()) {
    return absl::InvalidArgumentError("use either --spool or --attach; files are uploaded to a broker, not spooled");
  }
  if (!arguments.request_id.empty()) {
    return absl::InvalidArgumentError("--spool chooses its own request ID; use --unique-key instead of --request-id");
  }
  if (arguments.stdin_lines && !arguments.all_or_none) {
    return absl::InvalidArgumentError("--spool with --stdin-lines requires --all-or-none");
  }
  return absl::OkStatus();
}

absl::Status Check(const EnqueueArguments& arguments) {
  const bool expires = arguments.spec.has_expire_time();
  if (arguments.Has("payload") + !arguments.file.empty() + arguments.stdin_lines > 1) {
    return absl::InvalidArgumentError("use only one of PAYLOAD, --file and --stdin-lines");
  }
  if (arguments.all_or_none && !arguments.stdin_lines) {
    return absl::InvalidArgumentError("--all-or-none requires --stdin-lines");
  }
  if (arguments.stdin_lines && (arguments.wait || arguments.Has("unique_key.key"))) {
    return absl::InvalidArgumentError(
        "--wait and --unique-key apply to a single task and cannot be used with --stdin-lines");
  }
  if (arguments.stdin_lines && !arguments.all_or_none && !arguments.request_id.empty()) {
    return absl::InvalidArgumentError("--request-id with --stdin-lines requires --all-or-none");
  }
  if (arguments.stdin_lines && arguments.Has("cache.key")) {
    return absl::InvalidArgumentError("--cache-key applies to a single task and cannot be used with --stdin-lines");
  }
  if (arguments.stdin_lines && !arguments.signal.empty()) {
    return absl::InvalidArgumentError("--signal applies to a single task and cannot be used with --stdin-lines");
  }
  if (arguments.stdin_lines && !arguments.attachments.empty()) {
    return absl::InvalidArgumentError("--attach applies to a single task and cannot be used with --stdin-lines");
  }
  if (arguments.signal.empty() && !arguments.signal_value.empty()) {
    return absl::InvalidArgumentError("--signal-value requires --signal");
  }
  if (expires && arguments.expire_in)
    return absl::InvalidArgumentError("use either --expire-at or --expire-in, not both");
  if (arguments.expire_in && arguments.Has("delay") && *arguments.expire_in <= FromProto(arguments.spec.delay())) {
    return absl::InvalidArgumentError(
        "--expire-in must be longer than --delay, or the task would expire before it is due");
  }
  if (arguments.spec.has_start_within() && (expires || arguments.expire_in)) {
    return absl::InvalidArgumentError("--start-within cannot be used with --expire-at or --expire-in");
  }
  return CheckStart(arguments);
}

absl::StatusOr<int> Enqueue(CommandContext& context, const EnqueueArguments& arguments) {
  RETURN_IF_ERROR(Check(arguments));
  RETURN_IF_ERROR(CheckSpoolFlags(arguments));
  if (!arguments.stdin_lines) return EnqueueOne(context, arguments);
  const NewTask model = ToTask(arguments, context.Now());
  if (arguments.all_or_none) return EnqueueLinesAtOnce(context, model, arguments.request_id, arguments.spool);
  return EnqueueLines(context, model);
}

}  // namespace

void AddEnqueueCommand(const CommandGroup& root) {
  auto [command, arguments] =
      root.Add("enqueue", "Enqueue a task and print its ID, or enqueue one task per line of standard input",
               "penstock enqueue mail mail.send '{\"to\": \"ann\"}' --content-type application/json\n"
               "penstock enqueue reports report.generate --file request.bin --wait > report.html\n"
               "penstock enqueue reports report.generate --attach junit.xml\n"
               "penstock enqueue mail mail.send hello --delay 10m --max-attempts 5 --unique-key ann-hello\n"
               "penstock enqueue thumbs thumb.make --stdin-lines < paths.txt\n"
               "penstock enqueue orders order.ship --stdin-lines --all-or-none < orders.jsonl",
               Enqueue);
  AddField(command, &arguments.spec, "QUEUE", "queue", "Queue name; the queue is created on first use")->required();
  AddField(command, &arguments.spec, "TYPE", "type", "Task type, which selects the handler")->required();
  AddPayloadFields(command, FieldsOf::kNewTask, &arguments);
  AddAttachOption(command, &arguments.attachments);
  command.add_flag("--stdin-lines", arguments.stdin_lines,
                   "Enqueue each non-empty line of standard input as the payload of a task");
  command.add_flag("--all-or-none", arguments.all_or_none,
                   "Enqueue up to 10,000 lines as one atomic batch (requires --stdin-lines)");
  command.add_flag("--wait", arguments.wait, "Wait for the task to finish, up to --timeout, and print its result");
  AddText(command, "--request-id", &arguments.request_id, "ID",
          "Set an idempotency key: retrying with the same ID within 10 minutes returns the same task");
  AddText(command, "--signal", &arguments.signal, "NAME",
          "Send this signal to the new task, or to the holder of --unique-key");
  AddText(command, "--signal-value", &arguments.signal_value, "VALUE", "Set the value of --signal");
  AddText(command, "--spool", &arguments.spool.directory, "DIR",
          "Store the task in this directory if no broker responds, for later delivery")
      ->check([](const std::string& value) { return std::string(value.empty() ? "must not be empty" : ""); });
  AddSize(command, "--spool-max-bytes", &arguments.spool.max_bytes, "Limit the size of the spool [1GiB]", 4096);
  AddDuration(command, "--spool-timeout", &arguments.spool.timeout, "Wait this long for a broker before spooling [1s]",
              absl::Milliseconds(1));
  AddTimeFields(command, FieldsOf::kNewTask, &arguments, &arguments.expire_in);
  AddTaskFields(command, FieldsOf::kNewTask, &arguments);
  AddCacheFields(command, &arguments);
}

}  // namespace penstock::cli
