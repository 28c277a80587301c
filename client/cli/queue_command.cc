#include <map>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_join.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/deletion.h"
#include "client/cli/estimate_text.h"
#include "client/cli/finding_text.h"
#include "client/cli/queue_kinds.h"
#include "client/cli/queue_resets.h"
#include "client/cli/selection.h"
#include "client/cli/status_screen.h"
#include "client/cli/task_fields.h"
#include "client/cli/task_view.h"
#include "client/cli/workflow/releases.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace {

// Of "GROUP=WEIGHT"; a group may have = in its name.
std::optional<std::pair<std::string, double>> ToWeight(const std::string& text) {
  const auto [group, number] = ToPair(text, text.rfind('='));
  double weight = 0;
  if (group.empty() || !absl::SimpleAtod(number, &weight)) return std::nullopt;
  return std::pair(group, weight);
}

// The settings of create and update: `out` gets them, and the names of those that are given.
void AddSettingFields(CLI::App& command, v1::UpdateQueueRequest* out) {
  v1::QueueSettings* const settings = out->mutable_queue()->mutable_settings();
  google::protobuf::FieldMask* const given = out->mutable_update_mask();
  const auto add = [&](const char* name, const char* field, const char* help) {
    AddField(command, settings, name, field, help, 0, kAnyNumber, given);
  };
  AddField(command, out, "QUEUE", "queue.name", "Queue name")->required();
  add("--durability sync|relaxed", "durability",
      "Choose when an enqueue is acknowledged. sync: once it would survive a power failure; relaxed: once it would "
      "survive a broker crash (a power failure may lose the last 100 ms)");
  AddRetryFields(command, FieldsOf::kQueue, settings, given);
  AddField(command, settings, "--max-crashes NUMBER", "max_crashes",
           "Quarantine a suspect task after it has crashed this many workers", 1, 100, given);
  add("--dead-letter-queue QUEUE", "dead_letter_queue",
      "Move tasks that run out of attempts to this existing queue instead of marking them as dead; '' turns this off");
  add("--events-queue QUEUE", "events.queue",
      "Enqueue a CloudEvent in this existing queue whenever a task finishes; '' turns this off");
  const auto add_state = [settings, given](int word) {
    settings->mutable_events()->add_states(static_cast<v1::TaskState>(v1::TASK_STATE_COMPLETED + word));
    given->add_paths("events.states");
  };
  AddWords(command, "--events-states", "completed|cancelled|dead", add_state,
           "Emit events only for these states, separated by commas [all three]")
      ->delimiter(',');
  add("--events-result yes|no", "events.include_result", "Include the results of completed tasks in their events");
  add("--result-retention DURATION", "result_retention", "Keep completed tasks for this long");
  add("--dead-retention DURATION", "dead_retention", "Keep dead tasks for this long");
  add("--cancelled-retention DURATION", "cancelled_retention",
      "Keep cancelled tasks for this long [same as --result-retention]");
  add("--max-retention DURATION", "max_retention",
      "Cap the retention of tasks that complete or are cancelled from now on; 0s: the broker's default");
  add("--max-stored-bytes SIZE", "max_stored_bytes",
      "Reject enqueues above this size of all tasks, results, logs and steps; 0: the broker's default");
  add("--run-timeout DURATION", "run_timeout", "Time out each attempt after this long");
  add("--late-threshold DURATION", "late_threshold",
      "Report the queue as late when a task has been available for this long; 0s: never [1m]");
  add("--dead-key-policy release|block", "dead_key_policy",
      "Choose what happens when the task that holds a FIFO key becomes dead. release: run the next task; block: wait "
      "until the dead task is redriven or deleted, or the key is released");
  add("--max-waiting NUMBER", "max_waiting",
      "Limit the number of waiting tasks, including scheduled and retryable tasks; 0 means no limit");
  add("--max-waiting-bytes SIZE", "max_waiting_bytes",
      "Limit the total size of waiting tasks, for example 1GiB; 0 means no limit. If more than 10,000 tasks are "
      "waiting when the limit is set, they are not counted");
  add("--overflow-policy reject|drop-oldest", "overflow_policy",
      "Choose what happens when the queue is full. reject: fail the enqueue; drop-oldest: mark the oldest waiting "
      "tasks as dead");
  add("--keep-input yes|no", "keep_input",
      "Keep the payload and headers of completed and cancelled tasks, for searches and `penstock task rerun`");
  const auto set_weight = [settings, given](const std::string& text) {
    const auto [group, weight] = *ToWeight(text);  // checked when it was read
    (*settings->mutable_group_weights())[group] = weight;
    given->add_paths("group_weights");
  };
  AddTexts(command, "--group-weight", set_weight, "GROUP=WEIGHT",
           "Set a group's share of worker time; a group without a weight has 1 (repeatable)")
      ->check([](const std::string& text) {
        const auto weight = ToWeight(text);
        if (!weight) return "'" + text + "' is invalid; expected GROUP=WEIGHT";
        return weight->second >= 0.001 && weight->second <= 1'000
                   ? std::string()
                   : "the weight must be between 0.001 and 1000, not " + text;
      });
}

