#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/task_fields.h"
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
      return "none: ticks that the broker is away for are missed";
    case v1::CATCH_UP_ALL:
      return "all: ticks that the broker is away for are made up for, each with a task";
    default:
      return "one: of the ticks that the broker is away for the last is made up for";
  }
}

std::string OverlapText(v1::Overlap overlap) {
  switch (overlap) {
    case v1::OVERLAP_SKIP:
      return "skip: no task while the last one is not finished";
    case v1::OVERLAP_CANCEL_PREVIOUS:
      return "cancel: the last task is cancelled if it is not finished";
    default:
      return "allow: tasks do not wait for each other";
  }
}

Cell StateOf(const v1::Schedule& schedule) {
  const bool ended = schedule.next_times().empty();
  if (schedule.paused()) return {"paused", Style::kYellow};
  if (!schedule.error().empty()) return {ended ? "waits" : "failing", Style::kRed};
  return ended ? Cell("ended", Style::kYellow) : Cell("active");
}

std::string RenderSchedule(const CommandContext& context, const v1::Schedule& schedule) {
  const absl::Time now = context.Now();
  const v1::ScheduleTimes& times = schedule.times();
  const Cell state = StateOf(schedule);
  Facts facts(11);
  facts.Add("schedule", Paint(schedule.name(), Style::kBold, context.Color()));
  facts.Add("state", Paint(state.text, state.style, context.Color()));
  if (!schedule.error().empty()) {
    facts.Add("error", Paint(Printable(schedule.error()), Style::kRed, context.Color()) +
                           fmt::format(" ({})", Relative(FromProto(schedule.error_time()), now)));
  }
  facts.Add("note", Printable(schedule.note()));
  facts.Add("times", Printable(TimesText(times)));
  if (times.has_start_time()) facts.Add("start", LocalTime(times, times.start_time()));
  if (times.has_end_time()) facts.Add("end", LocalTime(times, times.end_time()));
  for (int i = 0; i < schedule.next_times_size(); ++i) {
    const google::protobuf::Timestamp& next = schedule.next_times(i);
    facts.Add(i == 0 ? "next" : "", fmt::format("{} ({})", LocalTime(times, next), Relative(FromProto(next), now)));
  }
  if (schedule.has_last_tick_time()) {
    facts.Add("last", fmt::format("{} ({}), task {}", LocalTime(times, schedule.last_tick_time()),
                                  Relative(FromProto(schedule.last_tick_time()), now), schedule.last_task_id()));
  }
  facts.Add("task", fmt::format("queue {}, type {}, payload {}", schedule.task().queue(), schedule.task().type(),
                                FormatSize(schedule.task().payload().size())));
  if (schedule.has_start_within()) {
    facts.Add("within", penstock::FormatDuration(FromProto(schedule.start_within())) + ", or it dies");
  }
  facts.Add("catch-up", CatchUpText(schedule.catch_up()));
  facts.Add("overlap", OverlapText(schedule.overlap()));
  facts.Add("ticks", fmt::format("{} made, {} skipped, {} missed, {} failed", FormatCount(schedule.fired_total()),
                                 FormatCount(schedule.skipped_total()), FormatCount(schedule.missed_total()),
                                 FormatCount(schedule.failed_total())));
  facts.Add("created", RelativeAndExact(FromProto(schedule.create_time()), now));
  facts.Add("changed", RelativeAndExact(FromProto(schedule.update_time()), now));
  return facts.text;
}

