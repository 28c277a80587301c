#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/cost_option.h"
#include "client/cli/json_payload.h"
#include "client/cli/permissions.h"
#include "client/cli/task_fields.h"
#include "client/cli/task_view.h"
#include "client/cli/workflow/definition.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/cron_steps.h"
#include "common/time_zone.h"
#include "common/units.h"
#include "fmt/format.h"
#include "google/protobuf/util/message_differencer.h"

namespace penstock::cli {
namespace {

// "30 2 * * * Europe/Berlin", "every 10s".
std::string TimesText(const v1::ScheduleTimes& times) {
  if (times.has_interval()) return "every " + penstock::FormatDuration(FromProto(times.interval()));
  return fmt::format("{} {}", times.cron(), times.time_zone());
}

// "2026-11-23 02:30:00 CET", in the zone of `times`; in UTC where this machine does not know that.
std::string LocalTime(const v1::ScheduleTimes& times, const google::protobuf::Timestamp& timestamp) {
  const absl::Time time = FromProto(timestamp);
  const auto zone = FindTimeZone(times.time_zone().empty() ? "UTC" : times.time_zone());
  const TimeZone::Local local = zone.ok() ? (*zone)->At(time) : TimeZone().At(time);
  return absl::FormatTime("%Y-%m-%d %H:%M:%S ", time, absl::FixedTimeZone(local.offset)) + local.abbreviation;
}

std::string CatchUpText(v1::CatchUp catch_up) {
  switch (catch_up) {
    case v1::CATCH_UP_NONE:
      return "none: runs missed during downtime are skipped";
    case v1::CATCH_UP_ALL:
      return "all: every run missed during downtime is enqueued";
    default:
      return "one: only the latest run missed during downtime is enqueued";
  }
}

std::string OverlapText(v1::Overlap overlap) {
  switch (overlap) {
    case v1::OVERLAP_SKIP:
      return "skip: a run is skipped if the previous task has not finished";
    case v1::OVERLAP_CANCEL_PREVIOUS:
      return "cancel: the previous task is cancelled if it has not finished";
    default:
      return "allow: runs may overlap";
  }
}

const std::string& TypeOrWorkflowName(const v1::TaskSpec& task) {
  return task.has_workflow() ? task.workflow().name() : task.type();
}

Cell StateOf(const v1::Schedule& schedule) {
  const bool ended = schedule.next_times().empty();
  if (schedule.paused()) return {"paused", Style::kYellow};
  if (schedule.suspended()) return {"suspended", Style::kYellow};
  if (!schedule.error().empty()) return {ended ? "waits" : "failing", Style::kRed};
  if (schedule.failed_runs() > 0) return {"failing", Style::kRed};
  return ended ? Cell("ended", Style::kYellow) : Cell("active");
}

void AddRecentRuns(const CommandContext& context, const v1::Schedule& schedule, Facts* facts) {
  const char* label = "recent runs";
  for (const v1::ScheduleRun& run : schedule.runs()) {
    facts->Add(std::exchange(label, ""),
               fmt::format("{}  task {}  {}{}", LocalTime(schedule.times(), run.tick_time()), run.task_id(),
                           Paint(StateWord(run.state()), StyleOf(run.state()), context.Color()),
                           run.error().empty() ? "" : ": " + Printable(run.error())));
  }
}

// Why the schedule is failing, or else the error of a last run that may still succeed.
std::string LastScheduleError(const v1::Schedule& schedule) {
  if (!schedule.error().empty()) return schedule.error();
  if (schedule.failed_runs() > 0) return schedule.last_run_error();
  return schedule.runs().empty() || schedule.runs(0).error().empty() ? "-" : schedule.runs(0).error();
}

std::string RenderSchedule(const CommandContext& context, const v1::Schedule& schedule, bool withheld) {
  const absl::Time now = context.Now();
  const v1::ScheduleTimes& times = schedule.times();
  const Cell state = StateOf(schedule);
  Facts facts(11);
  facts.Add("schedule", Paint(schedule.name(), Style::kBold, context.Color()));
  facts.Add("state", Paint(state.text, state.style, context.Color()));
  if (schedule.suspended()) facts.Add("", "the workers no longer declare it; declare it again, resume it or delete it");
  if (!schedule.error().empty()) {
    facts.Add("error", Paint(Printable(schedule.error()), Style::kRed, context.Color()) +
                           fmt::format(" ({})", Relative(FromProto(schedule.error_time()), now)));
  }
  if (schedule.failed_runs() > 0) {
    facts.Add("failed runs", fmt::format("{} since the last success; last error: {}", schedule.failed_runs(),
                                         Paint(Printable(schedule.last_run_error()), Style::kRed, context.Color())));
  }
  if (!schedule.declared_by().empty()) {
    facts.Add("declared by",
              fmt::format("worker {}; change or remove it in its code", Printable(schedule.declared_by())));
  }
  facts.Add("note", Printable(schedule.note()));
  facts.Add("timing", Printable(TimesText(times)));
  if (times.has_start_time()) facts.Add("start", LocalTime(times, times.start_time()));
  if (times.has_end_time()) facts.Add("end", LocalTime(times, times.end_time()));
  for (int i = 0; i < schedule.next_times_size(); ++i) {
    const google::protobuf::Timestamp& next = schedule.next_times(i);
    facts.Add(i == 0 ? "next" : "", fmt::format("{} ({})", LocalTime(times, next), Relative(FromProto(next), now)));
  }
  AddRecentRuns(context, schedule, &facts);
  if (schedule.runs().empty() && schedule.has_last_tick_time()) {
    facts.Add("last", fmt::format("{} ({}), task {}", LocalTime(times, schedule.last_tick_time()),
                                  Relative(FromProto(schedule.last_tick_time()), now), schedule.last_task_id()));
  }
  facts.Add("task",
            fmt::format("queue {}, {} {}, payload {}", schedule.task().queue(),
                        schedule.task().has_workflow() ? "workflow" : "type", TypeOrWorkflowName(schedule.task()),
                        withheld ? "withheld" : FormatSize(schedule.task().payload().size())));
  if (schedule.has_start_within()) {
    facts.Add("must start",
              "within " + penstock::FormatDuration(FromProto(schedule.start_within())) + ", or the task expires");
  }
  facts.Add("cost", Printable(CostText(schedule.task())));
  facts.Add("catch-up", CatchUpText(schedule.catch_up()));
  facts.Add("overlap", OverlapText(schedule.overlap()));
  facts.Add("runs", fmt::format("{} enqueued, {} skipped, {} missed, {} rejected", FormatCount(schedule.fired_total()),
                                FormatCount(schedule.skipped_total()), FormatCount(schedule.missed_total()),
                                FormatCount(schedule.failed_total())));
  facts.Add("created", RelativeAndExact(FromProto(schedule.create_time()), now));
  facts.Add("updated", RelativeAndExact(FromProto(schedule.update_time()), now));
  return facts.text;
}

Row ScheduleRow(const v1::Schedule& schedule, absl::Time now) {
  const bool has_run = !schedule.runs().empty();
  const Cell outcome =
      has_run ? Cell(StateWord(schedule.runs(0).state()), StyleOf(schedule.runs(0).state())) : Cell("-");
  return {
      {{.title = "NAME", .shrink_to = 12}, {schedule.name(), Style::kBold}},
      {{.title = "TIMING", .shrink_to = 16}, TimesText(schedule.times())},
      {{.title = "NEXT"}, schedule.next_times().empty() ? "-" : Relative(FromProto(schedule.next_times(0)), now)},
      {{.title = "LAST", .optional = 1}, Relative(FromProto(schedule.last_tick_time()), now)},
      {{.title = "OUTCOME"}, outcome},
      {{.title = "LAST TASK", .optional = 2}, schedule.last_task_id().empty() ? "-" : schedule.last_task_id()},
      {{.title = "TYPE", .shrink_to = 10, .optional = 3}, TypeOrWorkflowName(schedule.task())},
      {{.title = "ENQUEUED", .right = true, .optional = 1}, FormatCount(schedule.fired_total())},
      {{.title = "SKIPPED", .right = true, .optional = 1, .hide_zeros = true}, FormatCount(schedule.skipped_total())},
      {{.title = "MISSED", .right = true, .optional = 1, .hide_zeros = true}, FormatCount(schedule.missed_total())},
      {{.title = "REJECTED", .right = true, .hide_zeros = true},
       {FormatCount(schedule.failed_total()), schedule.failed_total() > 0 ? Style::kRed : Style::kPlain}},
      {{.title = "STATE"}, StateOf(schedule)},
      {{.title = "DECLARED BY", .shrink_to = 12, .optional = 2, .hide_dashes = true},
       schedule.declared_by().empty() ? "-" : schedule.declared_by()},
      {{.title = "LAST ERROR", .shrink_to = 20, .hide_dashes = true}, LastScheduleError(schedule)}};
}

absl::Status PrintSchedule(CommandContext& context, const v1::Schedule& schedule) {
  // A withheld payload looks like an empty one.
  bool withheld = false;
  if (schedule.task().payload().empty() && context.globals.format != Format::kName) {
    const absl::StatusOr<bool> readable = MayReadPayloads(context, schedule.task().queue());
    withheld = readable.ok() && !*readable;
    if (withheld) context.Note("the payload and headers are withheld: they require the read-payloads permission");
    // The command itself has succeeded, so this is only a warning.
    if (!readable.ok()) context.Error(Annotate(readable.status(), "cannot check whether the payload is withheld"));
  }
  return PrintMessage(context, schedule, schedule.name(), [&] { return RenderSchedule(context, schedule, withheld); });
}

absl::Status GetSchedule(CommandContext& context, const std::string& name) {
  ASSIGN_OR_RETURN(const v1::GetScheduleResponse response, Call(context, &ScheduleStub::GetSchedule, name));
  return PrintSchedule(context, response.schedule());
}

// When a schedule has ticks.
struct TimesArguments {
  std::string cron;
  v1::ScheduleTimes others;
};

void AddTimesFields(CLI::App& command, TimesArguments* out) {
  AddText(command, "--cron", &out->cron, "CRON",
          "Run on this cron expression: \"minute hour day-of-month month day-of-week\" with an optional leading "
          "seconds field, or a macro such as @daily");
  AddField(command, &out->others, "--zone ZONE", "time_zone",
           "Evaluate --cron in this time zone, for example Europe/Berlin [UTC]");
  AddField(command, &out->others, "--every DURATION", "interval", "Run at this fixed interval instead of using --cron",
           1);
  AddField(command, &out->others, "--start TIME", "start_time",
           "Do not run before this time, for example 2026-11-22T15:04:05Z");
  AddField(command, &out->others, "--end TIME", "end_time", "Do not run after this time");
}

absl::Status Fill(const TimesArguments& arguments, v1::ScheduleTimes* out) {
  if (arguments.cron.empty() == !arguments.others.has_interval()) {
    return absl::InvalidArgumentError("specify exactly one of --cron and --every");
  }
  *out = arguments.others;
  if (!arguments.cron.empty()) out->set_cron(arguments.cron);
  return absl::OkStatus();
}

// What people who know another cron may not expect.
void SaySteps(CommandContext& context, const std::string& cron) {
  const std::string steps = StepsOf(cron);
  if (!steps.empty()) context.Note(fmt::format("{}, as in Quartz; Vixie cron ignores such a step", steps));
}

struct ScheduleArguments : TaskArguments {
  v1::Schedule schedule;  // but for its times and task
  TimesArguments times;
  std::optional<std::string> workflow_file;
};

// `message`: a Schedule, or a request to change one.
void AddPolicyFields(CLI::App& command, google::protobuf::Message* message) {
  AddField(command, message, "--start-within DURATION", "start_within",
           "Mark a task as dead if it has not started this long after it was enqueued; 0 means no limit");
  AddField(command, message, "--catch-up none|one|all", "catch_up",
           "Choose which runs missed during downtime are enqueued: none, the latest one, or all [one]");
  AddField(command, message, "--overlap allow|skip|cancel", "overlap",
           "Choose what happens if the previous task has not finished: allow both, skip this run, or cancel the "
           "previous task [allow]");
  AddField(command, message, "--note TEXT", "note", "Attach a description");
}

absl::Status FillScheduledTask(CommandContext& context, const ScheduleArguments& arguments, v1::TaskSpec* out) {
  if (arguments.spec.type().empty()) return absl::InvalidArgumentError("specify QUEUE and TYPE, or --workflow FILE");
  if (!arguments.spec.payload().empty() && !arguments.file.empty()) {
    return absl::InvalidArgumentError("use either PAYLOAD or --file, not both");
  }
  NewTask task = ToNewTask(arguments.spec);
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, &task.payload));
  if (arguments.HasPayload()) RETURN_IF_ERROR(PrepareJsonPayload(arguments.spec.content_type(), &task.payload));
  return FillTaskSpec(std::move(task), out);
}

