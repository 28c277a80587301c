#include "broker/core/dispatch/sessions.h"

#include <algorithm>
#include <iterator>

#include "absl/container/flat_hash_set.h"
#include "broker/core/flows/inheritance.h"
#include "broker/core/quota/enforce.h"
#include "broker/core/tasks/backoff.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// What is estimated to take longer takes at least so long.

// The backoff that follows the running attempt if it fails, within the limit for cooldowns.
Span CooldownByBackoff(CoreContext& context, Lifecycle& lifecycle, const Lease& lease) {
  const auto task = lifecycle.Load(lease.task);
  if (!task.ok()) context.Unreadable(task.status(), "task " + lease.task.ToString());
  RetryPolicy policy = context.state.FindQueue(lease.queue)->settings.retry_policy;
  if (task.ok() && task->block != nullptr) policy = task->extras().retry.On(policy);
  const uint32_t uncounted = task.ok() && task->record ? task->record->attempt_base() : 0;
  return std::min(BackoffAfter(policy, lease.task, lease.attempt - uncounted), kHour);
}

}  // namespace

Session* Sessions::Find(SessionNumber number) {
  auto found = sessions_.find(number);
  return found == sessions_.end() ? nullptr : found->second.get();
}

const Sessions::Progress* Sessions::ProgressOf(TaskId task) const {
  const auto found = lifecycle_.progress().find(task);
  return found == lifecycle_.progress().end() ? nullptr : &found->second;
}

void Sessions::SetDeadline(Session* session, Span deadline) {
  // Renewals only move the session's own mark; the set is put right when the old mark comes up.
  session->deadline = deadline;
  if (session->noted_deadline != 0 && session->noted_deadline <= deadline) return;
  ForgetDeadline(*session);
  session->noted_deadline = deadline;
  deadlines_.insert({deadline, session->number});
}

void Sessions::Renew(Session* session) {
  session->last_heard = context_.now.begin();
  SetDeadline(session, context_.now.begin() + session->lease);
}

void Sessions::RenewConnected() {
  for (const auto& [number, session] : sessions_) {
    if (!session->stream.empty()) Renew(session.get());
  }
}

void Sessions::ForgetDeadline(const Session& session) { deadlines_.erase({session.noted_deadline, session.number}); }

void Sessions::Record(const Session& session) {
  auto record = StartFrom<records::SessionRecord>(session.newer_record);
  record.clear_queues();
  record.clear_types();
  record.clear_labels();
  record.set_session_id(session.id);
  record.set_worker_name(session.worker_name);
  for (const std::string& queue : session.queues) record.add_queues(queue);
  for (const HandledType& type : session.types) {
    auto* stored = record.add_types();
    stored->set_type(type.type);
    stored->set_max_concurrency(type.max_concurrency);
  }
  record.set_concurrency(session.concurrency);
  record.set_lease(session.lease);
  record.set_host(session.host);
  record.set_pid(session.pid);
  record.set_version(session.version);
  record.set_connect_time(session.connect_time);
  record.mutable_labels()->insert(session.labels.begin(), session.labels.end());
  record.set_release(session.release);
  record.set_retiring(session.retiring);
  record.set_pull(session.pull);
  record.set_sqs(session.sqs);
  record.set_durable_steps(session.pull && session.durable_steps);
  stuck_holds_.WriteRecord(session.number, &record);
  context_.Put(Family::kMeta, context_.keys.Session(session.number), record);
  context_.effects.needs_sync = true;
}

void Sessions::Restore(const records::SessionRecord& record, SessionNumber number) {
  auto session = std::make_unique<Session>();
  session->number = number;
  session->id = record.session_id();
  session->worker_name = record.worker_name();
  session->queues.assign(record.queues().begin(), record.queues().end());
  for (const auto& type : record.types()) session->types.push_back({type.type(), type.max_concurrency()});
  session->concurrency = record.concurrency();
  session->lease = record.lease();
  session->host = record.host();
  session->pid = record.pid();
  session->version = record.version();
  session->labels.insert(record.labels().begin(), record.labels().end());
  session->release = record.release();
  session->retiring = record.retiring();
  session->connect_time = record.connect_time();
  session->newer_record = IfNewer(record);
  session->last_heard = context_.now.elapsed;
  session->pull = record.pull();
  session->sqs = record.sqs();
  session->durable_steps = record.durable_steps();
  Session* added = session.get();
  sessions_[number] = std::move(session);
  stuck_holds_.ReadRecord(number, record);
  if (added->pull) return;
  added->awaited = true;
  by_id_[added->id] = added;
  SetDeadline(added, context_.now.elapsed + context_.options.reclaim_window);
}

