#include "worker/worker_core.h"

#include <algorithm>
#include <iterator>

#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/follow_ups.h"
#include "worker/handler_run.h"

namespace penstock {
namespace {

// As in proto/penstock/v1: what handlers say is cut to it before it is kept.
constexpr size_t kProgressTextMax = 1 << 10;
constexpr size_t kErrorTypeMax = 256;
// That a request may ask for (worker_service.proto).
constexpr int kCreditMax = 10'000;
// After so many short runs in a row the next is expected to be short, too: its start waits, and mostly travels with its
// outcome then, in one message instead of two. Not sooner: a task that crashes its worker again and again must be known
// to have started, or no attempt would be counted, and a worker that was just started knows nothing.
constexpr int kShortRuns = 16;
constexpr absl::Duration kShortRun = absl::Milliseconds(20);
// For so long: too short for people to see it, and so long that nobody is woken to look for each task.
constexpr absl::Duration kStartWait = absl::Milliseconds(100);
// A task that waits for a free slot for so long may start sooner elsewhere.
constexpr absl::Duration kWaitMax = absl::Seconds(1);
// The longest backoff of a worker that has tasks or drains: its session lasts only for a grace period.
constexpr absl::Duration kPauseWithTasks = absl::Milliseconds(500);
// What one more part of a frame takes besides its texts.
constexpr size_t kPartBytes = 64;

constexpr size_t kListEntryBytes = 32;  // a start or a stuck task
// A handler that honors its cancellation has returned within this time.
constexpr absl::Duration kStuckGrace = absl::Seconds(1);
constexpr size_t kContentTypeMax = 128;

// An upper bound of the encoded size.
size_t SizeOf(const Outcome& outcome) {
  constexpr size_t kTagAndLength = 5;
  const HandlerError& error = outcome.error();
  const FollowUps* const follow_ups = outcome.follow_ups();
  size_t list_bytes = 0;
  for (const std::string& type : error.base_types) list_bytes += kTagAndLength + type.size();
  for (const std::string& step : outcome.awaited_steps()) list_bytes += kTagAndLength + step.size();
  return 2 * kPartBytes + list_bytes + outcome.result().size() + outcome.content_type().size() + error.type.size() +
         error.message.size() + error.detail.size() + outcome.stop().step.size() +
         (follow_ups == nullptr ? 0 : follow_ups->bytes + kTagAndLength * follow_ups->tasks.size());
}

void CountCompletion(WorkerCore::OutcomeReport& report, monitoring::AttemptOutcome counted) {
  if (auto* stats = std::exchange(report.uncounted, nullptr)) stats->Record(counted, report.run_duration);
}

void SetCheckpoint(const SavedCheckpoint& checkpoint, WorkerCore::ProgressReport& report) {
  report.checkpoint = checkpoint.data;
  report.follow_ups = checkpoint.follow_ups;
}

AfterFailure NextAfter(const AttemptLabel& label, bool permanent) {
  return permanent || label.attempt >= label.max_attempts ? AfterFailure::kDead : AfterFailure::kRetry;
}

}  // namespace

WorkerCore::WorkerCore(Options options)
    : options_(std::move(options)), lease_(options_.lease), prefetch_(options_.prefetch, options_.prefetch_most) {}

WorkerCore::Task* WorkerCore::Find(TaskId task, uint64_t token) {
  auto found = tasks_.find(task);
  return found == tasks_.end() || found->second.token != token ? nullptr : &found->second;
}

// --- the connection ---

std::vector<WorkerCore::HeldTask> WorkerCore::Held() const {
  std::map<TaskId, HeldTask> held;
  // A task whose outcome is not acknowledged counts as held, or the broker would give it to somebody else. What we hold
  // under a newer lease comes last.
  auto add = [&](const OutcomeReport& report) {
    held[report.task] = {report.task, report.token, report.run_duration > absl::ZeroDuration()};
  };
  for (const auto& [frame, reports] : unacknowledged_) std::for_each(reports.begin(), reports.end(), add);
  std::for_each(pending_.begin(), pending_.end(), add);
  for (const auto& [id, task] : tasks_) held[id] = {id, task.token, task.started || task.announced};
  std::vector<HeldTask> list;
  for (const auto& [id, task] : held) list.push_back(task);
  return list;
}

bool WorkerCore::GiveUpHello(absl::Duration now) {
  if (connected_ || now < give_up_hello_at_) return false;
  give_up_hello_at_ = absl::InfiniteDuration();
  return true;
}

std::vector<WorkerCore::Cancel> WorkerCore::OnWelcome(bool resumed, absl::Duration lease,
                                                      const std::vector<TaskId>& lost,
                                                      const std::vector<TaskId>& cancelled, absl::Duration now) {
  connected_ = true;
  failures_ = 0;
  lease_ = lease;
  last_sent_ = now;
  outstanding_credit_ = 0;
  outstanding_types_.clear();
  draining_told_ = false;
  // Of the tasks that a resumed session no longer holds, one whose completion was sent has most likely completed.
  for (auto& [frame, reports] : unacknowledged_) {
    for (OutcomeReport& report : reports) {
      if (resumed && std::ranges::count(lost, report.task) > 0)
        CountCompletion(report, monitoring::AttemptOutcome::kCompleted);
    }
  }
  // What was sent and not acknowledged is sent again, before anything newer.
  for (auto it = unacknowledged_.rbegin(); it != unacknowledged_.rend(); ++it) {
    pending_.insert(pending_.begin(), std::make_move_iterator(it->second.begin()),
                    std::make_move_iterator(it->second.end()));
  }
  unacknowledged_.clear();
  std::vector<Cancel> cancels;
  if (!resumed) cancels = OnSessionLost(now);
  for (TaskId id : lost) {
    for (OutcomeReport& report : pending_) {
      if (report.task == id) CountCompletion(report, monitoring::AttemptOutcome::kLost);
    }
    std::erase_if(pending_, [&](const OutcomeReport& report) { return report.task == id; });
    progress_.erase(id);
    if (auto cancel = Lose(id, now)) cancels.push_back(*cancel);
  }
  // What was saved may not have arrived; it goes before the outcomes. What we hold under a newer lease comes last.
  for (const OutcomeReport& report : pending_) {
    if (report.last_report != nullptr) progress_[report.task] = *report.last_report;
  }
  for (const auto& [id, task] : tasks_) {
    if (task.percent == 0 && task.text.empty() && !task.checkpoint) continue;
    ProgressReport& report = ReportOf(id, task);
    if (task.checkpoint) SetCheckpoint(*task.checkpoint, report);
  }
  stuck_changed_ = stuck() > 0;
  for (auto& [lease_key, frame] : announced_) {
    if (std::exchange(frame, 0) != 0) starts_.push_back(lease_key);
    starts_due_ = now;
  }
  for (TaskId id : cancelled) {
    if (auto cancel = OnCancelled(id)) cancels.push_back(*cancel);
  }
  return cancels;
}

void WorkerCore::OnDisconnected() { connected_ = false; }

std::vector<WorkerCore::Cancel> WorkerCore::OnSessionLost(absl::Duration now) {
  std::vector<TaskId> gone;
  for (const auto& [id, task] : tasks_) gone.push_back(id);
  std::sort(gone.begin(), gone.end());
  std::vector<Cancel> cancels;
  for (TaskId id : gone) {
    if (auto cancel = Lose(id, now)) cancels.push_back(*cancel);
  }
  for (OutcomeReport& report : pending_) CountCompletion(report, monitoring::AttemptOutcome::kLost);
  for (auto& [frame, reports] : unacknowledged_) {
    for (OutcomeReport& report : reports) CountCompletion(report, monitoring::AttemptOutcome::kLost);
  }
  pending_.clear();
  unacknowledged_.clear();
  starts_.clear();
  progress_.clear();
  logs_.clear();
  next_frame_ = 1;  // another session counts anew
  return cancels;
}

absl::Duration WorkerCore::NextBackoff(double draw) {
  absl::Duration bound =
      std::min(options_.reconnect_max, options_.reconnect_min * static_cast<double>(1 << std::min(failures_, 20)));
  if (!idle() || draining()) bound = std::min(bound, std::max(options_.reconnect_min, kPauseWithTasks));
  ++failures_;
  return bound * draw;
}

// --- from the broker ---

bool WorkerCore::OnDelivery(const TaskDelivery& task, absl::Duration now, std::vector<Cancel>* cancels) {
  outstanding_credit_ = std::max(0, outstanding_credit_ - 1);
  prefetch_.OnDelivery(now);
  const bool limited = options_.type_limits.contains(task.type);
  if (limited && outstanding_types_[task.type] > 0) --outstanding_types_[task.type];
  if (auto cancel = Lose(task.id, now)) cancels->push_back(*cancel);
  Task state;
  state.token = task.fencing_token;
  state.type = task.type;
  if (last_queue_ != task.queue) last_queue_ = *queues_.insert(task.queue).first;
  state.label = {last_queue_, {}, task.attempt, task.max_attempts};
  state.run_timeout = task.run_timeout;
  // Credit cannot be taken back, so tasks still arrive that the worker no longer wants.
  if (draining_ || (prefetch_suspended_ && Load() >= options_.concurrency)) {
    Report(task.id, state, Outcome::Release(), absl::ZeroDuration());
    return false;
  }
  if (limited) ++held_types_[task.type];
  tasks_.emplace(task.id, std::move(state));
  const auto batch = options_.batch_waits.find(task.type);
  waiting_.push_back({task.id, task.fencing_token, batch == options_.batch_waits.end() ? now : now + batch->second});
  return true;
}

void WorkerCore::OnAcknowledged(uint64_t frame) {
  while (!unacknowledged_.empty() && unacknowledged_.front().first <= frame) {
    for (OutcomeReport& report : unacknowledged_.front().second) {
      CountCompletion(report, monitoring::AttemptOutcome::kCompleted);
      if (report.hooks != nullptr) report.hooks->OnAcknowledged();
    }
    unacknowledged_.pop_front();
  }
  std::erase_if(announced_, [frame](const auto& start) { return start.second != 0 && start.second <= frame; });
}

bool WorkerCore::OnRefused(TaskId id, uint64_t token, monitoring::AttemptOutcome counted, const std::string& message,
                           bool permanent) {
  for (auto& [frame, reports] : unacknowledged_) {
    for (OutcomeReport& report : reports) {
      if (report.task != id || report.token != token || report.uncounted == nullptr) continue;
      CountCompletion(report, counted);
      if (std::exchange(report.logged, true)) return false;
      if (counted == monitoring::AttemptOutcome::kLost) {
        LogFailedAttempt(id, report.label,
                         {"lease lost", "the broker rejected the completion, because the lease had ended"},
                         AfterFailure::kUnknown);
      } else {
        LogFailedAttempt(id, report.label, {"invalid outcome", message}, NextAfter(report.label, permanent));
      }
      return true;
    }
  }
  return false;
}

std::optional<WorkerCore::Cancel> WorkerCore::OnStale(TaskId id, uint64_t token, absl::Duration now) {
  return Find(id, token) == nullptr ? std::nullopt : Lose(id, now);
}

std::optional<WorkerCore::Cancel> WorkerCore::Lose(TaskId id, absl::Duration now) {
  auto found = tasks_.find(id);
  if (found == tasks_.end()) return std::nullopt;
  const Cancel cancel{id, found->second.token, CancelReason::kLeaseLost};
  const bool started = found->second.started;
  if (started) attempts_[found->second.type].Record(monitoring::AttemptOutcome::kLost, now - found->second.start);
  progress_.erase(id);
  logs_.erase(id);
  Drop(id, false);
  credit_due_ |= !started;
  return started ? std::optional(cancel) : std::nullopt;
}

std::optional<WorkerCore::Cancel> WorkerCore::OnCancelled(TaskId id) {
  auto found = tasks_.find(id);
  if (found == tasks_.end()) return std::nullopt;
  if (found->second.started) return Cancel{id, found->second.token, CancelReason::kCancelled};
  Report(id, found->second, Outcome::Cancelled(), absl::ZeroDuration());
  Drop(id, false);
  return std::nullopt;
}

// --- from the handlers ---

void WorkerCore::AnnounceStart(TaskId id, uint64_t token) {
  Task* task = Find(id, token);
  if (task == nullptr || std::exchange(task->announced, true)) return;
  announced_[{id, token}] = 0;
  starts_.emplace_back(id, token);
  starts_due_ = absl::ZeroDuration();
}

bool WorkerCore::OnStart(TaskId id, uint64_t token, absl::Duration now) {
  Task* task = Find(id, token);
  if (task == nullptr || task->started) return false;
  task->started = true;
  task->start = now;
  ++running_;
  if (task->run_timeout > absl::ZeroDuration()) {
    task->deadline = now + task->run_timeout;
    deadlines_.emplace(task->deadline, id);
  }
  if (!task->announced) {
    if (starts_.empty()) starts_due_ = short_runs_ >= kShortRuns ? now + kStartWait : now;
    starts_.emplace_back(id, token);
  }
  TrimWaiting();
  return true;
}

void WorkerCore::SetHooks(TaskId id, uint64_t token, std::shared_ptr<worker_hooks::Attempt> hooks) {
  if (Task* task = Find(id, token)) task->hooks = std::move(hooks);
}

void WorkerCore::OnAttemptsReset(TaskId id, uint64_t token) {
  Task* task = Find(id, token);
  if (task == nullptr) return;
  task->label.attempt = 1;
  if (task->hooks != nullptr) task->hooks->OnAttemptsReset();
}

void WorkerCore::RestartRunTimeout(TaskId id, uint64_t token, absl::Duration timeout, absl::Duration now) {
  Task* task = Find(id, token);
  if (task == nullptr || !task->started || task->timed_out) return;
  deadlines_.erase({task->deadline, id});
  task->run_timeout = timeout;
  task->deadline = now + timeout;
  deadlines_.emplace(task->deadline, id);
}

void WorkerCore::OnStuckBody(TaskId id, uint64_t token, bool stuck) {
  if ((stuck_bodies_[{id, token}] += stuck ? 1 : -1) == 0) stuck_bodies_.erase({id, token});
}

worker_hooks::Attempt* WorkerCore::HooksOfSent(TaskId id, uint64_t token) {
  for (const auto& [frame, reports] : unacknowledged_) {
    for (const OutcomeReport& report : reports) {
      if (report.task == id && report.token == token) return report.hooks.get();
    }
  }
  return nullptr;
}

void WorkerCore::OnFinish(TaskId id, uint64_t token, Outcome outcome, absl::Duration now, absl::Duration ran) {
  prefetch_.OnFinish(now);
  if (Task* task = Find(id, token)) {
    --running_;
    task->start = std::max(task->start, now - ran);
    short_runs_ = now - task->start < kShortRun ? std::min(short_runs_ + 1, kShortRuns) : 0;
    if (now - task->start < kWaitMax) prefetch_suspended_ = false;
    if (task->timed_out && outcome.kind() != Outcome::Kind::kDone) outcome = TimedOut(*task);
    Report(id, *task, std::move(outcome), now);
    task->started = false;  // its handler holds no slot any more
    Drop(id, false);
    return;
  }
  auto run = given_up_.find({id, token});
  if (run == given_up_.end()) return;
  --running_;
  if (run->second.replaced) --replaced_;
  FreeSlot(run->second.type);
  stuck_changed_ |= run->second.stuck;
  credit_due_ = true;
  given_up_.erase(run);
}

void WorkerCore::Report(TaskId id, Task& task, Outcome outcome, absl::Duration now) {
  outcome.CleanTexts(kErrorTypeMax, limits_.error_text);
  if (task.hooks != nullptr) task.hooks->OnOutcome(outcome);
  const absl::Duration run_duration =
      task.started ? std::max(now - task.start, absl::Microseconds(1)) : absl::ZeroDuration();
  monitoring::AttemptStats* stats = nullptr;
  if (task.started) {
    auto& [type, of_type] = *attempts_.try_emplace(task.type).first;
    task.label.type = type;
    stats = &of_type;
  }
  if (const auto counted = Classify(outcome); stats != nullptr && counted != monitoring::AttemptOutcome::kCompleted) {
    std::exchange(stats, nullptr)->Record(counted, run_duration);
  }
  const bool done = outcome.kind() == Outcome::Kind::kDone;
  std::shared_ptr<ProgressReport> last_report;
  if (task.percent != 0 || !task.text.empty() || task.checkpoint) {
    last_report = std::make_shared<ProgressReport>(id, task.token, task.percent, task.text);
    if (done) {  // no attempt follows that needs the checkpoint
      if (const auto unsent = progress_.find(id); unsent != progress_.end()) unsent->second = *last_report;
    } else if (task.checkpoint) {
      SetCheckpoint(*task.checkpoint, *last_report);
    }
  }
  pending_.push_back({id, task.token, std::move(outcome), run_duration, std::move(last_report), stats,
                      std::move(task.hooks), task.label});
  if (!done) LogIfFailed(pending_.back());  // a completion fails only when it is sent
}

void WorkerCore::LogIfFailed(OutcomeReport& report) const {
  if (report.logged) return;
  const Outcome& outcome = report.outcome;
  if (outcome.stopped()) {
    LogStoppedWorkflow(report.task, report.label, outcome.error());
  } else if (outcome.kind() == Outcome::Kind::kRetry || outcome.kind() == Outcome::Kind::kReject) {
    LogFailedAttempt(report.task, report.label, outcome.error(),
                     NextAfter(report.label, outcome.kind() == Outcome::Kind::kReject));
  } else if (outcome.result().size() > limits_.result) {
    LogFailedAttempt(report.task, report.label, ResultTooLarge(outcome.result().size(), limits_.result),
                     AfterFailure::kDead);
  } else if (outcome.interrupted() && report.label.max_attempts == 1) {
    LogFailedAttempt(report.task, report.label, {"interrupted", "a shutdown interrupted the task's only attempt"},
                     AfterFailure::kDead);
  } else {
    return;
  }
  report.logged = true;
}

void WorkerCore::Drop(TaskId id, bool stuck) {
  auto found = tasks_.find(id);
  Task& task = found->second;
  if (task.deadline != absl::InfiniteDuration()) deadlines_.erase({task.deadline, id});
  if (task.announced) announced_.erase({id, task.token});
  if (task.started) {
    given_up_[{id, task.token}] = {std::move(task.type), stuck, task.deadline};
    stuck_changed_ |= stuck;
  } else {
    FreeSlot(task.type);
  }
  tasks_.erase(found);
}

void WorkerCore::FreeSlot(const std::string& type) {
  if (options_.type_limits.contains(type)) --held_types_[type];
}

WorkerCore::ProgressReport& WorkerCore::ReportOf(TaskId id, const Task& task) {
  ProgressReport& report = progress_[id];
  if (report.token != task.token) report = {id, task.token, task.percent, task.text, std::nullopt};
  return report;
}

void WorkerCore::OnProgress(TaskId id, uint64_t token, double percent, std::string text) {
  Task* task = Find(id, token);
  if (task == nullptr) return;
  CleanText(kProgressTextMax, &text);
  task->percent = percent >= 0 ? std::min(percent, 100.0) : 0;  // not a number: 0
  task->text = std::move(text);
  ProgressReport& report = ReportOf(id, *task);
  report.percent = task->percent;
  report.text = task->text;
}

absl::Status WorkerCore::CheckCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) const {
  if (checkpoint.size() > CheckpointMax()) {
    return InvalidField("checkpoint",
                        fmt::format("must be at most {} bytes (the broker's limits.{}), got {}; store it "
                                    "elsewhere and save a reference",
                                    CheckpointMax(), CheckpointMax() < limits_.checkpoint ? "message" : "checkpoint",
                                    checkpoint.size()));
  }
  if (!CheckpointFits(checkpoint, follow_ups)) {
    return InvalidField(
        "checkpoint",
        fmt::format("needs {} bytes with its follow-up tasks, but the broker's limits.message is {}; make them smaller "
                    "or raise the limit",
                    checkpoint.size() + follow_ups.FieldBytes() + 2 * kPartBytes + kProgressTextMax, limits_.message));
  }
  return absl::OkStatus();
}