absl::Status CreateSchedule(CommandContext& context, const ScheduleArguments& arguments) {
  v1::CreateScheduleRequest request;
  v1::Schedule& schedule = *request.mutable_schedule();
  schedule = arguments.schedule;
  RETURN_IF_ERROR(Fill(arguments.times, schedule.mutable_times()));
  workflow::Definition definition;
  if (arguments.workflow_file) {
    ASSIGN_OR_RETURN(definition, workflow::LoadDefinition(context, *arguments.workflow_file, arguments));
    schedule.mutable_task()->Swap(&definition.task);
  } else {
    RETURN_IF_ERROR(FillScheduledTask(context, arguments, schedule.mutable_task()));
  }
  const auto response = Call(context, &ScheduleStub::CreateSchedule, request);
  if (!response.ok()) return definition.sources.Locate(response.status());
  SaySteps(context, arguments.times.cron);
  return PrintSchedule(context, response->schedule());
}

struct ScheduleUpdate : TaskArguments {
  v1::UpdateScheduleRequest request;  // but for times and task
  TimesArguments times;
  std::optional<std::string> workflow_file;
  bool no_start = false;
  bool no_end = false;
};

absl::Status ChangeTimes(const ScheduleUpdate& arguments, v1::UpdateScheduleRequest* request) {
  const std::string& cron = arguments.times.cron;
  const v1::ScheduleTimes& given = arguments.times.others;
  if (!cron.empty() && given.has_interval())
    return absl::InvalidArgumentError("use either --cron or --every, not both");
  if (given.has_end_time() && arguments.no_end)
    return absl::InvalidArgumentError("use either --end or --no-end, not both");
  if (given.has_start_time() && arguments.no_start)
    return absl::InvalidArgumentError("use either --start or --no-start, not both");
  if (arguments.no_start) request->mutable_update_mask()->add_paths("times.start_time");
  if (arguments.no_end) request->mutable_update_mask()->add_paths("times.end_time");
  if (cron.empty() && given.ByteSizeLong() == 0) return absl::OkStatus();
  *request->mutable_times() = given;
  if (!cron.empty()) request->mutable_times()->set_cron(cron);
  request->mutable_update_mask()->add_paths("times");
  return absl::OkStatus();
}