Session* Sessions::Add() {
  auto session = std::make_unique<Session>();
  // Operators name a worker by its number, whichever partition has it.
  constexpr uint64_t kNumbersOfPartition = 1'000'000'000;
  uint64_t& next = context_.state.next().session;
  next = std::max(next, context_.state.partition() * kNumbersOfPartition + 1);
  session->number = SessionNumber(next++);
  session->connect_time = context_.now.wall;
  Session* added = session.get();
  sessions_[added->number] = std::move(session);
  return added;
}

Session* Sessions::AddPoller() {
  Session* added = Add();
  added->pull = true;
  return added;
}

void Sessions::RemovePoller(Session* session) {
  const SessionNumber number = session->number;
  observer_.SessionEnds(session);
  context_.state.ForgetSession(number);
  sessions_.erase(number);
}

void Sessions::Open(const OpenSessionCommand& command) {
  auto refuse = [&](absl::Status status) { context_.MessageFor(command.stream).end = std::move(status); };
  if (command.resume) {
    auto found = by_id_.find(command.session_id);
    if (found == by_id_.end()) {
      return refuse(
          absl::NotFoundError("the session has ended and its tasks were reassigned; reconnect without session_id"));
    }
    return Resume(found->second, command);
  }
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [id, other] : by_id_) count(tenancy::FirstQueue(other->queues), 1);
  };
  if (!count_limit_.Admits(tenancy::FirstQueue(command.queues), by_id_.size(), 1, usage)) {
    return refuse(LimitReached("limits.sessions",
                               fmt::format("the limit of {} worker sessions has been reached", by_id_.size()),
                               absl::Seconds(5)));
  }
  Session* added = Add();
  added->id = command.session_id;
  by_id_[added->id] = added;
  context_.Fact(LogFact::Kind::kSessionOpened,
                FormatLogMessage("worker={} session=w{}", command.worker_name, added->number.value()));
  Resume(added, command);
}

// Connects a session, new or known, to a stream.
void Sessions::Resume(Session* session, const OpenSessionCommand& command) {
  if (session->connected()) {
    context_.MessageFor(session->stream).end = absl::AbortedError("the session was resumed by another stream");
    LeaveStream(session);
  }
  observer_.SessionEnds(session);  // leaves its subscription, which may be another from now on
  session->stream = command.stream;
  session->awaited = false;
  by_stream_[command.stream] = session;
  session->send_account = budget_.Open(command.stream, session->number, session->stall_timeout);
  session->worker_name = command.worker_name;
  session->queues = command.queues;
  session->types = command.types;
  session->concurrency = command.concurrency;
  session->lease = command.lease > 0 ? command.lease : context_.options.lease;
  session->host = command.host;
  session->pid = command.pid;
  session->version = command.version;
  session->labels = command.labels;
  session->release = command.release;
  session->retiring = command.retiring;
  session->durable_steps = command.durable_steps;
  session->is_library = command.is_library;
  session->stuck_tasks.clear();
  session->stuck_known = false;
  session->credit = 0;
  session->type_credits.clear();
  for (const HandledType& type : session->types) {
    if (type.max_concurrency > 0) session->type_credits[type.type] = 0;
  }
  Renew(session);
  lifecycle_.dead_hooks().AddWorker(session);

  SessionWelcome welcome;
  welcome.number = session->number;
  welcome.session_id = session->id;
  welcome.resumed = command.resume;
  welcome.lease = session->lease;
  // What the worker holds, against what it was given: its list is the truth about deliveries that were on their way.
  absl::flat_hash_map<TaskId, const HeldTask*> held;
  for (const HeldTask& task : command.held_tasks) held[task.task] = &task;
  std::vector<TaskId> not_held;
  const LeaseList list = context_.state.LeasesOf(session->number);
  for (uint32_t index = list.first; index != kNoLease; index = context_.state.LeaseAt(index).next) {
    Lease& lease = context_.state.LeaseAt(index);
    auto found = held.find(lease.task);
    if (found == held.end() || found->second->token != lease.token) {
      not_held.push_back(lease.task);
      continue;
    }
    session->reports_starts |= found->second->started;
    if (found->second->started && !lease.started) Start(&lease, context_.now.wall);
    if (lease.cancel_requested) welcome.cancelled_tasks.push_back(lease.task);
  }
  for (TaskId task : not_held) TakeBack(session, context_.state.FindLease(task));
  for (const HeldTask& task : command.held_tasks) {
    const Lease* lease = context_.state.FindLease(task.task);
    if (lease == nullptr || lease->session != session->number || lease->token != task.token) {
      welcome.lost_tasks.push_back(task.task);
    }
  }
  if (command.resume) {
    context_.Fact(LogFact::Kind::kSessionResumed,
                  FormatLogMessage("worker={} session=w{} held={} returned={} lost={}", session->worker_name,
                                   session->number.value(), command.held_tasks.size(), not_held.size(),
                                   welcome.lost_tasks.size()));
  }
  SessionMessage& message = context_.MessageFor(session->stream);
  message.welcome = std::move(welcome);
  message.drain = session->draining;  // it may have been away when an operator asked for it
  Record(*session);
  observer_.SessionConnected(session);
}