absl::Status WorkerCore::OnCheckpoint(TaskId id, uint64_t token, std::string checkpoint,
                                      const FollowUpPrefix& follow_ups) {
  RETURN_IF_ERROR(CheckCheckpoint(checkpoint, follow_ups));
  if (Task* task = Find(id, token); task != nullptr) {
    task->checkpoint = SavedCheckpoint{std::move(checkpoint), follow_ups};
    SetCheckpoint(*task->checkpoint, ReportOf(id, *task));
  }
  return absl::OkStatus();
}

void WorkerCore::OnLog(TaskId id, uint64_t token, absl::Time time, std::string line) {
  Task* task = Find(id, token);
  // One line more than is kept, for the broker to see that some are missing.
  if (task == nullptr || task->log_bytes > limits_.log) return;
  CleanText(limits_.log_line, &line);
  task->log_bytes += line.size() + 16;
  LogReport& report = logs_[id];
  if (report.token != token) report = {id, token, {}};
  report.lines.emplace_back(time, std::move(line));
}

// --- time ---

std::vector<WorkerCore::Cancel> WorkerCore::OnTime(absl::Duration now) {
  std::vector<Cancel> cancels;
  while (!deadlines_.empty() && deadlines_.begin()->first <= now) {
    const TaskId id = deadlines_.begin()->second;
    deadlines_.erase(deadlines_.begin());
    Task& task = tasks_.find(id)->second;
    task.deadline = now;
    if (!std::exchange(task.timed_out, true)) {
      cancels.push_back({id, task.token, CancelReason::kTimeout});
      if (const auto grace = options_.end_graces.find(task.type); grace != options_.end_graces.end()) {
        task.deadline = now + grace->second;
        deadlines_.emplace(task.deadline, id);
        continue;
      }
    }
    Report(id, task, TimedOut(task), now);
    Drop(id, true);
  }
  HandBackSurplus(now);
  return cancels;
}