std::string LimitText(const v1::QueueSettings& settings, const v1::QueueStats& stats) {
  std::vector<std::string> parts;
  if (settings.max_waiting() != 0) parts.push_back(CountOf(settings.max_waiting(), "waiting task"));
  if (settings.max_waiting_bytes() != 0) {
    parts.push_back(fmt::format("{} of waiting tasks ({} used)", FormatSize(settings.max_waiting_bytes()),
                                FormatSize(stats.waiting_bytes())));
  }
  return fmt::format("{}; {}", absl::StrJoin(parts, " and "),
                     settings.overflow_policy() == v1::OVERFLOW_POLICY_DROP_OLDEST
                         ? "when full, the oldest tasks are dropped"
                         : "when full, enqueues are rejected");
}

std::string StoredBytesText(const v1::QueueSettings& settings, const v1::QueueStats& stats) {
  std::string text = FormatSize(stats.stored_bytes());
  if (stats.stored_bytes_incomplete()) text = "at least " + text + " (still counting)";
  if (settings.max_stored_bytes() != 0)
    return text + "; enqueues are rejected above " + FormatSize(settings.max_stored_bytes());
  return stats.stored_bytes() != 0 || stats.stored_bytes_incomplete() ? text : "";
}

std::string EventSettingsText(const v1::EventSettings& events) {
  std::vector<std::string> states;
  for (int i = 0; i < events.states_size(); ++i) states.push_back(StateWord(events.states(i)));
  return fmt::format("{} to queue {}{}", absl::StrJoin(states, ", "), Printable(events.queue()),
                     events.include_result() ? ", with results" : "");
}

std::string WaitsOf(const v1::RetryPolicy& policy) {
  const std::string initial = penstock::FormatDuration(FromProto(policy.initial_backoff()));
  switch (policy.backoff()) {
    case v1::BACKOFF_LINEAR:
      return initial + " x the attempt number";
    case v1::BACKOFF_FIXED:
      return initial;
    default:
      return fmt::format("{} x {}", initial, policy.multiplier());
  }
}

// "type mail.send"; empty: the whole queue.
std::string PartText(const google::protobuf::Message& message) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  const google::protobuf::OneofDescriptor* const parts = message.GetDescriptor()->FindOneofByName("part");
  const google::protobuf::FieldDescriptor* const part = reflection.GetOneofFieldDescriptor(message, parts);
  return part == nullptr ? "" : std::string(part->name()) + " " + Printable(reflection.GetString(message, part));
}

