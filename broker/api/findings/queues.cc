#include "broker/api/findings/queues.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::findings {
namespace {

constexpr auto kProblem = v1::Finding::SEVERITY_PROBLEM;
constexpr auto kNotice = v1::Finding::SEVERITY_NOTICE;

class QueueRules {
 public:
  QueueRules(const QueueView& queue, Time now, Findings* findings) : queue_(queue), now_(now), findings_(*findings) {}

  void Apply() {
    AddFailing();
    AddMissingWorkers();
    AddWorkflows();
    AddLimits();
    AddDeadTasks();
    AddRoutes();
    AddPauses(/*cooled=*/false);
    AddPauses(/*cooled=*/true);
    AddBacklog();
  }

 private:
  void Add(v1::Finding::Severity severity, std::string_view code, std::string cause, std::string command,
           std::string_view type = "") {
    findings_.Add(severity, code, {v1::Finding::KIND_QUEUE, queue_.name, type}, std::move(cause), std::move(command));
  }
  std::string GetCommand() const { return "penstock queue get " + queue_.name; }

  void AddFailing() {
    for (const conditions::Failing& failing : queue_.conditions.failing) {
      std::string cause = fmt::format("{} of the last {} attempts failed ({}%)", FormatCount(failing.failed),
                                      FormatCount(failing.attempts), failing.failed * 100 / failing.attempts);
      const std::string error = ErrorSummary(failing.error_type, failing.error_message);
      if (!error.empty()) cause += "; last error: " + error;
      Add(kProblem, "failing", std::move(cause), "penstock task get " + failing.task.ToString(), failing.type);
    }
  }

  void AddMissingWorkers() {
    const bool is_sqs = queue_.metadata->version != 0;
    for (const std::string_view entry : queue_.unhandled_types) {
      // An entry is a type, optionally followed by what its workers lack.
      const std::string_view type = entry.substr(0, entry.find(' '));
      if (entry.contains("(no worker has release ")) continue;  // see AddWorkflows
      std::string cause = is_sqs ? fmt::format("no worker or SQS consumer has asked for {} in the last minute", entry)
                                 : fmt::format("no connected worker handles {}", entry);
      Add(queue_.paused ? kNotice : kProblem, "no-worker", std::move(cause), "penstock worker list", type);
    }
  }

  void AddWorkflows() {
    if (const uint64_t stopped = queue_.counters.stopped; stopped > 0) {
      Add(kProblem, "stopped-workflows", CountOf(stopped, "workflow") + " stopped, because the code cannot continue",
          fmt::format("penstock workflow list -q {} --stopped", queue_.name));
    }
    for (const ReleaseView& release : queue_.releases) {
      if (release.workers > 0) continue;
      Add(kProblem, "release-without-worker",
          fmt::format("release {} has {}, but no worker", release.release, CountOf(release.tasks, "unfinished task")),
          fmt::format("penstock workflow list -q {} --release {}", queue_.name, release.release));
    }
  }

  void AddLimits() {
    const QueueSettings& settings = queue_.settings;
    const auto add_full = [&](std::string_view limit, const std::string& value, bool drops) {
      Add(kProblem, "queue-full",
          fmt::format("it is full at its {} of {}, so {}", limit, value,
                      drops ? "new tasks replace the oldest" : "new tasks are rejected"),
          GetCommand());
    };
    switch (queue_.conditions.full) {
      case conditions::FullLimit::kNone:
        break;
      case conditions::FullLimit::kWaiting:
        add_full("max_waiting", FormatCount(settings.max_waiting), settings.drop_oldest);
        break;
      case conditions::FullLimit::kWaitingBytes:
        add_full("max_waiting_bytes", FormatSize(settings.max_waiting_bytes), settings.drop_oldest);
        break;
      case conditions::FullLimit::kStoredBytes:
        add_full("max_stored_bytes", FormatSize(settings.max_stored_bytes), /*drops=*/false);
        break;
    }
    if (queue_.conditions.has_uncounted_backlog) {
      Add(kNotice, "uncounted-backlog",
          "max_waiting_bytes does not count the tasks that were waiting when it was set; also set max_waiting until "
          "they have finished",
          GetCommand());
    }
  }