Row ScheduleRow(const v1::Schedule& schedule, absl::Time now) {
  return {{{.title = "NAME", .shrink_to = 12}, {schedule.name(), Style::kBold}},
          {{.title = "TIMES", .shrink_to = 16}, TimesText(schedule.times())},
          {{.title = "NEXT"}, schedule.next_times().empty() ? "-" : Relative(FromProto(schedule.next_times(0)), now)},
          {{.title = "LAST", .optional = 1}, Relative(FromProto(schedule.last_tick_time()), now)},
          {{.title = "LAST TASK", .optional = 2}, schedule.last_task_id().empty() ? "-" : schedule.last_task_id()},
          {{.title = "TYPE", .shrink_to = 10, .optional = 3}, schedule.task().type()},
          {{.title = "MADE", .right = true}, FormatCount(schedule.fired_total())},
          {{.title = "SKIPPED", .right = true, .optional = 1}, FormatCount(schedule.skipped_total())},
          {{.title = "MISSED", .right = true, .optional = 1}, FormatCount(schedule.missed_total())},
          {{.title = "FAILED", .right = true},
           {FormatCount(schedule.failed_total()), schedule.failed_total() > 0 ? Style::kRed : Style::kPlain}},
          {{.title = "STATE"}, StateOf(schedule)}};
}

absl::Status PrintSchedule(CommandContext& context, const v1::Schedule& schedule) {
  return PrintMessage(context, schedule, schedule.name(), [&] { return RenderSchedule(context, schedule); });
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
          "Five fields, \"minute hour day-of-month month day-of-week\", or six, with the second first; or @daily and "
          "the like");
  AddField(command, &out->others, "--zone ZONE", "time_zone",
           "The time zone of --cron, for instance Europe/Berlin [UTC]");
  AddField(command, &out->others, "--every DURATION", "interval", "A tick every so often, instead of --cron", 1);
  AddField(command, &out->others, "--start TIME", "start_time", "No tick before it, for instance 2026-11-22T15:04:05Z");
  AddField(command, &out->others, "--end TIME", "end_time", "No tick after it");
}

absl::Status Fill(const TimesArguments& arguments, v1::ScheduleTimes* out) {
  if (arguments.cron.empty() == !arguments.others.has_interval()) {
    return absl::InvalidArgumentError("say when: --cron or --every, and not both");
  }
  *out = arguments.others;
  if (!arguments.cron.empty()) out->set_cron(arguments.cron);
  return absl::OkStatus();
}

// What people who know another cron may not expect.
void SaySteps(CommandContext& context, const std::string& cron) {
  const std::string steps = StepsOf(cron);
  if (!steps.empty()) context.Note(fmt::format("{}, as in Quartz; Vixie's cron passes over such a step", steps));
}

struct ScheduleArguments : TaskArguments {
  v1::Schedule schedule;  // but for its times and task
  TimesArguments times;
};

// `message`: a Schedule, or a request to change one.
void AddPolicyFields(CLI::App& command, google::protobuf::Message* message) {
  AddField(command, message, "--start-within DURATION", "start_within",
           "A task that was not begun this long after it was made dies; 0: it waits");
  AddField(command, message, "--catch-up none|one|all", "catch_up",
           "Which of the ticks that came while the broker was away are made up for; one is the last of them, and the "
           "default");
  AddField(command, message, "--overlap allow|skip|cancel", "overlap",
           "A tick while the last task is not finished: a task of its own (the default), none, or the last task is "
           "cancelled");
  AddField(command, message, "--note TEXT", "note", "For people");
}

absl::Status CreateSchedule(CommandContext& context, const ScheduleArguments& arguments) {
  v1::CreateScheduleRequest request;
  v1::Schedule& schedule = *request.mutable_schedule();
  schedule = arguments.schedule;
  RETURN_IF_ERROR(Fill(arguments.times, schedule.mutable_times()));
  if (!arguments.spec.payload().empty() && !arguments.file.empty()) {
    return absl::InvalidArgumentError("say PAYLOAD or --file, not both");
  }
  NewTask task = ToNewTask(arguments.spec);
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, &task.payload));
  RETURN_IF_ERROR(FillTaskSpec(std::move(task), schedule.mutable_task()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &ScheduleStub::CreateSchedule, request));
  SaySteps(context, arguments.times.cron);
  return PrintSchedule(context, response.schedule());
}