std::string RenderQueue(CommandContext& context, const v1::Queue& queue) {
  const v1::QueueSettings& settings = queue.settings();
  const v1::QueueStats& stats = queue.stats();
  const v1::RetryPolicy& policy = settings.retry_policy();
  Facts facts(11);
  facts.Add("queue", Paint(queue.name(), Style::kBold, context.Color()));
  const Cell notes = QueueNotes(queue);
  facts.Add("state", notes.text.empty() ? "open" : Paint(notes.text, notes.style, context.Color()));
  for (const v1::QueuePause& pause : queue.pauses()) {
    const std::string part = PartText(pause);
    facts.Add(pause.cooled() ? "cooldown" : "paused",
              fmt::format("{} {}", part.empty() ? "the entire queue" : part, EndText(pause, context.Now())));
  }
  AddFindingFacts(queue, context.Color(), &facts);
  facts.Add("created", RelativeAndExact(FromProto(queue.create_time()), context.Now()));
  facts.Add("tasks",
            fmt::format("{} available, {} scheduled, {} running, {} retryable{}, {} dead",
                        FormatCount(stats.available()), FormatCount(stats.scheduled()), FormatCount(stats.running()),
                        FormatCount(stats.retryable()), BlockedSuffix(stats), FormatCount(stats.dead())));
  if (stats.available() > 0) facts.Add("oldest", penstock::FormatDuration(FromProto(stats.oldest_age())));
  if (stats.has_drained_in()) facts.Add("drained", "in " + EstimateText(stats.drained_in()));
  facts.Add("stored", StoredBytesText(settings, stats));
  facts.Add("rates",
            fmt::format("{}/s in, {}/s out", FormatRate(stats.enqueue_rate()), FormatRate(stats.finish_rate())));
  facts.Add("totals", fmt::format("{} enqueued, {} completed, {} cancelled, {} dead, {} failed",
                                  FormatCount(stats.enqueued_total()), FormatCount(stats.completed_total()),
                                  FormatCount(stats.cancelled_total()), FormatCount(stats.dead_total()),
                                  CountOf(stats.failed_total(), "attempt")));
  for (const v1::ReleaseStats& release : stats.releases()) {
    facts.Add("release", Printable(release.release()) + ": " + ReleaseWork(release));
  }
  facts.Add("release", OmittedReleasesText(queue));
  AddQueueKindFacts(queue, &facts);
  const std::string applies_to = queue.has_sqs() ? "native workers only: " : "";
  facts.Add("durability", settings.durability() == v1::DURABILITY_RELAXED
                              ? "relaxed: a power failure may lose the last 100 ms"
                              : "sync: acknowledged tasks survive a power failure");
  facts.Add(
      "attempts",
      applies_to + fmt::format("at most {}; backoff {} up to {}, jitter {}", policy.max_attempts(), WaitsOf(policy),
                               penstock::FormatDuration(FromProto(policy.max_backoff())), policy.jitter()));
  if (!settings.dead_letter_queue().empty())
    facts.Add("dead letter", "to queue " + Printable(settings.dead_letter_queue()));
  if (settings.has_events()) facts.Add("events", EventSettingsText(settings.events()));
  if (settings.max_crashes() != 0) {
    facts.Add("max crashes", fmt::format("{}; {} now", settings.max_crashes(), CountOf(stats.suspects(), "suspect")));
  }
  if (stats.has_cache()) facts.Add("cache", CacheSummary(stats.cache()));
  facts.Add("run timeout", applies_to + penstock::FormatDuration(FromProto(settings.run_timeout())));
  if (settings.has_late_threshold()) {
    const absl::Duration threshold = FromProto(settings.late_threshold());
    facts.Add("late after", threshold == absl::ZeroDuration() ? "never" : penstock::FormatDuration(threshold));
  }
  if (settings.dead_key_policy() == v1::DEAD_KEY_POLICY_BLOCK)
    facts.Add("dead keys", "block until redriven or released");
  if (!settings.group_weights().empty()) {
    const std::map<std::string, double> weights(settings.group_weights().begin(), settings.group_weights().end());
    std::vector<std::string> parts;
    for (const auto& [group, weight] : weights) parts.push_back(fmt::format("{} {}", Printable(group), weight));
    facts.Add("weights", fmt::format("{}; others 1", absl::StrJoin(parts, ", ")));
  }
  if (settings.max_waiting() + settings.max_waiting_bytes() != 0) facts.Add("limit", LimitText(settings, stats));
  facts.Add("retention",
            fmt::format(
                "completed {}{}, {}dead {}", penstock::FormatDuration(FromProto(settings.result_retention())),
                settings.keep_input() ? " (with input)" : "",
                settings.has_cancelled_retention()
                    ? fmt::format("cancelled {}, ", penstock::FormatDuration(FromProto(settings.cancelled_retention())))
                    : "",
                penstock::FormatDuration(FromProto(settings.dead_retention()))));
  if (settings.has_max_retention()) {
    facts.Add("", "completed and cancelled tasks are kept for at most " +
                      penstock::FormatDuration(FromProto(settings.max_retention())));
  }
  facts.Add("chosen", ChosenSettingsText(queue));
  return facts.text;
}