// Validates the payload that the task will have against the content type that it will have.
absl::Status CheckScheduledPayload(const ScheduleUpdate& arguments, const v1::TaskSpec& stored, v1::TaskSpec* task) {
  if (!arguments.HasPayload()) task->set_payload(stored.payload());
  if (!arguments.Has("content_type")) task->set_content_type(stored.content_type());
  if (stored.has_workflow() && task->type().empty()) {
    return PrepareValue("input", task->mutable_payload(), task->mutable_content_type());
  }
  if (!arguments.HasPayload() && task->payload().empty()) return absl::OkStatus();
  return PrepareJsonPayload(task->content_type(), task->mutable_payload());
}

absl::Status ChangeTask(CommandContext& context, const ScheduleUpdate& arguments, v1::UpdateScheduleRequest* request) {
  if (arguments.Has("payload") && !arguments.file.empty()) {
    return absl::InvalidArgumentError("use either --payload or --file, not both");
  }
  const v1::TaskSpec& given = arguments.spec;
  ASSIGN_OR_RETURN(google::protobuf::FieldMask mask, UpdateMaskOf(arguments));
  if (!given.queue().empty()) mask.add_paths("queue");
  if (!given.type().empty()) mask.add_paths("type");
  const bool changes_payload = arguments.HasPayload() || arguments.Has("content_type");
  if (arguments.HasPayload() && !arguments.Has("payload")) mask.add_paths("payload");
  if (mask.paths().empty()) return absl::OkStatus();
  for (const std::string& path : mask.paths()) request->mutable_update_mask()->add_paths("task." + path);
  // The options are validated as those of a new task. Only the broker knows whether the task has a unique key.
  v1::TaskSpec options = given;
  options.clear_unique_key();
  options.set_queue("queue");
  options.set_type("type");
  NewTask checked = ToNewTask(std::move(options));
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, &checked.payload));
  v1::TaskSpec* const task = request->mutable_task();
  RETURN_IF_ERROR(FillTaskSpec(std::move(checked), task));
  task->set_queue(given.queue());
  task->set_type(given.type());
  if (given.has_unique_key()) *task->mutable_unique_key() = given.unique_key();
  if (!changes_payload) return absl::OkStatus();
  ASSIGN_OR_RETURN(const auto response, Call(context, &ScheduleStub::GetSchedule, request->name()));
  const v1::TaskSpec& stored = response.schedule().task();
  RETURN_IF_ERROR(CheckScheduledPayload(arguments, stored, task));
  // A workflow's first input also needs a content type.
  if (!arguments.Has("content_type") && task->content_type() != stored.content_type()) {
    request->mutable_update_mask()->add_paths("task.content_type");
  }
  return absl::OkStatus();
}