std::vector<WorkerCore::LeaseKey> WorkerCore::ReplaceStuck(absl::Duration now) {
  std::vector<LeaseKey> replaced;
  for (auto& [key, run] : given_up_) {
    if (run.replaced || now < run.deadline + kStuckGrace) continue;
    // A handler that lost its lease has not been reported yet.
    stuck_changed_ |= !std::exchange(run.stuck, true);
    if (replaced_ >= options_.max_stuck) {
      too_many_stuck_ = true;
      continue;
    }
    run.replaced = true;
    ++replaced_;
    credit_due_ = true;
    replaced.push_back(key);
  }
  if (replaced_ > 0 || !stuck_bodies_.empty()) CheckStuckLimits();
  return replaced;
}

void WorkerCore::CheckStuckLimits() {
  std::map<std::string, int> by_type;
  for (const auto& [key, run] : given_up_) {
    if (run.replaced || stuck_bodies_.contains(key)) ++by_type[run.type];
  }
  for (const auto& [key, count] : stuck_bodies_) {
    if (const Task* task = Find(key.first, key.second)) ++by_type[task->type];
  }
  int total = 0;
  for (const auto& [type, count] : by_type) {
    total += count;
    const auto limit = options_.type_limits.find(type);
    if (limit != options_.type_limits.end() && count >= limit->second) stuck_type_ = type;
  }
  too_many_stuck_ |= total > options_.max_stuck || !stuck_type_.empty();
}

