#include "broker/core/admin/schedules.h"

#include <algorithm>
#include <set>

#include "broker/core/admin/records.h"
#include "broker/core/declarations/fingerprint.h"
#include "broker/core/routes/permissions.h"
#include "broker/core/state/checkpoint.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

constexpr int kTicksPerStep = 256;
// Without catch-up a tick is still made this long after it: a restart of the broker, or a stall, does not lose it.
constexpr Span kOnTime = kMinute;
// Of one absence, ticks are counted as missed one by one up to here; the rest is jumped over.
constexpr int kMissedCounted = 1'000;
// Less than the shortest interval, so that a schedule can catch up at one task per retry.
constexpr Span kCatchUpRetry = 250 * kMilli;
// Bounds the work of a tick among many equal schedules.
constexpr int kTwinsSearched = 64;
constexpr size_t kManualRunsRemembered = 10;

NewTask ViewOf(const ScheduledTask& task) {
  NewTask view;
  view.terms() = task;
  view.queue = task.queue;
  view.type = task.type;
  view.priority = task.priority;
  view.key = task.key;
  view.group = task.group;
  view.labels = task.labels;
  view.unique_key = task.unique_key;
  view.unique_conflict = task.unique_conflict;
  view.spec = task.spec;
  return view;
}

std::string TimeText(Time time) { return absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", ToTime(time), absl::UTCTimeZone()); }

bool IsFailingOrSuspended(const ScheduleView& view) {
  return view.suspended || !view.error.empty() || view.failures.count > 0;
}

absl::Status RefuseChangeOfDeclared(const ScheduleView& view) {
  return ScheduleDeclared(
      fmt::format("schedule {0} is declared by worker {1}, whose next start would undo this; change the worker's code, "
                  "or stop the schedule with 'penstock schedule pause {0}'",
                  view.name, view.declared_by));
}

}  // namespace

absl::Status Schedules::Restore(const StoreReader& store) {
  const Keys& keys = context_.keys;
  const auto load = [&](std::string_view key, std::string_view stored) -> absl::Status {
    auto schedule = std::make_unique<Schedule>();
    ScheduleView& view = schedule->view;
    view.name = key.substr(2);
    ASSIGN_OR_RETURN(const auto record, OpenRecord<records::ScheduleRecord>(key, stored));
    ReadRecord(record, &view);
    schedule->newer_record = IfNewer(record);
    ASSIGN_OR_RETURN(const auto progress, GetRecord<records::ScheduleProgressRecord>(store, Family::kMeta,
                                                                                     keys.ScheduleProgress(view.name)));
    ReadRecord(progress, &view);
    schedule->newer_progress = IfNewer(progress);
    bytes_ += view.definition->task.bytes();
    schedule->fingerprint = declarations::Fingerprint(*view.definition);
    by_fingerprint_[{schedule->fingerprint, view.name}] = &view;
    auto ticks = Ticks::Make(ToTickSpec(view.definition->times, view.anchor));
    if (ticks.ok()) {
      schedule->ticks = *std::move(ticks);
      SetNext(schedule.get(), view.next);
    } else {
      view.error =
          fmt::format("the schedule has stopped: {}; fix the cause and restart the broker, or update the schedule",
                      ToStd(ticks.status().message()));
      view.error_time = context_.now.wall;
      view.stalled = true;
      context_.Fact(LogFact::Kind::kScheduleFailed, FormatLogMessage("schedule={} {}", view.name, view.error));
    }
    // A repair may have lost a task, and then its outcome is unknown.
    std::erase_if(view.runs,
                  [this](const ScheduleRun& run) { return !IsFinal(run.state) && !lifecycle_.Unfinished(run.task); });
    context_.schedule_runs.Restore(&view);
    UpdateSuspects(view);
    schedules_.emplace(view.name, std::move(schedule));
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kMeta, keys.First('d'), keys.Past('d'), load);
}

// --- what operators do ---

void Schedules::Apply(const ScheduleCommand& command) {
  ScheduleReply reply;
  absl::Status status = Change(command, &reply);
  if (!status.ok()) return context_.ReplyTo(command.ticket, std::move(status));
  if (command.verb != ScheduleVerb::kGet) context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, std::move(reply));
}