absl::StatusOr<v1::Queue> GetQueue(CommandContext& context, const std::string& name) {
  ASSIGN_OR_RETURN(v1::GetQueueResponse response, Call(context, &AdminStub::GetQueue, name));
  return std::move(*response.mutable_queue());
}

absl::Status PrintQueue(CommandContext& context, const v1::Queue& queue) {
  return PrintMessage(context, queue, queue.name(), [&] { return RenderQueue(context, queue); });
}

std::string RenderGroupBacklogs(const CommandContext& context, const v1::GetQueueResponse& response) {
  Table table;
  for (const v1::GroupStats& group : response.groups()) {
    table.Add({{{.title = "GROUP", .shrink_to = 16}, group.group().empty() ? "(none)" : group.group()},
               {{.title = "AVAILABLE", .right = true}, FormatCount(group.available())},
               {{.title = "OLDEST", .right = true}, penstock::FormatDuration(FromProto(group.oldest_age()))}});
  }
  return table.Render(context.MakeTableOptions());
}

absl::Status ShowQueue(CommandContext& context, const std::string& name) {
  v1::GetQueueRequest request;
  request.set_name(name);
  request.set_include_groups(true);
  ASSIGN_OR_RETURN(const v1::GetQueueResponse response, Call(context, &AdminStub::GetQueue, request));
  const v1::Queue& queue = response.queue();
  if (response.groups().empty()) return PrintQueue(context, queue);
  nlohmann::ordered_json both = nlohmann::ordered_json::parse(MessageJson(response));
  both["queue"]["groups"] = std::move(both["groups"]);
  return PrintObject(context, both["queue"].dump(), queue.name(),
                     [&] { return RenderQueue(context, queue) + "\n" + RenderGroupBacklogs(context, response); });
}

Row QueueRow(const v1::Queue& queue, absl::Time) {
  const v1::QueueStats& stats = queue.stats();
  const Cell notes = QueueNotes(queue);
  return {
      {{.title = "NAME", .shrink_to = 12}, {queue.name(), Style::kBold}},
      {{.title = "AVAILABLE", .right = true}, FormatCount(stats.available())},
      {{.title = "OLDEST", .right = true},
       stats.available() > 0 ? penstock::FormatDuration(FromProto(stats.oldest_age())) : "-"},
      {{.title = "RUNNING", .right = true}, FormatCount(stats.running())},
      {{.title = "SCHEDULED", .right = true, .optional = 1}, FormatCount(stats.scheduled())},
      {{.title = "RETRYABLE", .right = true, .optional = 3}, FormatCount(stats.retryable())},
      {{.title = "BLOCKED", .right = true, .optional = 3, .hide_zeros = true}, FormatCount(stats.blocked())},
      {{.title = "DEAD", .right = true}, {FormatCount(stats.dead()), stats.dead() > 0 ? Style::kRed : Style::kPlain}},
      {{.title = "IN/S", .right = true, .optional = 2}, FormatRate(stats.enqueue_rate())},
      {{.title = "OUT/S", .right = true, .optional = 2}, FormatRate(stats.finish_rate())},
      {{.title = "STORED", .right = true, .optional = 4, .hide_dashes = true},
       stats.stored_bytes() == 0 ? "-"
                                 : FormatSize(stats.stored_bytes()) + (stats.stored_bytes_incomplete() ? "+" : "")},
      {{.title = "STATE"}, notes.text.empty() ? Cell("open") : notes}};
}