int WorkerCore::stuck() const {
  const auto timed_out = [this](const LeaseKey& key) {
    const auto run = given_up_.find(key);
    return run != given_up_.end() && run->second.stuck;
  };
  return static_cast<int>(std::ranges::count_if(given_up_, [](const auto& run) { return run.second.stuck; }) +
                          std::ranges::count_if(stuck_bodies_, [&](const auto& run) { return !timed_out(run.first); }));
}

Outcome WorkerCore::TimedOut(const Task& task) {
  return Outcome::Retry(
      {"timeout", fmt::format("the attempt exceeded its run timeout of {}", absl::FormatDuration(task.run_timeout)),
       ""});
}

bool WorkerCore::IsWaiting(const Waiting& waiting) {
  const Task* task = Find(waiting.task, waiting.token);
  return task != nullptr && !task->started && !task->announced;
}

void WorkerCore::TrimWaiting() {
  while (!waiting_.empty() && !IsWaiting(waiting_.front())) waiting_.pop_front();
  // One that waits for company may stand at the front for long, while others behind it come and go.
  if (waiting_.size() > 2 * tasks_.size() + 64) ForgetStarted();
}

void WorkerCore::ForgetStarted() {
  std::erase_if(waiting_, [&](const Waiting& waiting) { return !IsWaiting(waiting); });
}