absl::Status Schedules::Change(const ScheduleCommand& command, ScheduleReply* reply) {
  Schedule* schedule = Find(command.name);
  if (command.verb == ScheduleVerb::kCreate) {
    if (schedule != nullptr) return absl::AlreadyExistsError(fmt::format("schedule {} already exists", command.name));
    ASSIGN_OR_RETURN(schedule, Create(command));
  }
  if (schedule == nullptr) return absl::NotFoundError(fmt::format("schedule {} not found", command.name));
  ScheduleView& view = schedule->view;
  switch (command.verb) {
    case ScheduleVerb::kGet:
      break;
    case ScheduleVerb::kCreate:
      context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("created schedule={}", command.name));
      break;
    case ScheduleVerb::kUpdate:
      RETURN_IF_ERROR(Update(*command.change, schedule));
      context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("updated schedule={}", command.name));
      break;
    case ScheduleVerb::kPause:
      if (view.paused) break;
      view.paused = true;
      if (!view.stalled) view.error.clear();
      schedule_runs::Tracker::ResolveFailures(&view);
      SetNext(schedule, kNever);
      PutProgress(*schedule);
      context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("paused schedule={}", command.name));
      break;
    case ScheduleVerb::kResume:
      if (!view.stopped()) break;
      if (!schedule->ticks) return absl::FailedPreconditionError(view.error);
      if (!std::exchange(view.paused, false)) {
        // The operator takes the schedule over from the workers.
        view.suspended = false;
        view.declarer = SessionNumber();
      }
      Restart(schedule);
      context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("resumed schedule={}", command.name));
      break;
    case ScheduleVerb::kRunNow: {
      ASSIGN_OR_RETURN(reply->task, RunNow(schedule, command.request));
      break;
    }
    case ScheduleVerb::kDelete:
      if (!view.declared_by.empty()) return RefuseChangeOfDeclared(view);
      context_.schedule_runs.Remove(view);
      suspects_.erase(view.name);
      SetNext(schedule, kNever);
      bytes_ -= view.definition->task.bytes();
      by_fingerprint_.erase({schedule->fingerprint, view.name});
      context_.commit.Delete(Family::kMeta, context_.keys.Schedule(command.name));
      context_.commit.Delete(Family::kMeta, context_.keys.ScheduleProgress(command.name));
      schedules_.erase(schedules_.find(command.name));
      context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("deleted schedule={}", command.name));
      return absl::OkStatus();
  }
  reply->schedule = Show(view);
  return absl::OkStatus();
}

absl::StatusOr<TaskId> Schedules::RunNow(Schedule* schedule, uint64_t request) {
  std::vector<ManualRun>& earlier = schedule->view.manual_runs;
  if (const auto same = std::ranges::find(earlier, request, &ManualRun::request); same != earlier.end()) {
    return same->task;
  }
  ASSIGN_OR_RETURN(const TaskId task, MakeTask(schedule, context_.WallNow()));
  enqueuer_.CloseBlock();
  if (request != 0) earlier.push_back({request, task});
  if (earlier.size() > kManualRunsRemembered) earlier.erase(earlier.begin());
  PutProgress(*schedule);
  return task;
}

ScheduleView Schedules::Show(const ScheduleView& view) {
  ScheduleView shown = view;
  for (ScheduleRun& run : shown.runs) {
    if (!IsFinal(run.state) && context_.state.FindLease(run.task) != nullptr) run.state = State::kRunning;
  }
  return shown;
}

absl::StatusOr<Schedules::Schedule*> Schedules::Create(const ScheduleCommand& command) {
  const ScheduleChange& change = *command.change;
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [name, other] : schedules_) count(other->view.definition->task.queue, 1);
  };
  if (!count_limit_.Admits(change.task ? change.task->queue : "", schedules_.size(), 1, usage)) {
    return LimitReached(
        "limits.schedules",
        fmt::format("the limit of {} schedules has been reached; delete some, or raise limits.schedules",
                    context_.options.max_schedules));
  }
  auto schedule = std::make_unique<Schedule>();
  ScheduleView& view = schedule->view;
  view.name = command.name;
  view.definition = std::make_shared<const ScheduleDefinition>();
  view.create_time = context_.now.wall;
  view.paused = change.paused.value_or(false);
  RETURN_IF_ERROR(Update(change, schedule.get()));
  return schedules_.emplace(command.name, std::move(schedule)).first->second.get();
}