absl::Status UpdateSchedule(CommandContext& context, const ScheduleUpdate& arguments) {
  using google::protobuf::util::MessageDifferencer;
  v1::UpdateScheduleRequest request = arguments.request;
  v1::UpdateScheduleRequest nothing;
  nothing.set_name(request.name());
  RETURN_IF_ERROR(ChangeTimes(arguments, &request));
  workflow::Definition definition;
  if (arguments.workflow_file) {
    // The file replaces the task, and is checked against the stored queue and input unless it sets them.
    ASSIGN_OR_RETURN(const auto before, Call(context, &ScheduleStub::GetSchedule, request.name()));
    const v1::TaskSpec& stored = before.schedule().task();
    ASSIGN_OR_RETURN(definition, workflow::LoadDefinition(context, *arguments.workflow_file, arguments, stored));
    if (!MessageDifferencer::Equals(definition.task, stored)) request.mutable_task()->Swap(&definition.task);
    // A deployment may apply an unchanged file.
    if (MessageDifferencer::Equals(request, nothing)) return PrintSchedule(context, before.schedule());
  } else {
    RETURN_IF_ERROR(ChangeTask(context, arguments, &request));
  }
  if (MessageDifferencer::Equals(request, nothing)) {
    return absl::InvalidArgumentError("nothing to update; specify a setting, for example --cron '0 3 * * *'");
  }
  const auto response = Call(context, &ScheduleStub::UpdateSchedule, request);
  if (!response.ok()) return definition.sources.Locate(response.status());
  SaySteps(context, arguments.times.cron);
  return PrintSchedule(context, response->schedule());
}