  void AddDeadTasks() {
    const auto list = [this] { return "penstock dead list -q " + queue_.name; };
    if (queue_.dead_letters_unhandled) {
      Add(queue_.conditions.has_recent_dead_letter ? kProblem : kNotice, "dead-letters",
          CountOf(queue_.dead_lettered, "dead-lettered task") + " waiting for a redrive", list());
    }
    if (queue_.conditions.has_recent_death) {
      Add(kNotice, "dead-tasks", CountOf(queue_.counters.dead, "dead task") + ", the latest from the last hour",
          list());
    }
    if (queue_.suspects > 0) {
      Add(kNotice, "suspects",
          CountOf(queue_.suspects, "task") + " suspected of crashing workers; each worker runs one at a time",
          "penstock task list -q " + queue_.name);
    }
  }

  void AddRoutes() {
    for (const std::string& route : queue_.suspended_routes) Add(kProblem, "route-suspended", route, GetCommand());
    using enum conditions::DeadLetterObstacle;
    const conditions::DeadLetterObstacle obstacle = queue_.conditions.dead_letter_obstacle;
    if (obstacle == kNone) return;
    const std::string& target = queue_.settings.dead_letter_queue;
    const std::string_view state = obstacle == kDraining ? "draining" : "at a limit";
    Add(kNotice, "unusable-dead-letter-queue",
        fmt::format("failed tasks stay dead, because its dead-letter queue {} is {}", target,
                    obstacle == kMissing ? "missing" : state),
        fmt::format("penstock queue {} {}", obstacle == kMissing ? "create" : "get", target));
  }

  void AddPauses(bool cooled) {
    const auto first = std::ranges::find(queue_.pauses, cooled, &PauseView::cooled);
    if (first == queue_.pauses.end()) return;
    const QueuePart& part = first->part;
    std::string what = "the queue";
    if (part.scope == CoolScope::kType) what = "type " + part.name;
    if (part.scope == CoolScope::kGroup) what = "group " + part.name;
    if (part.scope == CoolScope::kKey) what = "FIFO key " + part.name;
    const auto others = static_cast<uint64_t>(std::ranges::count(queue_.pauses, cooled, &PauseView::cooled) - 1);
    if (others > 0) what += " and " + CountOf(others, "other part");
    if (cooled) return Add(kNotice, "cooldown", "a handler has requested a cooldown of " + what, GetCommand());
    Add(kNotice, "paused", "an operator has paused " + what,
        queue_.paused ? "penstock queue resume " + queue_.name : GetCommand());
  }

  void AddBacklog() {
    if (queue_.draining) {
      Add(kNotice, "draining", "it is draining, and rejects new tasks", "penstock queue resume " + queue_.name);
    }
    if (const conditions::View& view = queue_.conditions; !view.unused_capacity_throttle.empty()) {
      Add(kNotice, "unused-capacity",
          "a throttle repeatedly saved up for a large task that no worker took, which delays other tasks; add workers "
          "for this type, or keep them polling",
          "penstock throttle get " + view.unused_capacity_throttle, view.unused_capacity_type);
    }
    const Span threshold = queue_.settings.late_threshold;
    if (threshold == 0 || queue_.oldest_available == kNever || now_ - queue_.oldest_available < threshold) return;
    if (queue_.paused || queue_.dead_letters_unhandled) return;
    Add(kNotice, "late",
        fmt::format("{} available, and the oldest has waited {}", CountOf(queue_.counters.available, "task"),
                    penstock::FormatDuration(ToDuration(now_ - queue_.oldest_available))),
        fmt::format("penstock task list -q {} --state available", queue_.name));
  }

  const QueueView& queue_;
  const Time now_;
  Findings& findings_;
};

}  // namespace

void AddQueueFindings(const QueueView& queue, Time now, Findings* findings) {
  QueueRules(queue, now, findings).Apply();
}

void ShowQueueFindings(const QueueView& queue, Time now, v1::Queue* out) {
  Findings findings(nullptr);
  AddQueueFindings(queue, now, &findings);
  for (v1::Finding& finding : findings.Take()) *out->add_findings() = std::move(finding);
}

}  // namespace penstock::broker::findings