absl::Status CreateQueue(CommandContext& context, const v1::UpdateQueueRequest& given) {
  v1::CreateQueueRequest request;
  *request.mutable_queue() = given.queue();
  ASSIGN_OR_RETURN(const v1::CreateQueueResponse response, Call(context, &AdminStub::CreateQueue, request));
  return PrintQueue(context, response.queue());
}

absl::Status UpdateQueue(CommandContext& context, const v1::UpdateQueueRequest& given) {
  v1::UpdateQueueRequest request = given;
  ASSIGN_OR_RETURN(*request.mutable_update_mask(), SettingsMaskOf(given));
  if (request.update_mask().paths().empty()) {
    return absl::InvalidArgumentError("nothing to update; specify a setting, for example --run-timeout 5m");
  }
  ASSIGN_OR_RETURN(const v1::UpdateQueueResponse response, Call(context, &AdminStub::UpdateQueue, request));
  return PrintQueue(context, response.queue());
}

// "type mail.send of queue mail".
template <class Request>
std::string PartAndQueue(const Request& request) {
  const std::string part = PartText(request);
  return fmt::format("{}queue {}", part.empty() ? "" : part + " of ", request.name());
}

// For pause and resume.
template <class Request>
void AddPartFields(const Command<Request>& command) {
  const auto add = [&](const char* name, const char* field, const char* help) {
    return AddField(command.app, &command.arguments, name, field, help);
  };
  CLI::Option* type = add("--type TYPE", "type", "Apply only to tasks of this type");
  CLI::Option* group = add("--group GROUP", "group", "Apply only to tasks in this group");
  CLI::Option* key = add("--key KEY", "key", "Apply only to tasks with this FIFO key");
  type->excludes(group, key);
  group->excludes(key);
}

std::string WaitingTasks(const v1::QueueStats& stats) {
  return fmt::format(
      "{} ({} available, {} scheduled, {} retryable{})",
      CountOf(stats.available() + stats.scheduled() + stats.retryable() + stats.blocked(), "waiting task"),
      FormatCount(stats.available()), FormatCount(stats.scheduled()), FormatCount(stats.retryable()),
      BlockedSuffix(stats));
}

struct RemoveArguments {
  std::string queue;
  bool yes = false;
  bool force = false;
  bool finished = false;
  bool dry_run = false;
  std::optional<int> partition;
};

v1::TaskFilter WaitingIn(const v1::Queue& queue) {
  v1::TaskFilter filter;
  filter.set_queue(queue.name());
  for (const v1::TaskState state : {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RETRYABLE}) {
    filter.add_states(state);
  }
  if (queue.stats().blocked() > 0) filter.add_states(v1::TASK_STATE_BLOCKED);
  return filter;
}

// Deletes or counts the waiting tasks, or with `finished` all that are not running, in a bulk job.
absl::StatusOr<int> RunPurgeJob(CommandContext& context, const RemoveArguments& arguments, const v1::Queue& queue,
                                bool finished) {
  v1::BulkJobSpec spec;
  spec.set_action(v1::BULK_ACTION_DELETE);
  spec.set_dry_run(arguments.dry_run);
  if (finished) {
    spec.mutable_filter()->set_queue(queue.name());
    AddDeletableStates(spec.mutable_filter());
  } else {
    *spec.mutable_filter() = WaitingIn(queue);
  }
  return ConfirmAndRunBulkJob(context, spec, {.yes = arguments.yes});
}

