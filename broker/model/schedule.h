#ifndef PENSTOCK_BROKER_MODEL_SCHEDULE_H_
#define PENSTOCK_BROKER_MODEL_SCHEDULE_H_

// What a schedule is, for commands, replies and the part that keeps them (schedules.h). docs/guides/schedules.md says
// what it means.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "broker/model/route.h"
#include "broker/model/task_terms.h"
#include "broker/model/types.h"
#include "common/ticks.h"

namespace penstock::broker {

// What becomes of ticks that came while the broker was away. The numbers are stored and equal penstock.v1.
enum class CatchUp : uint8_t { kNone = 1, kOne = 2, kAll = 3 };
// What becomes of a tick whose predecessor's task is not finished.
enum class Overlap : uint8_t { kAllow = 1, kSkip = 2, kCancelPrevious = 3 };

// When it is due; see TickSpec.
struct ScheduleTimes {
  std::string cron;  // empty: every `interval`
  std::string time_zone;
  Span interval = 0;
  Time start = 0;  // 0: none; an interval is counted from it, or from when the schedule was made
  Time end = kNever;

  friend bool operator==(const ScheduleTimes&, const ScheduleTimes&) = default;
};

// As NewTask, with texts of its own.
struct ScheduledTask : TaskTerms {
  std::string queue;
  std::string type;
  uint8_t priority = 5;
  std::string key;
  std::string group;
  std::string labels;
  std::string unique_key;
  UniqueConflict unique_conflict = UniqueConflict::kKeep;
  std::string spec;
  // Of a graph that uses other queues.
  RouteOwner owner = {};
  RoutePermissions permissions = {};

  size_t bytes() const {
    return spec.size() + queue.size() + type.size() + unique_key.size() + key.size() + group.size() + labels.size();
  }
};

struct ScheduleDefinition {
  ScheduleTimes times;
  ScheduledTask task;
  Span start_within = 0;  // of a task's enqueue; 0: without a limit
  CatchUp catch_up = CatchUp::kOne;
  Overlap overlap = Overlap::kAllow;
  std::string note;
};

// Some parts of a definition; the rest stays, or is the default.
struct ScheduleChange {
  std::optional<ScheduleTimes> times;
  std::optional<ScheduledTask> task;
  std::optional<Span> start_within;
  std::optional<CatchUp> catch_up;
  std::optional<Overlap> overlap;
  std::optional<std::string> note;
  std::optional<bool> paused;  // of a new one
  // What `times` and `task` were merged with. The change fails with Aborted if the schedule has others by now.
  std::shared_ptr<const ScheduleDefinition> merged_with = {};
  // It replaces the whole definition, as a starting worker does. The note is optional.
  bool is_declaration = false;
};

// A task that a schedule has enqueued; see core/schedule_runs/README.md.
struct ScheduleRun {
  TaskId task;
  Time tick = 0;
  State state = State::kAvailable;  // kRunning only in replies
  uint32_t failed_attempts = 0;
  bool has_died = false;  // also while it is redriven
  bool resolved = false;  // a success or a pause has followed its failures
  std::string error = {};
};

// The unresolved failures of a schedule's runs. Empty while they are too few to report.
struct RunFailures {
  uint32_t count = 0;
  std::string error = {};  // of the newest one
};

// A RunScheduleNow call that may be retried.
struct ManualRun {
  uint64_t request = 0;
  TaskId task;
};

// A schedule as operators see it.
struct ScheduleView {
  std::string name;
  std::shared_ptr<const ScheduleDefinition> definition;
  Time anchor = 0;  // of an interval
  bool paused = false;
  Time create_time = 0;
  Time update_time = 0;
  Time next = kNever;  // kNever: stopped, or there is none any more
  Time last_tick = 0;  // that made a task; 0: none yet
  TaskId last_task;
  uint64_t fired_total = 0;
  uint64_t skipped_total = 0;
  uint64_t missed_total = 0;
  uint64_t failed_total = 0;
  std::string error;  // of the last tick
  Time error_time = 0;
  // See core/declarations/declared_schedules.h.
  SessionNumber declarer = {};  // the latest worker that declared it in its code; empty: none
  bool suspended = false;
  bool stalled = false;                     // its time zone is unknown; see `error`
  std::string denied = {};                  // only in the status: which permission its owner has lost
  std::string declared_by = {};             // a connected worker that stores it at every start; in memory only
  std::vector<ScheduleRun> runs = {};       // oldest first
  RunFailures failures = {};                // derived from `runs`
  std::vector<ManualRun> manual_runs = {};  // oldest first

  bool stopped() const { return paused || suspended; }
};

inline TickSpec ToTickSpec(const ScheduleTimes& times, Time anchor) {
  TickSpec spec;
  spec.cron = times.cron;
  spec.time_zone = times.time_zone;
  spec.interval = ToDuration(times.interval);
  spec.anchor = ToTime(anchor);
  if (times.start != 0) spec.start = ToTime(times.start);
  if (times.end != kNever) spec.end = ToTime(times.end);
  return spec;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_SCHEDULE_H_