void WorkerCore::HandBackSurplus(absl::Duration now) {
  TrimWaiting();
  const auto overdue = [&](const Waiting& waiting) { return now - waiting.since >= kWaitMax && IsWaiting(waiting); };
  if (!HasSurplus() || std::none_of(waiting_.begin(), waiting_.end(), overdue)) return;
  prefetch_.Reset();
  prefetch_suspended_ = true;
  ForgetStarted();
  while (HasSurplus()) {
    const TaskId id = waiting_.back().task;
    waiting_.pop_back();
    Report(id, tasks_[id], Outcome::Release(), now);
    Drop(id, false);
  }
}

absl::Duration WorkerCore::NextDeadline() const {
  absl::Duration next = connected_ ? last_sent_ + lease_ / 3 : absl::InfiniteDuration();
  if (!deadlines_.empty()) next = std::min(next, deadlines_.begin()->first);
  if (!starts_.empty() && connected_) next = std::min(next, starts_due_);
  if (HasSurplus()) next = std::min(next, waiting_.front().since + kWaitMax);
  return next;
}

// --- the end ---

void WorkerCore::Drain() {
  if (draining_) return;
  draining_ = true;
  std::vector<TaskId> waiting;
  for (const auto& [id, task] : tasks_) {
    if (!task.started) waiting.push_back(id);
  }
  std::sort(waiting.begin(), waiting.end());
  for (TaskId id : waiting) {
    Report(id, tasks_[id], Outcome::Release(), absl::ZeroDuration());
    Drop(id, false);
  }
}