absl::Status PurgeWaiting(CommandContext& context, const RemoveArguments& arguments, const v1::Queue& queue) {
  const std::string& name = arguments.queue;
  v1::PurgeQueueResponse response;
  if (context.Prompts(arguments.yes)) {
    ASSIGN_OR_RETURN(const uint64_t deleted, PromptAndDelete(context, WaitingIn(queue), /*limit=*/0));
    response.set_purged(deleted);
  } else {
    RETURN_IF_ERROR(context.Confirm(
        arguments.yes, fmt::format("This will delete {} in queue {}.", WaitingTasks(queue.stats()), name), name));
    ASSIGN_OR_RETURN(response, Call(context, &AdminStub::PurgeQueue, name));
  }
  return PrintMessage(context, response, name,
                      [&] { return fmt::format("queue {}: {} deleted\n", name, CountOf(response.purged(), "task")); });
}

absl::StatusOr<int> PurgeQueue(CommandContext& context, const RemoveArguments& arguments) {
  ASSIGN_OR_RETURN(const v1::Queue queue, GetQueue(context, arguments.queue));
  const v1::QueueStats& stats = queue.stats();
  if (!arguments.finished && stats.completed_total() + stats.cancelled_total() + stats.dead() > 0) {
    context.Note("completed, cancelled and dead tasks are not included; use --finished to delete them too");
  }
  if (arguments.finished || arguments.dry_run) return RunPurgeJob(context, arguments, queue, arguments.finished);
  RETURN_IF_ERROR(PurgeWaiting(context, arguments, queue));
  return kExitOk;
}

// Completed and cancelled tasks are deleted with their queue, so none may have been added since the prompt.
absl::Status CheckStillIdle(CommandContext& context, const v1::Queue& before) {
  const auto finished = [](const v1::Queue& queue) {
    return queue.stats().completed_total() + queue.stats().cancelled_total();
  };
  ASSIGN_OR_RETURN(const v1::Queue now, GetQueue(context, before.name()));
  if (now.stats().running() == 0 && finished(now) == finished(before)) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "queue {} was kept because tasks are running or have finished since the count; pause it and try again{}",
      before.name(), now.stats().running() == 0 ? "" : ", or use --force --yes to also end SQS and pull leases"));
}

absl::StatusOr<int> DeleteMisplacedQueue(CommandContext& context, const RemoveArguments& arguments, int partition) {
  if (arguments.dry_run) return absl::InvalidArgumentError("--dry-run cannot be combined with --partition");
  const std::string& name = arguments.queue;
  RETURN_IF_ERROR(context.Confirm(
      arguments.yes,
      fmt::format("This will delete the misplaced queue {} and its tasks from partition {}.", name, partition), name));
  v1::DeleteMisplacedQueueRequest request;
  request.set_queue(name);
  request.set_partition(static_cast<uint32_t>(partition));
  request.set_force(arguments.force);
  ASSIGN_OR_RETURN(const auto response, Call(context, &ClusterStub::DeleteMisplacedQueue, request));
  RETURN_IF_ERROR(PrintMessage(context, response, name,
                               [&] { return fmt::format("queue {} deleted from partition {}\n", name, partition); }));
  return kExitOk;
}

void NoteFeedingSchedules(CommandContext& context, const std::string& queue) {
  const auto note = [&](const v1::Schedule& schedule) {
    if (schedule.task().queue() != queue) return;
    context.Note(
        Printable(fmt::format("schedule {} enqueues into this queue; unless you delete it too, its next run creates "
                              "the queue again with the default settings",
                              schedule.name())));
  };
  const absl::Status listed = WalkPages(context, {.limit = 0, .page_token = ""}, &ScheduleStub::ListSchedules,
                                        v1::ListSchedulesRequest(), &v1::ListSchedulesResponse::schedules, note)
                                  .status();
  if (!listed.ok())
    context.Note(Printable("cannot check whether a schedule feeds this queue: " + std::string(listed.message())));
}