absl::Status Schedules::Update(const ScheduleChange& change, Schedule* schedule) {
  ScheduleView& view = schedule->view;
  if (change.merged_with != nullptr && (change.merged_with->times != view.definition->times ||
                                        change.merged_with->task.spec != view.definition->task.spec)) {
    return absl::AbortedError(fmt::format("schedule {} was modified concurrently", view.name));
  }
  auto definition = std::make_shared<ScheduleDefinition>(*view.definition);
  if (change.task) {
    const size_t others = bytes_ - definition->task.bytes();
    const auto usage = [&](tenancy::SharedLimit::Count count) {
      for (const auto& [name, other] : schedules_) {
        const ScheduledTask& task = other->view.definition->task;
        if (other.get() != schedule) count(task.queue, task.bytes());
      }
    };
    if (!byte_limit_.Admits(change.task->queue, others, change.task->bytes(), usage)) {
      return LimitReached(
          "limits.schedule_bytes",
          fmt::format(
              "the tasks of all schedules would exceed {} bytes; use smaller payloads, or raise limits.schedule_bytes",
              context_.options.max_schedule_bytes));
    }
    definition->task = *change.task;
  }
  if (change.start_within) definition->start_within = *change.start_within;
  if (change.catch_up) definition->catch_up = *change.catch_up;
  if (change.overlap) definition->overlap = *change.overlap;
  if (change.note) definition->note = *change.note;
  if ((change.overlap || change.task) && definition->overlap == Overlap::kCancelPrevious &&
      !definition->task.unique_key.empty()) {
    return InvalidField(Find(view.name) == nullptr ? "schedule.overlap" : "overlap",
                        "cannot cancel the previous task when the task has a unique key: the previous task may hold "
                        "the key until it ends, so the next one would be rejected; omit unique_key");
  }
  // The same times go on with the ticks they had.
  const bool new_times = change.times && (*change.times != definition->times || !schedule->ticks);
  if (new_times) definition->times = *change.times;
  if (!view.declared_by.empty() && !change.is_declaration &&
      !declarations::AreEquivalent(*definition, *view.definition)) {
    return RefuseChangeOfDeclared(view);
  }
  const uint64_t fingerprint = declarations::Fingerprint(*definition);
  if (new_times) {
    // A renamed interval keeps its rhythm.
    const ScheduleView* twin = FindTwin(view, fingerprint);
    const Time first = twin != nullptr ? twin->anchor : context_.WallNow();
    const Time anchor = definition->times.start != 0 ? definition->times.start : first;
    ASSIGN_OR_RETURN(schedule->ticks, Ticks::Make(ToTickSpec(definition->times, anchor)));
    view.anchor = anchor;
    view.stalled = false;
    view.error.clear();
    Restart(schedule);
  }
  bytes_ += definition->task.bytes() - view.definition->task.bytes();
  const bool moves = definition->task.queue != view.definition->task.queue;
  view.definition = std::move(definition);
  if (moves && !view.runs.empty()) {
    schedule_runs::Tracker::HideErrors(&view);
    PutProgress(*schedule);
  }
  UpdateSuspects(view);
  by_fingerprint_.erase({std::exchange(schedule->fingerprint, fingerprint), view.name});
  by_fingerprint_[{fingerprint, view.name}] = &view;
  view.update_time = context_.now.wall;
  PutDefinition(*schedule);
  return absl::OkStatus();
}

void Schedules::Answer(const ListSchedulesCommand& command) {
  SchedulesReply reply;
  auto next = schedules_.upper_bound(command.after);
  for (; next != schedules_.end() && reply.schedules.size() < command.limit; ++next) {
    reply.schedules.push_back(Show(next->second->view));
  }
  reply.more = next != schedules_.end();
  context_.ReplyTo(command.ticket, std::move(reply));
}