Lease* Sessions::CurrentLease(const Session& session, TaskId task, FencingToken token, SessionMessage& message) {
  Lease* lease = context_.state.FindLease(task);
  if (lease != nullptr && lease->session == session.number && lease->token == token) return lease;
  Refusal refusal{task, token, RefusalReason::kStaleLease};
  if (lifecycle_.FinishedUnder(task) == token) refusal.reason = RefusalReason::kAlreadyFinished;
  message.refusals.push_back(refusal);
  context_.effects.needs_sync = true;  // what finished it may not be on disk yet
  return nullptr;
}

void Sessions::Start(Lease* lease, Time start_time) {
  context_.state.Start(lease, start_time);
  QueueState* queue = context_.state.FindQueue(lease->queue);
  NoteWait(*lease, &queue->times, &context_.stats.Of(queue, lease->type));
}

void Sessions::StartNow(const Session& session, Lease* lease) {
  Start(lease, context_.now.wall);
  if (watchers_.Watched(lease->task)) {
    TaskSnapshot snapshot;
    snapshot.task = lease->task;
    snapshot.place = TaskSnapshot::Place::kRunning;
    snapshot.state = State::kRunning;
    snapshot.attempt = lease->attempt;
    snapshot.worker = session.worker_name;
    snapshot.start_time = lease->start_time;
    watchers_.Notify(snapshot);
  }
}

void Sessions::NoteWait(const Lease& lease, QueueTimes* times, stats::Tally* tally) {
  if (lease.available_time == 0) return;
  const Span wait = lease.start_time - lease.available_time;
  ++tally->wait_buckets[times->wait.Add(wait)];
  tally->wait.Add(wait);
}

bool Sessions::ApplyCallbackOutcome(Session* session, const Lease& lease) {
  const std::shared_ptr<TaskOutcome> outcome = lease.exceptional ? find_callback_outcome_(lease) : nullptr;
  if (outcome == nullptr) return false;
  SessionMessage unused;  // such an outcome is never refused
  ApplyOutcome(session, *outcome, unused);
  return true;
}