absl::StatusOr<int> DeleteQueue(CommandContext& context, const RemoveArguments& arguments) {
  if (arguments.partition) return DeleteMisplacedQueue(context, arguments, *arguments.partition);
  const std::string& name = arguments.queue;
  ASSIGN_OR_RETURN(const v1::Queue queue, GetQueue(context, name));
  const v1::QueueStats& stats = queue.stats();
  if (!queue.dead_letter_sources().empty()) {
    const std::string reason = fmt::format(
        "queue {0} is the dead-letter queue of {1}; first run `penstock queue update {1} --reset dead-letter-queue`",
        name, queue.dead_letter_sources(0));
    if (!arguments.dry_run) return absl::FailedPreconditionError(reason);
    context.Note(reason);
  }
  const std::string tasks = fmt::format("{} and {}", WaitingTasks(stats), CountOf(stats.dead(), "dead task"));
  const bool empty = stats.available() + stats.scheduled() + stats.retryable() + stats.blocked() + stats.dead() == 0;
  if (const std::string& events = queue.settings().events().queue(); !events.empty()) {
    context.Note(
        fmt::format("undelivered events stay in queue {}, although a dry run counts them; to delete them, first run "
                    "`penstock queue purge {} --finished`",
                    events, name));
  }
  NoteFeedingSchedules(context, name);
  if (arguments.dry_run) {
    if (!empty && !arguments.force)
      context.Note(fmt::format("deleting queue {} needs --force: it has {}", name, tasks));
    if (stats.running() > 0)
      context.Note(fmt::format("queue {} cannot be deleted while workers are running its tasks", name));
    return RunPurgeJob(context, arguments, queue, /*finished=*/true);
  }
  if (!empty && !arguments.force) {
    return absl::FailedPreconditionError(
        fmt::format("queue {} still has {}; use --force to delete the queue and its tasks", name, tasks));
  }
  const bool prompts = context.Prompts(arguments.yes);
  // After a prompt, a queue with running tasks is not deleted, so then the other tasks stay, too.
  if (prompts && !empty && stats.running() == 0) {
    v1::TaskFilter filter = WaitingIn(queue);
    filter.add_states(v1::TASK_STATE_DEAD);
    ASSIGN_OR_RETURN(const uint64_t deleted, PromptAndDelete(context, filter, /*limit=*/0,
                                                             "the queue, all its completed and cancelled tasks, and ",
                                                             [&] { return CheckStillIdle(context, queue); }));
    context.Note(fmt::format("Deleted {}. The queue is kept if other tasks have arrived or started since the count.",
                             CountOf(deleted, "task")));
  } else {
    RETURN_IF_ERROR(context.Confirm(
        arguments.yes,
        fmt::format("This will delete queue {} with {}, and all its completed and cancelled tasks.", name, tasks),
        name));
  }
  if (prompts) RETURN_IF_ERROR(CheckStillIdle(context, queue));
  v1::DeleteQueueRequest request;
  request.set_name(name);
  request.set_force(arguments.force && !prompts);
  ASSIGN_OR_RETURN(const v1::DeleteQueueResponse response, Call(context, &AdminStub::DeleteQueue, request));
  RETURN_IF_ERROR(PrintMessage(context, response, name, [&] { return fmt::format("queue {} deleted\n", name); }));
  if (stats.stored_bytes() > 0) {
    context.Note(fmt::format("the broker is removing {} in the background; see penstock storage status",
                             FormatSize(stats.stored_bytes())));
  }
  return kExitOk;
}

