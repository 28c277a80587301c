#include "broker/core/dead_hooks/notifier.h"

#include <algorithm>
#include <memory>
#include <string_view>

#include "broker/core/dispatch/sessions.h"
#include "broker/core/tasks/last_attempt.h"

namespace penstock::broker::dead_hooks {
namespace {

constexpr Span kWaitMax = 10 * kMinute;
constexpr size_t kWaitingMax = 100'000;
// Hooks use no credit, so each queue and type is limited to one batch per pause.
constexpr int kBatchSize = 100;
constexpr Span kPause = 100 * kMilli;
constexpr int kBatchesPerStep = 16;

bool HasHook(const Session& session, std::string_view type) {
  return std::any_of(session.types.begin(), session.types.end(),
                     [&](const HandledType& handled) { return handled.dead_hook && handled.type == type; });
}

// A dead letter may have had further attempts in its dead-letter queue since.
records::AttemptRecord ReadAttemptBefore(CoreContext& context, const Lifecycle::StoredTask& task, Time death) {
  records::TaskRecord earlier = *task.record;
  while (true) {
    records::AttemptRecord last = ReadLastAttempt(context, task.id, earlier);
    if (last.end_time() <= death) return last;
    if (earlier.attempts().empty()) {
      earlier.set_attempt_records(earlier.attempt_records() - 1);
    } else {
      earlier.mutable_attempts()->RemoveLast();
    }
  }
}

records::AttemptRecord FindCause(CoreContext& context, const Lifecycle::StoredTask& task, DeadReason reason,
                                 Time time) {
  records::AttemptRecord cause;
  const auto set = [&](const char* type, const char* message) {
    cause.set_error_type(type);
    cause.set_error_message(message);
  };
  if (reason == DeadReason::kExpired) {
    set("expired", "the task did not start in time");
  } else if (reason == DeadReason::kDropped) {
    set("dropped", "the task was dropped from a full queue");
  } else if (reason == DeadReason::kTimedOut) {
    set("timed out", "the task did not complete within its life_timeout");
  } else {
    cause = ReadAttemptBefore(context, task, time);
  }
  return cause;
}

}  // namespace

void Notifier::AddWorker(Session* session) {
  const auto has_hook = [](const HandledType& handled) { return handled.dead_hook; };
  if (std::none_of(session->types.begin(), session->types.end(), has_hook)) return;
  for (const std::string& name : session->queues) {
    workers_[name][session->number] = session;
    const QueueState* queue = context_.state.FindQueue(name);
    if (queue == nullptr) continue;
    for (auto it = backlogs_.lower_bound({queue->id, TypeId()}); it != backlogs_.end(); ++it) {
      if (it->first.first != queue->id) break;
      ready_.insert(it->first);
    }
  }
}

void Notifier::RemoveWorker(const Session& session) {
  for (const std::string& name : session.queues) {
    const auto found = workers_.find(name);
    if (found == workers_.end()) continue;
    found->second.erase(session.number);
    if (found->second.empty()) workers_.erase(found);
  }
}

void Notifier::NoteFinalFailure(const Lease& lease) {
  const auto workers = workers_.find(context_.state.FindQueue(lease.queue)->name);
  if (workers == workers_.end()) return;
  const auto holder = workers->second.find(lease.session);
  if (holder == workers->second.end()) return;
  if (HasHook(*holder->second, context_.state.TypeName(lease.type))) seen_.insert(lease.task);
}

Span Notifier::AddDeath(TaskId task, const QueueState& queue, TypeId type, DeadReason reason) {
  if (seen_.erase(task) != 0) return 0;
  const Key key{queue.id, context_.state.BaseType(type)};
  backlogs_[key].push_back({task, context_.now.wall, reason});
  if (++waiting_ > kWaitingMax) Trim();
  if (FindWorker(queue, type) == nullptr) return 0;
  if (!delayed_.contains(key)) ready_.insert(key);
  return kWaitMax;
}

Session* Notifier::FindWorker(const QueueState& queue, TypeId type) const {
  const auto found = workers_.find(queue.name);
  if (found == workers_.end()) return nullptr;
  const auto& workers = found->second;
  Session* draining = nullptr;
  auto next = workers.upper_bound(last_worker_);
  for (size_t i = 0; i < workers.size(); ++i, ++next) {
    if (next == workers.end()) next = workers.begin();
    if (!HasHook(*next->second, context_.state.TypeName(type))) continue;
    if (!next->second->draining) return next->second;
    if (draining == nullptr) draining = next->second;
  }
  return draining;
}

void Notifier::Send(send_budget::Budget& budget) {
  if (retry_time_ <= context_.now.elapsed) {
    ready_.merge(delayed_);
    delayed_.clear();
    retry_time_ = context_.now.elapsed + kPause;
  }
  for (int i = 0; i < kBatchesPerStep && !ready_.empty(); ++i) {
    const Key key = ready_.extract(ready_.begin()).value();
    const auto backlog = backlogs_.find(key);
    const QueueState* queue = context_.state.FindQueue(key.first);
    Session* worker = backlog == backlogs_.end() || queue == nullptr ? nullptr : FindWorker(*queue, key.second);
    if (worker == nullptr) continue;
    last_worker_ = worker->number;
    SendBatch(*queue, &backlog->second, worker, budget);
    if (backlog->second.empty()) {
      backlogs_.erase(backlog);
    } else {
      delayed_.insert(key);
    }
  }
}

void Notifier::SendBatch(const QueueState& queue, Backlog* backlog, Session* worker, send_budget::Budget& budget) {
  for (; !backlog->empty() && backlog->front().time + kWaitMax < context_.now.wall; --waiting_) backlog->pop_front();
  send_budget::Account* account = worker->send_account;
  const send_budget::Grant grant = account != nullptr ? budget.GrantFor(*account) : send_budget::Grant{SIZE_MAX};
  size_t bytes = 0;
  for (int i = 0; i < kBatchSize && !backlog->empty() && bytes < grant.bytes; ++i) {
    if (std::optional<DeadTask> dead = Read(backlog->front(), queue)) {
      if (dead->task.bytes() > grant.max_task_bytes) break;
      bytes += dead->task.bytes();
      context_.Promise(queue);
      context_.MessageFor(worker->stream).dead_tasks.push_back(*std::move(dead));
    }
    backlog->pop_front();
    --waiting_;
  }
  if (account != nullptr && budget.Charge(account, grant, bytes)) {
    context_.MessageFor(worker->stream).report_release = true;
  }
}

std::optional<DeadTask> Notifier::Read(const Death& death, const QueueState& queue) {
  const auto task = lifecycle_.Load(death.task);
  if (!task.ok() && !absl::IsNotFound(task.status())) {
    context_.Unreadable(task.status(), "task " + death.task.ToString());
  }
  if (!task.ok() || task->block == nullptr || !task->record) return std::nullopt;
  const records::TaskRecord& record = *task->record;
  const auto state = static_cast<State>(record.state());
  const bool is_current = task->lane.queue == queue.id ? state == State::kDead && record.end_time() == death.time
                                                       : record.dead_letter_source() == queue.name;
  if (!is_current) return std::nullopt;
  // A copy, so that it does not keep its block in memory.
  const auto spec = std::make_shared<const std::string>(task->spec());
  const records::AttemptRecord cause = FindCause(context_, *task, death.reason, death.time);
  const uint32_t uncounted = task->lane.queue == queue.id ? record.attempt_base() : 0;
  return DeadTask{
      .task = {.task = death.task,
               .token = FencingToken(),
               .attempt = record.attempt(),
               .max_attempts = task->extras().retry.On(queue.settings.retry_policy).max_attempts + uncounted,
               .create_time = record.create_time() + context_.clock.offset,
               .spec = *spec,
               .keepalive = spec,
               .checkpoint = lifecycle_.LoadCheckpoint(death.task, record),
               .clock_offset = context_.clock.offset},
      .queue = queue.name,
      .reason = death.reason,
      .error_type = cause.error_type(),
      .error_message = cause.error_message(),
      .error_detail = cause.error_detail()};
}

void Notifier::Trim() {
  size_t limit = 0;
  for (const auto& [key, backlog] : backlogs_) limit = std::max(limit, backlog.size());
  while (waiting_ > kWaitingMax - kWaitingMax / 10) {
    limit = limit * 9 / 10;
    for (auto it = backlogs_.begin(); it != backlogs_.end();) {
      for (Backlog& backlog = it->second; backlog.size() > limit; --waiting_) backlog.pop_front();
      it = it->second.empty() ? backlogs_.erase(it) : std::next(it);
    }
  }
}

}  // namespace penstock::broker::dead_hooks