std::vector<WorkerCore::Cancel> WorkerCore::RunningTasks() const {
  std::vector<Cancel> running;
  for (const auto& [id, task] : tasks_) {
    if (task.started) running.push_back({id, task.token, CancelReason::kShutdown});
  }
  std::sort(running.begin(), running.end(), [](const Cancel& a, const Cancel& b) { return a.task < b.task; });
  return running;
}

void WorkerCore::HandBackRunning(absl::Duration now) {
  for (const Cancel& run : RunningTasks()) {
    Task& task = tasks_[run.task];
    if (task.timed_out) {
      Report(run.task, task, TimedOut(task), task.start + task.run_timeout);
    } else {
      Report(run.task, task, Outcome::Interrupted(), now);
      pending_.back().run_duration = absl::ZeroDuration();  // as one that never started: its run does not count
    }
    Drop(run.task, true);
  }
}

size_t WorkerCore::unconfirmed() const {
  size_t count = pending_.size();
  for (const auto& [frame, reports] : unacknowledged_) count += reports.size();
  return count;
}

// --- frames ---

int WorkerCore::FreeCredit() const {
  if (draining_) return 0;
  return std::clamp(Capacity() - Load() - outstanding_credit_, 0, kCreditMax);
}

bool WorkerCore::WantsFrame(absl::Duration now) const {
  if (!connected_) return false;
  // Credit alone is worth a message when a fair part has gathered; else it travels with the outcomes that freed it.
  const int credit = FreeCredit();
  return !pending_.empty() || StartsAreDue(now) || !progress_.empty() || !logs_.empty() || stuck_changed_ ||
         draining_ != draining_told_ || now - last_sent_ >= lease_ / 3 || (credit_due_ && !draining_) ||
         (credit > 0 && (outstanding_credit_ == 0 || credit * 4 >= Capacity()));
}