// An update changes what is given; the API replaces times and tasks as a whole.
struct ScheduleUpdate : TaskArguments {
  v1::UpdateScheduleRequest request;  // but for times and task
  TimesArguments times;
  bool no_end = false;
};

absl::Status Change(const ScheduleUpdate& arguments, v1::ScheduleTimes* times) {
  const std::string& cron = arguments.times.cron;
  const v1::ScheduleTimes& given = arguments.times.others;
  if (!cron.empty() && given.has_interval()) return absl::InvalidArgumentError("say --cron or --every, not both");
  if (given.has_end_time() && arguments.no_end) return absl::InvalidArgumentError("say --end or --no-end, not both");
  if (given.has_interval()) {
    *times->mutable_interval() = given.interval();
    times->clear_time_zone();
  }
  if (!cron.empty()) times->set_cron(cron);
  if (!given.time_zone().empty()) times->set_time_zone(given.time_zone());
  if (given.has_start_time()) *times->mutable_start_time() = given.start_time();
  if (given.has_end_time()) *times->mutable_end_time() = given.end_time();
  if (arguments.no_end) times->clear_end_time();
  return absl::OkStatus();
}

absl::Status Change(CommandContext& context, const ScheduleUpdate& arguments, v1::TaskSpec* task) {
  if (arguments.Has("payload") && !arguments.file.empty()) {
    return absl::InvalidArgumentError("say --payload or --file, not both");
  }
  const v1::TaskSpec& spec = arguments.spec;
  if (spec.ByteSizeLong() == 0 && arguments.given.paths().empty() && arguments.file.empty()) return absl::OkStatus();
  // Without a name it stays where it is.
  if (!spec.queue().empty()) task->set_queue(spec.queue());
  if (!spec.type().empty()) task->set_type(spec.type());
  if (arguments.Has("unique_key.window") || arguments.Has("unique_key.scope")) {
    // One takes the other's place; both are refused later.
    task->mutable_unique_key()->clear_window();
    task->mutable_unique_key()->clear_scope();
  }
  Overlay(spec, arguments.given, task);
  RETURN_IF_ERROR(ReadPayload(context, arguments.file, task->mutable_payload()));
  NewTask changed = ToNewTask(std::move(*task));
  task->Clear();
  return FillTaskSpec(std::move(changed), task);
}