void Sessions::ApplyOutcome(Session* session, const TaskOutcome& reported, SessionMessage& message) {
  Lease* lease = CurrentLease(*session, reported.task, reported.token, message);
  if (lease == nullptr) return;
  const std::shared_ptr<TaskOutcome> callback = lease->exceptional ? find_callback_outcome_(*lease) : nullptr;
  if (callback != nullptr) {
    callback->run_duration = reported.run_duration;
    callback->enqueue = reported.enqueue;
  }
  const TaskOutcome& outcome = callback != nullptr ? *callback : reported;
  QueueState* queue = context_.state.FindQueue(lease->queue);
  QueueTimes& times = queue->times;
  stats::Tally& tally = context_.stats.Of(queue, lease->type);
  // A task may be given back before its handler began. A handler that gave it back has run for a time.
  if (!lease->started && (outcome.kind != OutcomeKind::kReleased || outcome.run_duration > 0)) {
    context_.state.StartEnding(lease, context_.now.wall - std::max<Span>(outcome.run_duration, 0));
    NoteWait(*lease, &times, &tally);
  } else if (outcome.run_duration > 0) {
    lease->start_time = context_.now.wall - outcome.run_duration;
  }
  if (outcome.run_duration > 0) {
    ++tally.run_buckets[times.run.Add(outcome.run_duration)];
    tally.run.Add(outcome.run_duration);
    observer_.TaskRan(*lease, outcome.run_duration);
  }
  if (outcome.cool != CoolScope::kNone) {
    const Span duration = outcome.delay ? *outcome.delay : CooldownByBackoff(context_, lifecycle_, *lease);
    observer_.HandlerCools(*lease, outcome.cool, context_.now.wall + duration, &message);
  }
  if (lease->stuck && std::binary_search(session->stuck_tasks.begin(), session->stuck_tasks.end(), lease->task)) {
    stuck_holds_.Begin(lease);
  }
  if (lease->metered) cost_ledger_.EndRun(*lease, outcome);
  switch (outcome.kind) {
    case OutcomeKind::kCompleted:
      if (lease->metered) observer_.CountOutcome(*lease, nullptr);
      if (outcome.enqueue != nullptr) {
        CompleteAndEnqueue(lease, *session, outcome, message);
        break;
      }
      lifecycle_.Complete(lease, session->worker_name, outcome.result, outcome.content_type);
      break;
    case OutcomeKind::kFailed: {
      breaker::RetryTerms terms = CountOutcome(*lease, &outcome.error);
      std::optional<Span> delay = outcome.delay;
      if (outcome.keep_backoff && delay) {
        terms.not_before = std::max(terms.not_before, context_.now.wall + *delay);
        delay.reset();
      }
      lifecycle_.Fail(lease, session->worker_name, outcome.error, delay, DeadReason::kNone, terms);
      break;
    }
    case OutcomeKind::kRejected:
      if (outcome.stop != flows::StopReason::kNone) return lifecycle_.Stop(lease, session->worker_name, outcome);
      lifecycle_.Fail(lease, session->worker_name, outcome.error, std::nullopt,
                      outcome.child_failed ? DeadReason::kChildFailed : DeadReason::kRejected);
      break;
    case OutcomeKind::kSnoozed:
      if (outcome.steps == nullptr) {
        lifecycle_.Snooze(lease, session->worker_name, outcome.delay.value_or(0));
      } else if (const absl::Status status = lifecycle_.Suspend(lease, session->worker_name, *outcome.steps);
                 !status.ok()) {
        const std::string problem(status.message());
        message.refusals.push_back({outcome.task, outcome.token, RefusalReason::kInvalid, problem});
        lifecycle_.Fail(lease, session->worker_name, {"invalid outcome", problem, ""}, std::nullopt);
      }
      break;
    case OutcomeKind::kReleased:
      if (outcome.interrupted.value_or(session->draining)) {
        lifecycle_.Interrupt(lease, session->worker_name, true);
      } else {
        lifecycle_.Release(lease, session->worker_name, true);
      }
      break;
    case OutcomeKind::kCancelled:
      if (lease->cancel_requested) {
        lifecycle_.FinishCancelled(lease, session->worker_name, true);
      } else {
        lifecycle_.Interrupt(lease, session->worker_name, true);  // nobody asked for it
      }
      break;
  }
}

void Sessions::PaceHandlers(const Lease& lease, const QueueState& target) {
  const Span pause = quota::DelayHandlers(context_, target);
  if (pause == 0) return;
  SessionMessage unaudited;  // the worker did not request this cooldown
  observer_.HandlerCools(lease, CoolScope::kType, context_.now.wall + pause, &unaudited);
}

void Sessions::CompleteAndEnqueue(Lease* lease, const Session& session, const TaskOutcome& reported,
                                  SessionMessage& message) {
  lifecycle_.LoadDetails(lease);
  TaskOutcome outcome = reported;
  outcome.enqueue = flows::InheritGroupAndTags(lease->identifiers, reported.enqueue);
  // Not whether they could only expire: that may come of a report that was long on its way, and the work is done.
  const absl::Status status = enqueuer_.AdmitFollowUps(*outcome.enqueue, outcome.task);
  if (status.ok()) {
    if (context_.quotas.any()) {
      for (const NewTask& task : *outcome.enqueue) PaceHandlers(*lease, *context_.state.FindQueue(task.queue));
    }
    const tenancy::ProducerChanges changes = complete_with_follow_ups_(lease, session.worker_name, outcome);
    message.changes.insert(message.changes.end(), changes.begin(), changes.end());
    return;
  }
  const std::string problem(status.message());
  message.refusals.push_back({outcome.task, outcome.token, RefusalReason::kInvalid, problem, /*permanent=*/true});
  // A retry would repeat the handler's work, only to be refused again.
  lifecycle_.Fail(lease, session.worker_name, {"enqueue refused", problem, ""}, std::nullopt, DeadReason::kRejected);
}