WorkerCore::Frame WorkerCore::BuildFrame(absl::Duration now, size_t bytes) {
  Frame frame;
  last_sent_ = now;
  frame.credit = FreeCredit();
  prefetch_.OnCredit(outstanding_credit_, frame.credit, now);
  outstanding_credit_ += frame.credit;
  credit_due_ = false;
  size_t size = 0;
  TakeStuck(&size, &frame);
  TakeTypeCredits(&size, &frame);
  TakeStarts(&size, &frame);
  // An outcome that is larger than a frame shall be one message that the broker takes, with what goes before it.
  const size_t room = !pending_.empty() && SizeOf(pending_.front().outcome) > bytes ? bytes / 4 : bytes;
  TakeReports(room, &size, &frame);
  if (size < room && progress_.empty() && logs_.empty()) TakeOutcomes(bytes, &size, &frame);
  if (frame.number != 0) ++next_frame_;
  frame.draining = draining_;
  draining_told_ = draining_;
  return frame;
}

size_t WorkerCore::MessageRoom() const { return limits_.message - kPartBytes; }

size_t WorkerCore::CheckpointMax() const {
  return std::min(limits_.checkpoint, MessageRoom() - kPartBytes - kProgressTextMax);
}

bool WorkerCore::CheckpointFits(const std::string& checkpoint, const FollowUpPrefix& follow_ups) const {
  return checkpoint.size() <= limits_.checkpoint &&
         checkpoint.size() + follow_ups.FieldBytes() + kPartBytes + kProgressTextMax <= MessageRoom();
}

bool WorkerCore::Reserve(size_t part, size_t* size) const {
  if (*size > 0 && *size + part > MessageRoom()) return false;
  *size += part;
  return true;
}

void WorkerCore::TakeStuck(size_t* size, Frame* frame) {
  frame->stuck_changed = std::exchange(stuck_changed_, false);
  if (!frame->stuck_changed) return;
  for (const auto& [key, run] : given_up_) {
    if (run.stuck && Reserve(kListEntryBytes, size)) frame->stuck.push_back(key.first);
  }
  std::sort(frame->stuck.begin(), frame->stuck.end());
}

void WorkerCore::TakeTypeCredits(size_t* size, Frame* frame) {
  if (draining_) return;
  for (const auto& [type, limit] : options_.type_limits) {
    const int room = limit - held_types_[type] - outstanding_types_[type];
    if (room <= 0) continue;
    if (!Reserve(kListEntryBytes + type.size(), size)) {
      credit_due_ = true;
      return;
    }
    frame->type_credits.emplace_back(type, room);
    outstanding_types_[type] += room;
  }
}

void WorkerCore::TakeStarts(size_t* size, Frame* frame) {
  auto start = starts_.begin();
  for (; start != starts_.end(); ++start) {
    // What has ended meanwhile tells its start with its outcome.
    if (Find(start->first, start->second) == nullptr) continue;
    if (!Reserve(kListEntryBytes, size)) break;
    frame->starts.push_back(*start);
    if (const auto announced = announced_.find(*start); announced != announced_.end()) {
      announced->second = frame->number = next_frame_;
    }
  }
  starts_.erase(starts_.begin(), start);
}