void AddRemoveArguments(CLI::App& command, RemoveArguments* out) {
  AddText(command, "QUEUE", &out->queue, "QUEUE", "Queue name")->required();
  command.add_flag("--dry-run", out->dry_run, "Count the tasks without deleting anything");
  command.add_flag("--yes", out->yes, "Skip the confirmation prompt");
}

}  // namespace

void AddQueueCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("queue", "Inspect and manage queues",
                                           "penstock queue list\npenstock queue get mail\npenstock queue pause mail");
  group.AddList("List queues by name", "penstock queue list\npenstock queue list -o name", "queues",
                &AdminStub::ListQueues, &v1::ListQueuesResponse::queues, QueueRow);

  auto [get, name] = group.Add("get", "Show a queue's task counts, rates, settings and most backlogged groups",
                               "penstock queue get mail", ShowQueue);
  AddText(get, "QUEUE", &name, "QUEUE", "Queue name")->required();

  AddQueueWatchCommand(group);

  auto [create, created] =
      group.Add("create", "Create a queue with custom settings (the first enqueue creates one with the defaults)",
                "penstock queue create mail --max-attempts 5 --run-timeout 2m\n"
                "penstock queue create clicks --durability relaxed",
                CreateQueue);
  AddSettingFields(create, &created);

  auto [update, updated] = group.Add(
      "update", "Update a queue's settings for future tasks",
      "penstock queue update mail --result-retention 7d\npenstock queue update mail --reset run-timeout", UpdateQueue);
  AddSettingFields(update, &updated);
  AddResetOption(update, &updated);

  const auto pause =
      group.AddForEach("pause", "Stop dispatching tasks; enqueues are still accepted and running tasks continue",
                       "penstock queue pause mail\n"
                       "penstock queue pause mail --for 30m\n"
                       "penstock queue pause mail --type mail.send\n"
                       "penstock queue pause orders --key customer-42 --for 1h",
                       "QUEUE", "One or more queue names", &AdminStub::PauseQueue,
                       [](const v1::PauseQueueRequest& request, const auto&) {
                         const std::string duration = penstock::FormatDuration(FromProto(request.duration()));
                         return PartAndQueue(request) + " paused" + (request.has_duration() ? " for " + duration : "");
                       });
  AddPartFields(pause);
  AddField(pause.app, &pause.arguments, "--for DURATION", "duration",
           "Resume automatically after this long [stay paused until resumed]", 0.001);

  AddPartFields(group.AddForEach("resume", "End a pause, drain or cooldown; pauses with a different scope remain",
                                 "penstock queue resume mail\npenstock queue resume mail --type mail.send", "QUEUE",
                                 "One or more queue names", &AdminStub::ResumeQueue,
                                 [](const auto& request, const auto&) { return PartAndQueue(request) + " resumed"; }));

  group.AddForEach("drain", "Reject new tasks and keep processing existing ones", "penstock queue drain mail", "QUEUE",
                   "One or more queue names", &AdminStub::DrainQueue, [](const auto& request, const auto&) {
                     return fmt::format("queue {} is draining: new tasks are rejected and existing tasks still run",
                                        request.name());
                   });

  auto [purge, purged] =
      group.Add("purge", "Delete all waiting tasks, and finished tasks on request",
                "penstock queue purge mail\npenstock queue purge mail --finished --dry-run", PurgeQueue);
  AddRemoveArguments(purge, &purged);
  purge.add_flag("--finished", purged.finished, "Also delete completed, cancelled and dead tasks, in a bulk job");

  auto [remove, removed] =
      group.Add("delete", "Delete a queue with its settings, finished tasks and results",
                "penstock queue delete mail\npenstock queue delete mail --force --yes", DeleteQueue);
  AddRemoveArguments(remove, &removed);
  remove.add_flag("--force", removed.force, "Also delete the queue's waiting and dead tasks");
  AddNumber(
      remove, "--partition", [arguments = &removed](int number) { arguments->partition = number; }, 0, 15,
      "Delete the misplaced queue that the cluster status reports in this partition");
}

}  // namespace penstock::cli