void Sessions::ApplyProgress(Session* session, const ProgressReport& report, SessionMessage& message) {
  Lease* lease = CurrentLease(*session, report.task, report.token, message);
  if (lease == nullptr) return;
  auto [found, first] = lifecycle_.progress().try_emplace(report.task);
  Progress& progress = found->second;
  if (first) {
    const bool resumed = lifecycle_.HasCheckpoint(*lease);
    progress.base_percent = resumed ? report.percent : 0;
    progress.base_time = resumed ? context_.now.wall : lease->start_time;
  }
  if (report.checkpoint) lifecycle_.SaveCheckpoint(lease, *report.checkpoint, report.follow_ups);
  progress.percent = report.percent;
  progress.text = report.text;
  progress.time = context_.now.wall;
  if (!watchers_.Watched(report.task)) return;
  TaskSnapshot snapshot;
  snapshot.task = report.task;
  snapshot.place = TaskSnapshot::Place::kRunning;
  snapshot.state = State::kRunning;
  snapshot.attempt = lease->attempt;
  snapshot.worker = session->worker_name;
  snapshot.start_time = lease->start_time;
  snapshot.cancel_requested = lease->cancel_requested;
  snapshot.progress_percent = progress.percent;
  snapshot.progress_text = progress.text;
  snapshot.progress_time = progress.time;
  snapshot.progress_remaining = progress.Remaining(context_.now.wall);
  watchers_.Notify(snapshot);
}

void Sessions::ApplyLog(Session* session, const LogReport& report, SessionMessage& message) {
  Lease* lease = CurrentLease(*session, report.task, report.token, message);
  if (lease == nullptr) return;
  lifecycle_.AddLog(lease, report);
}

void Sessions::Input(const SessionInput& input) {
  auto found = by_stream_.find(input.stream);
  if (found == by_stream_.end()) return;  // the stream was replaced or ended; it has been told
  Session* session = found->second;
  Renew(session);
  SessionMessage discarded;
  const bool answers = !input.starts.empty() || !input.outcomes.empty() || !input.progress_reports.empty() ||
                       !input.log_reports.empty() || input.frame_number != 0 || input.goodbye;
  SessionMessage& message = answers ? context_.MessageFor(session->stream) : discarded;
  session->reports_starts |= !input.starts.empty();
  for (const TaskStart& start : input.starts) {
    if (Lease* lease = CurrentLease(*session, start.task, start.token, message)) {
      // Workers wait for this acknowledgement before they run a last attempt.
      if (input.frame_number != 0) context_.Promise(*context_.state.FindQueue(lease->queue));
      if (!lease->started) StartNow(*session, lease);
    }
  }
  for (const ProgressReport& report : input.progress_reports) ApplyProgress(session, report, message);
  for (const LogReport& report : input.log_reports) ApplyLog(session, report, message);
  // Much has passed through the processor's cache since the leases were made. This lets their reads wait together.
  for (const TaskOutcome& outcome : input.outcomes) {
    if (const Lease* lease = context_.state.FindLease(outcome.task)) {
      __builtin_prefetch(lease);
      __builtin_prefetch(&lease->charged);
    }
  }
  if (context_.blocks.has_shelves()) {
    for (const TaskOutcome& outcome : input.outcomes) context_.state.ExpectBlock(BlockId(outcome.task.block()));
    for (const TaskOutcome& outcome : input.outcomes) context_.state.ExpectEnd(outcome.task);
  }
  if (input.stuck_changed || !session->stuck_known) SetStuckTasks(session, input.stuck_tasks);
  if (input.draining || input.goodbye) session->draining = true;
  for (const TaskOutcome& outcome : input.outcomes) ApplyOutcome(session, outcome, message);
  if (input.frame_number != 0) message.acknowledged_frame = input.frame_number;
  if (input.goodbye) {
    message.end = absl::OkStatus();
    End(session, true);
    return;
  }
  session->credit += input.credit;
  for (const TypeCredit& credit : input.type_credits) {
    auto limited = session->type_credits.find(std::string(credit.type));
    if (limited != session->type_credits.end()) limited->second += credit.credit;
  }
  const bool unpaused = session->send_account != nullptr && UpdateAccount(session->send_account, input);
  // Outcomes too: they free slots, and room below the limit of tasks a worker.
  if (input.credit > 0 || !input.type_credits.empty() || !input.outcomes.empty() || input.draining || unpaused) {
    session->hung_since = kNever;
    observer_.SessionChanged(session);
  }
}