std::vector<ScheduleView> Schedules::Troubled() const {
  std::vector<ScheduleView> troubled;
  for (const auto& [name, view] : suspects_) {
    const absl::Status allowed = routes::CheckSchedule(context_.options, view->definition->task);
    if (allowed.ok() && !IsFailingOrSuspended(*view)) continue;
    troubled.push_back({.name = view->name,
                        .definition = view->definition,
                        .last_task = view->last_task,
                        .error = view->error,
                        .suspended = view->suspended,
                        .stalled = view->stalled,
                        .denied = std::string(allowed.message()),
                        .failures = view->failures});
  }
  return troubled;
}

// --- what workers declare ---

void Schedules::ForEach(absl::FunctionRef<void(const ScheduleView&)> visit) const {
  for (const auto& [name, schedule] : schedules_) visit(schedule->view);
}

bool Schedules::HasUnfinishedTask(const ScheduleView& view) {
  return !view.last_task.empty() && lifecycle_.Unfinished(view.last_task) &&
         !lifecycle_.WasDeadLettered(view.last_task);
}

void Schedules::Declare(std::string_view name, SessionNumber worker) {
  Schedule* schedule = Find(name);
  ScheduleView& view = schedule->view;
  const bool is_first = view.declarer.empty();
  view.declarer = std::max(view.declarer, worker);
  if (std::exchange(view.suspended, false)) {
    Restart(schedule);
    context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("resumed schedule={}", name));
  } else if (is_first) {
    // The next tick stores a later worker, so that starting a pool does not rewrite each schedule once per worker.
    PutProgress(*schedule);
  }
}

void Schedules::SetDeclaredBy(absl::FunctionRef<std::string_view(const ScheduleView&)> worker_of) {
  for (auto& [name, schedule] : schedules_) schedule->view.declared_by = worker_of(schedule->view);
}

void Schedules::Suspend(std::string_view name) {
  Schedule* schedule = Find(name);
  schedule->view.suspended = true;
  schedule->view.error.clear();
  SetNext(schedule, kNever);
  PutProgress(*schedule);
  context_.Fact(LogFact::Kind::kScheduleChanged, FormatLogMessage("suspended schedule={}", name));
}

const ScheduleView* Schedules::FindTwin(const ScheduleView& view, uint64_t fingerprint) const {
  const ScheduleView* latest = nullptr;
  auto next = by_fingerprint_.lower_bound({fingerprint, ""});
  for (int i = 0; i < kTwinsSearched && next != by_fingerprint_.end() && next->first.first == fingerprint; ++i) {
    const ScheduleView* other = (next++)->second;
    if (other->declarer != view.declarer && (latest == nullptr || other->last_tick > latest->last_tick)) latest = other;
  }
  return latest;
}

bool Schedules::CoversTick(const ScheduleView& twin, Time tick) const {
  if (twin.last_tick == tick) return true;
  // Intervals that began at different times have no tick in common.
  const Span period = twin.definition->times.interval;
  return twin.next != kNever && twin.last_tick > tick - period && twin.last_tick <= context_.WallNow();
}

// --- ticks ---

bool Schedules::PassTicks() {
  std::set<std::string_view> passed;
  for (int budget = kTicksPerStep; NextTick() <= context_.WallNow() && budget > 0;) {
    const std::string_view name = due_.begin()->second;
    passed.insert(name);
    budget -= PassTick(Find(name));
  }
  for (const std::string_view name : passed) PutProgress(*Find(name));
  enqueuer_.CloseBlock();
  return NextTick() > context_.WallNow();
}

void Schedules::OnClockSet(Span by) {
  for (auto& [name, schedule] : schedules_) {
    ScheduleView& view = schedule->view;
    const ScheduleTimes& times = view.definition->times;
    if (!schedule->ticks) continue;
    if (schedule->retry_time != 0) SetNext(schedule.get(), view.next, schedule->retry_time + by);
    if (times.cron.empty() && times.start == 0) {
      auto ticks = Ticks::Make(ToTickSpec(times, view.anchor + by));
      if (!ticks.ok()) continue;  // an interval has nothing that could fail
      view.anchor += by;
      schedule->ticks = *std::move(ticks);
      // Without a next one its end seemed to have passed.
      const Time from = view.next == kNever ? context_.WallNow() : view.next + by - 1;
      if (!view.stopped()) SetNext(schedule.get(), NextTick(*schedule, from));
      PutDefinition(*schedule);
    } else if (view.stopped()) {
      continue;
    } else if (by > 0 && view.next <= view.last_tick && view.last_tick <= context_.WallNow()) {
      // The clock had gone back, and is put right. (A last tick that is still to come is from a clock that was ahead.)
      SetNext(schedule.get(), NextTick(*schedule, view.last_tick));
    } else {
      Time next = NextTick(*schedule, context_.WallNow());
      if (next == view.last_tick) next = NextTick(*schedule, next);
      if (next >= view.next) continue;
      SetNext(schedule.get(), next);
    }
    PutProgress(*schedule);
  }
}