monitoring::AttemptOutcome WorkerCore::Classify(const Outcome& outcome) const {
  using monitoring::AttemptOutcome;
  if (outcome.kind() == Outcome::Kind::kSnooze) return AttemptOutcome::kSnoozed;
  if (outcome.kind() == Outcome::Kind::kRelease) return AttemptOutcome::kReleased;
  if (outcome.kind() == Outcome::Kind::kCancelled) return AttemptOutcome::kCancelled;
  const bool completes = outcome.kind() == Outcome::Kind::kDone && outcome.content_type().size() <= kContentTypeMax &&
                         outcome.result().size() <= limits_.result && SizeOf(outcome) <= MessageRoom();
  return completes ? AttemptOutcome::kCompleted : AttemptOutcome::kFailed;
}

void WorkerCore::MakeSendable(Outcome* outcome) const {
  if (outcome->content_type().size() > kContentTypeMax) {
    *outcome = Outcome::Reject(
        {"result", fmt::format("the result's content_type must be at most {} bytes", kContentTypeMax), ""});
  }
  const size_t size = SizeOf(*outcome);
  // FillRequest replaces a result that exceeds limits.result.
  if (size <= MessageRoom() || outcome->result().size() > limits_.result) return;
  const bool suspends = !outcome->awaited_steps().empty();
  if (outcome->kind() != Outcome::Kind::kDone && !suspends)
    return outcome->CleanTexts(kErrorTypeMax, MessageRoom() / 2);
  const steps::Stop stop =
      suspends ? steps::Stop{steps::Stop::kInvalidStep, outcome->awaited_steps().front()} : steps::Stop();
  *outcome = Outcome::Reject({"outcome too large",
                              fmt::format("the {} need {} bytes, but the broker's "
                                          "limits.message is {}; make them smaller or raise the limit",
                                          suspends ? "names of the awaited steps" : "result and follow-up tasks",
                                          size + kPartBytes, limits_.message),
                              ""});
  outcome->stop_ = stop;
}

void WorkerCore::TakeOutcomes(size_t bytes, size_t* size, Frame* frame) {
  while (!pending_.empty()) {
    MakeSendable(&pending_.front().outcome);
    LogIfFailed(pending_.front());
    const bool first = frame->outcomes.empty();
    if (!Reserve(SizeOf(pending_.front().outcome), size) || (*size > bytes && !first)) return;
    if (first) {
      frame->number = next_frame_;
      unacknowledged_.emplace_back(frame->number, std::deque<OutcomeReport>());
    }
    frame->outcomes.push_back(&unacknowledged_.back().second.emplace_back(std::move(pending_.front())));
    pending_.pop_front();
  }
}

// A task's words go before its outcome: after it they would not count. So outcomes wait while words do not fit.
void WorkerCore::TakeReports(size_t bytes, size_t* size, Frame* frame) {
  while (!progress_.empty() && *size < bytes) {
    auto first = progress_.begin();
    ProgressReport& report = first->second;
    if (report.checkpoint && !CheckpointFits(*report.checkpoint, report.follow_ups)) {
      // The limit has shrunk since the checkpoint was saved.
      report.checkpoint.reset();
      report.follow_ups = {};
      report.text = "checkpoint not saved: it exceeds the broker's limits.checkpoint or limits.message";
    }
    const size_t saved = report.checkpoint ? report.checkpoint->size() + report.follow_ups.FieldBytes() : 0;
    if (!Reserve(kPartBytes + report.text.size() + saved, size)) return;
    frame->progress.push_back(std::move(first->second));
    progress_.erase(first);
  }
  while (!logs_.empty() && *size < bytes) {
    auto first = logs_.begin();
    LogReport& report = first->second;
    LogReport part = {report.task, report.token, {}};
    auto line = report.lines.begin();
    for (; line != report.lines.end() && *size < bytes; ++line) {
      if (kPartBytes + line->second.size() > MessageRoom()) CleanText(MessageRoom() - kPartBytes, &line->second);
      if (!Reserve(kPartBytes + line->second.size(), size)) break;
      part.lines.push_back(std::move(*line));
    }
    if (part.lines.empty()) return;
    frame->logs.push_back(std::move(part));
    report.lines.erase(report.lines.begin(), line);
    if (report.lines.empty()) logs_.erase(first);
  }
}

}  // namespace penstock