struct PreviewArguments {
  TimesArguments times;
  v1::PreviewScheduleRequest request;  // but for its times
};

absl::Status PreviewSchedule(CommandContext& context, const PreviewArguments& arguments) {
  v1::PreviewScheduleRequest request = arguments.request;
  RETURN_IF_ERROR(Fill(arguments.times, request.mutable_times()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &ScheduleStub::PreviewSchedule, request));
  SaySteps(context, arguments.times.cron);
  return PrintMessage(context, response, "", [&] {
    std::string text;
    for (const google::protobuf::Timestamp& tick : response.tick_times()) {
      text += fmt::format("{}  {}\n", LocalTime(request.times(), tick), Relative(FromProto(tick), context.Now()));
    }
    return text;
  });
}

}  // namespace

void AddScheduleCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("schedule", "Manage cron and interval schedules for periodic tasks",
                    "penstock schedule list\npenstock schedule get nightly\n"
                    "penstock schedule preview --cron '0 9 * * MON-FRI' --zone America/New_York");
  group.AddList("List schedules by name", "penstock schedule list\npenstock schedule list -o json", "schedules",
                &ScheduleStub::ListSchedules, &v1::ListSchedulesResponse::schedules, ScheduleRow);

  auto [get, name] = group.Add("get", "Show a schedule's timing, next and recent runs, counts and policies",
                               "penstock schedule get nightly", GetSchedule);
  get.alias("show");
  AddText(get, "SCHEDULE", &name, "SCHEDULE", "Schedule name")->required();

  auto [create, created] =
      group.Add("create", "Create a schedule that enqueues a task periodically",
                "penstock schedule create nightly reports report.generate '{\"title\": \"night\"}' "
                "--cron '30 2 * * *' --zone Europe/Berlin\n"
                "penstock schedule create poll mail imap.poll --every 10s --overlap skip\n"
                "penstock schedule create import --workflow import.yaml --cron @daily",
                CreateSchedule);
  AddField(create, &created.schedule, "SCHEDULE", "name", "Schedule name")->required();
  AddField(create, &created.spec, "QUEUE", "queue", "Queue for the schedule's tasks; optional with --workflow");
  AddField(create, &created.spec, "TYPE", "type", "Task type, which selects the handler; omit with --workflow");
  AddPayloadFields(create, FieldsOf::kNewTask, &created);
  AddText(create, "--workflow", &created.workflow_file, "FILE",
          "Start the workflow in this YAML file instead of a task");
  AddField(create, &created.spec, "--payload PAYLOAD", "payload", "Set the workflow's input (requires --workflow)", 0,
           0, &created.given)
      ->needs("--workflow");
  AddTimesFields(create, &created.times);
  AddPolicyFields(create, &created.schedule);
  AddField(create, &created.schedule, "--paused", "paused", "Create the schedule in the paused state");
  AddTaskFields(create, FieldsOf::kNewTask, &created);

  auto [update, updated] =
      group.Add("update", "Update the specified settings; changing the timing restarts the schedule",
                "penstock schedule update nightly --cron '0 4 * * *'\n"
                "penstock schedule update nightly --overlap skip --priority 7",
                UpdateSchedule);
  AddField(update, &updated.request, "SCHEDULE", "name", "Schedule name")->required();
  AddTimesFields(update, &updated.times);
  update.add_flag("--no-start", updated.no_start, "Remove the start time");
  update.add_flag("--no-end", updated.no_end, "Remove the end time");
  AddPolicyFields(update, &updated.request);
  AddField(update, &updated.spec, "--queue QUEUE", "queue", "Queue for the schedule's tasks");
  AddField(update, &updated.spec, "--type TYPE", "type", "Task type, which selects the handler");
  AddText(update, "--workflow", &updated.workflow_file, "FILE",
          "Replace the task and its options with the workflow in this YAML file; keep the queue and input unless it "
          "sets them");
  AddPayloadFields(update, FieldsOf::kTask, &updated);
  AddTaskFields(update, FieldsOf::kNewTask, &updated);
  AddClearOption(update, &updated)->excludes("--workflow");

  const auto add_steering = [&](const std::string& verb, const std::string& help, auto method, auto say) {
    group.AddForEach(verb, help, fmt::format("penstock schedule {} nightly", verb), "SCHEDULE",
                     "One or more schedule names", method, say);
  };
  const auto said = [](const char* done) {
    return [done](const auto& request, const auto&) { return fmt::format("schedule {} {}", request.name(), done); };
  };
  add_steering("pause", "Stop enqueueing tasks until the schedule is resumed", &ScheduleStub::PauseSchedule,
               said("paused"));
  add_steering("resume", "Resume a paused or suspended schedule from its next run time", &ScheduleStub::ResumeSchedule,
               said("resumed"));
  add_steering("run", "Enqueue a task now and print its ID; with --overlap cancel, this cancels the previous run",
               &ScheduleStub::RunScheduleNow,
               [](const auto&, const v1::RunScheduleNowResponse& response) { return response.task_id(); });
  add_steering("delete", "Delete a schedule, keeping the tasks it has enqueued", &ScheduleStub::DeleteSchedule,
               said("deleted"));

  auto [preview, previewed] = group.Add("preview", "Preview the next run times of a cron expression or interval",
                                        "penstock schedule preview --cron '30 2 * * *' --zone Europe/Berlin\n"
                                        "penstock schedule preview --every 90m --count 3",
                                        PreviewSchedule);
  AddTimesFields(preview, &previewed.times);
  AddField(preview, &previewed.request, "--count NUMBER", "count", "Show this many run times", 1, 100)
      ->default_str("10");
  AddField(preview, &previewed.request, "--after TIME", "after_time", "Start after this time instead of now");
}

}  // namespace penstock::cli