absl::Status UpdateSchedule(CommandContext& context, const ScheduleUpdate& arguments) {
  using google::protobuf::util::MessageDifferencer;
  const std::string& name = arguments.request.name();
  ASSIGN_OR_RETURN(const v1::GetScheduleResponse before, Call(context, &ScheduleStub::GetSchedule, name));
  v1::UpdateScheduleRequest request = arguments.request;
  *request.mutable_times() = before.schedule().times();
  *request.mutable_task() = before.schedule().task();
  RETURN_IF_ERROR(Change(arguments, request.mutable_times()));
  RETURN_IF_ERROR(Change(context, arguments, request.mutable_task()));
  if (MessageDifferencer::Equals(request.times(), before.schedule().times())) request.clear_times();
  if (MessageDifferencer::Equals(request.task(), before.schedule().task())) request.clear_task();
  v1::UpdateScheduleRequest nothing;
  nothing.set_name(name);
  if (MessageDifferencer::Equals(request, nothing)) {
    return absl::InvalidArgumentError("nothing to change: say what, for instance --cron '0 3 * * *'");
  }
  ASSIGN_OR_RETURN(const auto response, Call(context, &ScheduleStub::UpdateSchedule, request));
  SaySteps(context, arguments.times.cron);
  return PrintSchedule(context, response.schedule());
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
      root.AddGroup("schedule", "Schedules: create, see, change, pause, resume, run now, delete, preview",
                    "penstock schedule list\npenstock schedule get nightly\n"
                    "penstock schedule preview --cron '0 9 * * MON-FRI' --zone America/New_York");
  group.AddList("Schedules in the order of their names", "penstock schedule list\npenstock schedule list -o json",
                "schedules", &ScheduleStub::ListSchedules, &v1::ListSchedulesResponse::schedules, ScheduleRow);

  auto [get, name] = group.Add("get", "One schedule: its times, next ticks, counts and policies",
                               "penstock schedule get nightly", GetSchedule);
  get.alias("show");
  AddText(get, "SCHEDULE", &name, "SCHEDULE", "Its name")->required();

  auto [create, created] =
      group.Add("create", "Makes a schedule, whose ticks the broker enqueues as tasks",
                "penstock schedule create nightly reports report.generate '{\"title\": \"night\"}' "
                "--cron '30 2 * * *' --zone Europe/Berlin\n"
                "penstock schedule create poll mail imap.poll --every 10s --overlap skip",
                CreateSchedule);
  AddField(create, &created.schedule, "SCHEDULE", "name", "Its name")->required();
  AddField(create, &created.spec, "QUEUE", "queue", "The queue of its tasks")->required();
  AddField(create, &created.spec, "TYPE", "type", "Names the handler")->required();
  AddPayloadFields(create, FieldsOf::kNewTask, &created);
  AddTimesFields(create, &created.times);
  AddPolicyFields(create, &created.schedule);
  AddField(create, &created.schedule, "--paused", "paused", "It begins paused");
  AddTaskFields(create, FieldsOf::kNewTask, &created);

  auto [update, updated] =
      group.Add("update", "Changes what is given, and nothing else. With other times it begins anew",
                "penstock schedule update nightly --cron '0 4 * * *'\n"
                "penstock schedule update nightly --overlap skip --priority 7",
                UpdateSchedule);
  AddField(update, &updated.request, "SCHEDULE", "name", "Its name")->required();
  AddTimesFields(update, &updated.times);
  update.add_flag("--no-end", updated.no_end, "It has ticks for ever");
  AddPolicyFields(update, &updated.request);
  AddField(update, &updated.spec, "--queue QUEUE", "queue", "The queue of its tasks");
  AddField(update, &updated.spec, "--type TYPE", "type", "Names the handler");
  AddPayloadFields(update, FieldsOf::kTask, &updated);
  AddTaskFields(update, FieldsOf::kNewTask, &updated);

  const auto add_steering = [&](const std::string& verb, const std::string& help, auto method, auto say) {
    group.AddForEach(verb, help, fmt::format("penstock schedule {} nightly", verb), "SCHEDULE", "One or more schedules",
                     method, say);
  };
  const auto said = [](const char* done) {
    return [done](const auto& request, const auto&) { return fmt::format("schedule {} {}", request.name(), done); };
  };
  add_steering("pause", "No tick makes a task until it is resumed", &ScheduleStub::PauseSchedule, said("paused"));
  add_steering("resume", "Goes on with the first tick from now on", &ScheduleStub::ResumeSchedule, said("resumed"));
  add_steering("run", "Makes a task at once and prints its id; the next tick stays", &ScheduleStub::RunScheduleNow,
               [](const auto&, const v1::RunScheduleNowResponse& response) { return response.task_id(); });
  add_steering("delete", "Forgets a schedule; tasks that it made stay", &ScheduleStub::DeleteSchedule, said("deleted"));

  auto [preview, previewed] = group.Add("preview", "The next ticks that a schedule with these times would have",
                                        "penstock schedule preview --cron '30 2 * * *' --zone Europe/Berlin\n"
                                        "penstock schedule preview --every 90m --count 3",
                                        PreviewSchedule);
  AddTimesFields(preview, &previewed.times);
  AddField(preview, &previewed.request, "--count NUMBER", "count", "How many", 1, 100)->default_str("10");
  AddField(preview, &previewed.request, "--after TIME", "after_time", "After this time, instead of now");
}

}  // namespace penstock::cli