int Schedules::PassTick(Schedule* schedule) {
  ScheduleView& view = schedule->view;
  const Time now = context_.WallNow();
  const CatchUp catch_up = view.definition->catch_up;
  Time tick = view.next;
  Time following = NextTick(*schedule, tick);
  int looked_at = 1;
  const bool is_retry = schedule->retry_time != 0;
  // Only the last of several that have come needs a task.
  while (!is_retry && catch_up != CatchUp::kAll && following <= now) {
    ++view.missed_total;
    tick = following;
    if (++looked_at > kMissedCounted) tick = ToMicros(schedule->ticks->Last(ToTime(tick), ToTime(now)));
    following = NextTick(*schedule, tick);
  }
  Time deadline = catch_up == CatchUp::kAll ? kNever : following;
  if (catch_up == CatchUp::kNone) deadline = std::min(deadline, tick + kOnTime);
  // A backoff by the tick's age would keep a late schedule late, even if its queue is empty most of the time.
  if (!is_retry) schedule->first_try = context_.now.elapsed;
  const Span waited = context_.now.elapsed - schedule->first_try;
  const Time retry_time = now + std::clamp(waited / 4, following <= now ? kCatchUpRetry : kSecond, kMinute);
  if (catch_up == CatchUp::kNone && now - tick > kOnTime) {
    ++view.missed_total;
  } else if (!Fire(schedule, tick, retry_time < deadline)) {
    SetNext(schedule, tick, retry_time);
    return looked_at;
  }
  SetNext(schedule, following);
  return looked_at;
}

bool Schedules::Fire(Schedule* schedule, Time tick, bool may_retry) {
  ScheduleView& view = schedule->view;
  const ScheduleView* twin = FindTwin(view, schedule->fingerprint);
  if (twin != nullptr && twin->last_tick > view.last_tick) view.last_task = twin->last_task;  // for the overlap policy
  const absl::StatusOr<TaskId> task = twin != nullptr && CoversTick(*twin, tick)
                                          ? absl::AlreadyExistsError("a twin has made the task")
                                          : MakeTask(schedule, tick);
  if (task.ok()) return true;
  if (absl::IsAlreadyExists(task.status())) {
    ++view.skipped_total;
    view.error.clear();
    return true;
  }
  view.error = std::string(task.status().message());
  view.error_time = context_.now.wall;
  if (schedule->retry_time == 0) {
    context_.Fact(LogFact::Kind::kScheduleFailed,
                  FormatLogMessage("schedule={} tick={} error={}", view.name, TimeText(tick), view.error));
  }
  const bool is_draining = absl::IsFailedPrecondition(task.status());
  const bool is_full = RetryAfterOf(task.status()).value_or(absl::ZeroDuration()) > absl::ZeroDuration();
  if (may_retry && (is_draining || is_full)) return false;
  ++(is_draining ? view.missed_total : view.failed_total);
  return true;
}