bool Sessions::UpdateAccount(send_budget::Account* account, const SessionInput& input) {
  const bool working = !input.starts.empty() || !input.outcomes.empty();
  budget_.RaiseLevel(account, working ? send_budget::kWorking : send_budget::kAlive);
  return budget_.Release(account, input.released_bytes);
}

void Sessions::Release(const DeliveriesReleased& released) {
  send_budget::Account* account = budget_.Find(released.stream);
  if (account == nullptr) return;  // the session was rejected, or belonged to an earlier engine
  Session* session = Find(account->session);
  if (released.closed) {
    budget_.Close(account);
  } else if (!budget_.Release(account, released.bytes)) {
    return;
  }
  if (session != nullptr) observer_.SessionChanged(session);
}

void Sessions::LeaveStream(Session* session) {
  by_stream_.erase(session->stream);
  lifecycle_.dead_hooks().RemoveWorker(*session);
  if (session->send_account != nullptr) budget_.Leave(std::exchange(session->send_account, nullptr));
}

void Sessions::SetStuckTasks(Session* session, std::vector<TaskId> tasks) {
  std::sort(tasks.begin(), tasks.end());
  // An entry that was listed before may belong to an earlier attempt.
  std::vector<TaskId> added;
  std::set_difference(tasks.begin(), tasks.end(), session->stuck_tasks.begin(), session->stuck_tasks.end(),
                      std::back_inserter(added));
  for (const TaskId task : added) {
    // The task may have gone to another worker since.
    Lease* lease = context_.state.FindLease(task);
    if (lease != nullptr && lease->session == session->number) lease->stuck = true;
  }
  // The body of a timed-out step can return while its attempt continues.
  for (const TaskId task : session->stuck_tasks) {
    Lease* lease = context_.state.FindLease(task);
    if (lease == nullptr || lease->session != session->number) continue;
    if (!std::binary_search(tasks.begin(), tasks.end(), task)) lease->stuck = false;
  }
  stuck_holds_.KeepOnly(session->number, tasks);
  session->stuck_tasks = std::move(tasks);
  session->stuck_known = true;
}

void Sessions::TakeBack(Session* session, Lease* lease) {
  if (!ApplyCallbackOutcome(session, *lease)) lifecycle_.Interrupt(lease, session->worker_name, false);
}

void Sessions::TellLeaseLost(const Session& session, const Lease& lease) {
  context_.MessageFor(session.stream).refusals.push_back({lease.task, lease.token, RefusalReason::kStaleLease});
  context_.effects.needs_sync = true;
}

void Sessions::TimeOut(Session* session, Lease* lease, Time start) {
  TellLeaseLost(*session, *lease);
  session->hung_since = std::min(session->hung_since, context_.now.wall);
  if (!ApplyCallbackOutcome(session, *lease)) {
    if (!lease->started) Start(lease, start);
    observer_.TaskRan(*lease, context_.now.wall - start);
    const ErrorText error{"timeout", "the attempt exceeded its run timeout, and its worker reported no outcome", ""};
    lifecycle_.TimeOut(lease, session->worker_name, error, CountOutcome(*lease, &error));
  }
  observer_.SessionChanged(session);
}

void Sessions::Recall(Session* session, Lease* lease) {
  TellLeaseLost(*session, *lease);
  TakeBack(session, lease);
  observer_.SessionChanged(session);
}

void Sessions::Broken(const SessionBroken& broken) {
  auto found = by_stream_.find(broken.stream);
  if (found == by_stream_.end()) return;
  Session* session = found->second;
  Span grace = context_.options.session_grace;
  if (broken.stalled) {
    grace = std::max(grace, session->deadline - context_.now.begin());
    // A connection that is only slow must get its task eventually.
    session->stall_timeout = std::min(2 * session->stall_timeout, 16 * send_budget::kFirstStallTimeout);
  }
  LeaveStream(session);
  session->stream = Ticket();
  session->credit = 0;
  context_.Fact(
      LogFact::Kind::kSessionBroken,
      FormatLogMessage("worker={} session=w{} running={} grace={}", session->worker_name, session->number.value(),
                       context_.state.LeasesOf(session->number).count, absl::FormatDuration(ToDuration(grace))));
  SetDeadline(session, context_.now.begin() + grace);
  observer_.SessionChanged(session);
}