absl::StatusOr<TaskId> Schedules::MakeTask(Schedule* schedule, Time tick) {
  ScheduleView& view = schedule->view;
  const ScheduleDefinition& definition = *view.definition;
  RETURN_IF_ERROR(routes::CheckSchedule(context_.options, definition.task));
  TaskId replaced;
  if (definition.overlap != Overlap::kAllow && !view.last_task.empty()) {
    enqueuer_.CloseBlock();  // the task may be in it
    if (HasUnfinishedTask(view)) {
      if (definition.overlap == Overlap::kSkip) {
        return absl::AlreadyExistsError(
            fmt::format("task {} of schedule {} is not finished, and its overlap policy is skip",
                        view.last_task.ToString(), view.name));
      }
      replaced = view.last_task;
    }
  }
  NewTask task = ViewOf(definition.task);
  // Messages one after the other are one message, in which later fields hold.
  v1::TaskSpec addition;
  (*addition.mutable_headers())["penstock-schedule"] = view.name;
  (*addition.mutable_headers())["penstock-tick"] = TimeText(tick);
  if (definition.start_within > 0) {
    task.expire_time = context_.now.wall + definition.start_within;
    const Time shown = task.expire_time + context_.clock.offset;
    addition.mutable_expire_time()->set_seconds(shown / kSecond);
    addition.mutable_expire_time()->set_nanos(static_cast<int32_t>(shown % kSecond * 1'000));
  }
  const std::string spec = definition.task.spec + addition.SerializeAsString();
  task.spec = spec;
  task.check_headers = true;
  const std::vector<NewTask> tasks = {task};
  RETURN_IF_ERROR(enqueuer_.CheckCosts(tasks, ""));
  // A task is not given up for one that cannot be taken.
  // It is admitted by the buckets of derived tasks, so that the team's producers cannot starve its schedules.
  const std::vector<quota::Account*> accounts = context_.quotas.Covering(task.queue);
  for (quota::Account* account : accounts) {
    context_.quotas.Refill(account);
    std::swap(account->tokens, account->derived_tokens);
  }
  const absl::Status admitted = enqueuer_.Admit(tasks, replaced);
  for (quota::Account* account : accounts) std::swap(account->tokens, account->derived_tokens);
  RETURN_IF_ERROR(admitted);
  if (!replaced.empty()) {
    context_.schedule_runs.AttemptFailed(replaced, task.queue,
                                         {"", "the run had not finished when the next one cancelled it", ""});
    cancel_(replaced, fmt::format("the next task of schedule {} is due", view.name));
  }
  const EnqueueResult made = enqueuer_.Add(tasks).front();
  if (made.duplicate) {
    return absl::AlreadyExistsError(
        fmt::format("task {} holds the unique key of schedule {}", made.task.ToString(), view.name));
  }
  for (quota::Account* account : accounts) account->derived_tokens -= 1;
  ++view.fired_total;
  view.last_tick = tick;
  view.last_task = made.task;
  context_.schedule_runs.AddRun(&view, made.task, tick);
  view.error.clear();
  return made.task;
}

// --- what is kept ---

Schedules::Schedule* Schedules::Find(std::string_view name) {
  auto found = schedules_.find(name);
  return found == schedules_.end() ? nullptr : found->second.get();
}

Time Schedules::NextTick(const Schedule& schedule, Time after) {
  const std::optional<absl::Time> next = schedule.ticks->Next(ToTime(after));
  return next ? ToMicros(*next) : kNever;
}

void Schedules::SetNext(Schedule* schedule, Time next, Time retry_time) {
  ScheduleView& view = schedule->view;
  if (view.next != kNever) due_.erase({schedule->due(), view.name});
  view.next = next;
  schedule->retry_time = retry_time;
  if (next != kNever) due_.emplace(schedule->due(), view.name);
}

void Schedules::Restart(Schedule* schedule) {
  if (schedule->ticks && !schedule->view.stopped()) SetNext(schedule, NextTick(*schedule, context_.WallNow()));
  PutProgress(*schedule);
}

void Schedules::PutDefinition(const Schedule& schedule) {
  context_.Put(Family::kMeta, context_.keys.Schedule(schedule.view.name),
               ToRecord(schedule.view, schedule.newer_record));
}

void Schedules::PutProgress(const Schedule& schedule) {
  context_.Put(Family::kMeta, context_.keys.ScheduleProgress(schedule.view.name),
               ToProgressRecord(schedule.view, schedule.newer_progress));
  UpdateSuspects(schedule.view);
}

void Schedules::UpdateSuspects(const ScheduleView& view) {
  // An owner can lose a permission at any time.
  if (!view.paused && (IsFailingOrSuspended(view) || !view.definition->task.owner.empty())) {
    suspects_[view.name] = &view;
  } else {
    suspects_.erase(view.name);
  }
}

}  // namespace penstock::broker