void Sessions::End(Session* session, bool goodbye) {
  SetStuckTasks(session, {});
  uint32_t returned = 0;
  while (true) {
    const uint32_t index = context_.state.LeasesOf(session->number).first;
    if (index == kNoLease) break;
    Lease* lease = &context_.state.LeaseAt(index);
    if (goodbye) {
      TakeBack(session, lease);
    } else if (!ApplyCallbackOutcome(session, *lease)) {
      if (!lease->started && lease->exceptional) {
        const Span delivered = context_.now.elapsed - (context_.now.wall - lease->start_time);
        unanswered_redelivery_ = std::max(unanswered_redelivery_, delivered);
      }
      lifecycle_.Lose(lease, session->worker_name, /*suspicious=*/!session->awaited);
    }
    ++returned;
  }
  context_.Fact(LogFact::Kind::kSessionEnded,
                FormatLogMessage("worker={} session=w{} reason={} returned={}", session->worker_name,
                                 session->number.value(), goodbye ? "goodbye" : "lost", returned));
  observer_.SessionEnds(session);
  context_.state.ForgetSession(session->number);
  context_.commit.Delete(Family::kMeta, context_.keys.Session(session->number));
  if (session->connected()) LeaveStream(session);
  by_id_.erase(session->id);
  ForgetDeadline(*session);
  sessions_.erase(session->number);
}

bool Sessions::Tick() {
  budget_.CheckStalls(context_.now.elapsed, [this](const send_budget::Account& account) {
    context_.MessageFor(account.stream).stall_timeout = account.stall_timeout;
  });
  stuck_holds_.Flush([this](SessionNumber number) {
    if (const Session* session = Find(number)) Record(*session);
  });
  for (int budget = 16; !deadlines_.empty() && deadlines_.begin()->first <= context_.now.elapsed; --budget) {
    if (budget == 0) return false;
    const SessionNumber number = deadlines_.begin()->second;
    deadlines_.erase(deadlines_.begin());
    Session* session = Find(number);
    if (session->deadline > context_.now.elapsed) {
      session->noted_deadline = session->deadline;
      deadlines_.insert({session->deadline, number});
      continue;
    }
    if (session->connected()) {
      context_.MessageFor(session->stream).end = absl::AbortedError(
          fmt::format("this worker sent no heartbeat within its lease of {}; its tasks were reassigned",
                      penstock::FormatDuration(ToDuration(session->lease))));
    }
    End(session, false);
  }
  return true;
}

void Sessions::Drain(const DrainWorkerCommand& command) {
  Session* chosen = nullptr;
  int matches = 0;
  for (const auto& [number, session] : sessions_) {
    if (command.worker == fmt::format("w{}", number.value())) {
      chosen = session.get();
      matches = 1;
      break;
    }
    if (session->worker_name == command.worker) {
      chosen = session.get();
      ++matches;
    }
  }
  if (matches != 1) {
    context_.ReplyTo(command.ticket,
                     matches == 0 ? absl::NotFoundError(fmt::format("worker {} not found", command.worker))
                                  : absl::FailedPreconditionError(fmt::format(
                                        "{} workers are named {}; specify the worker id", matches, command.worker)));
    return;
  }
  if (chosen->pull) {
    return context_.ReplyTo(
        command.ticket,
        absl::FailedPreconditionError(fmt::format(
            "worker {} polls for tasks and cannot be drained; stop it, or pause its queues", command.worker)));
  }
  chosen->draining = true;
  if (chosen->connected()) context_.MessageFor(chosen->stream).drain = true;
  observer_.SessionChanged(chosen);
  context_.ReplyTo(command.ticket, absl::OkStatus());
}

void Sessions::SendCancel(const Lease& lease) {
  const Session* session = Find(lease.session);
  if (session != nullptr && !session->stream.empty()) {
    context_.MessageFor(session->stream).cancelled_tasks.push_back(lease.task);
  }
}

}  // namespace penstock::broker
