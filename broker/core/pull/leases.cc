#include "broker/core/pull/leases.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/core/dead_letter/relocate.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/state/id_salts.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::pull {
namespace {

constexpr Span kReplayWindow = 5 * kMinute;
constexpr int kExpiriesPerStep = 1'024;
constexpr Span kRestartGrace = 30 * kSecond;
// Losing this much time means that the broker was frozen, which counts as a restart.
constexpr Span kStall = 2 * kSecond;

Time FirstReceiveTime(const Lease& lease, const records::TaskRecord* record) {
  return record != nullptr && record->first_receive_time() != 0 ? record->first_receive_time() : lease.start_time;
}

bool HasTrustedSender(Lifecycle& lifecycle, const Session& poller, const Delivery& delivery) {
  if (!poller.sqs || delivery.spec.find(kSenderHeader) == std::string_view::npos) return false;
  const auto stored = lifecycle.Load(delivery.task);
  return stored.ok() && stored->block != nullptr && dead_letter::HasTrustedSender(*stored);
}

std::string_view WorkerNameOf(const Session* poller) {
  return poller != nullptr ? std::string_view(poller->worker_name) : "";
}

absl::Status TooManyLeases(std::string_view owner, uint64_t count) {
  return LimitReached("limits.pull_leases",
                      fmt::format("{} already has {} leased tasks; finish some of them first", owner, count),
                      absl::Seconds(1));
}

}  // namespace

absl::StatusOr<uint32_t> Leases::Room(const Session& poller, uint32_t wanted) {
  const uint64_t limit = context_.options.max_pull_leases;
  if (table().size() + wanted <= limit) return wanted;
  for (const std::string& name : poller.queues) {
    const QueueState* queue = context_.state.FindQueue(name);
    const uint64_t count = queue == nullptr ? 0 : table().CountOf(queue->id);
    if (count >= limit) return TooManyLeases("queue " + name, count);
    wanted = static_cast<uint32_t>(std::min<uint64_t>(wanted, limit - count));
  }
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [queue, leases] : table().counts()) count(context_.state.FindQueue(queue)->name, leases);
  };
  if (total_limit_.Admits(tenancy::FirstQueue(poller.queues), table().size(), wanted, usage)) return wanted;
  return TooManyLeases("the broker", table().size());
}

Time Leases::Renew(Lease* lease, LeaseTerms terms, Span duration) {
  terms.deadline = std::min(context_.now.wall + duration, terms.limit);
  context_.state.SetPullTerms(lease, terms);
  context_.Promise(*context_.state.FindQueue(lease->queue));
  return terms.deadline;
}

PollReply Leases::Begin(const Session& poller, const PollRequest& poll, std::vector<Delivery> deliveries) {
  PollReply reply;
  reply.tasks.reserve(deliveries.size());
  for (Delivery& delivery : deliveries) {
    Lease* lease = context_.state.FindLease(delivery.task);
    sessions_.StartNow(poller, lease);
    const Time limit = context_.now.wall + (poller.sqs ? kMaxVisibility : delivery.run_timeout);
    const Time deadline = Renew(lease, {.limit = limit, .request = poll.request, .poll = poll.ticket}, poll.duration);
    reply.tasks.push_back({std::move(delivery), deadline,
                           FirstReceiveTime(*lease, context_.state.FindRecord(lease->task)),
                           IdSaltOf(context_, lease->task)});
    reply.tasks.back().trusted_sender = HasTrustedSender(lifecycle_, poller, reply.tasks.back().delivery);
  }
  return reply;
}

absl::StatusOr<PollReply> Leases::Replay(const Session& poller, const PollRequest& poll) {
  const Time now = context_.now.wall;
  PollReply reply;
  for (TaskId task : table().OfRequest(poller.number, poll.request)) {
    if (reply.tasks.size() == poll.max_tasks) break;
    Lease* lease = context_.state.FindLease(task);
    LeaseTerms terms = *table().Find(task);
    if (std::min(terms.deadline, terms.limit) <= now || now - lease->start_time > kReplayWindow) continue;
    ASSIGN_OR_RETURN(Lifecycle::StoredTask loaded, lifecycle_.Load(task));
    if (loaded.block == nullptr) {
      return absl::DataLossError(fmt::format("task {}: its block is missing", task.ToString()));
    }
    const auto stored = std::make_shared<const Lifecycle::StoredTask>(std::move(loaded));
    const RetryPolicy& policy = context_.state.FindQueue(lease->queue)->settings.retry_policy;
    const records::TaskRecord& record = stored->record ? *stored->record : records::TaskRecord::default_instance();
    Delivery delivery{.task = task,
                      .token = lease->token,
                      .attempt = lease->attempt,
                      .max_attempts = stored->extras().retry.On(policy).max_attempts + record.attempt_base(),
                      .create_time = lease->create_time,
                      .run_timeout = terms.limit - now,
                      .spec = stored->spec(),
                      .keepalive = stored,
                      .checkpoint = lifecycle_.LoadCheckpoint(task, record)};
    delivery.has_steps = record.has_steps();
    if (delivery.has_steps) delivery.first_step = lifecycle_.FirstStep(*lease);
    terms.poll = poll.ticket;
    reply.tasks.push_back({std::move(delivery), Renew(lease, terms, poll.duration), FirstReceiveTime(*lease, &record),
                           IdSaltOf(context_, task)});
    reply.tasks.back().trusted_sender = dead_letter::HasTrustedSender(*stored);
  }
  return reply;
}

Session* Leases::Touch(const Lease& lease) {
  Session* poller = lease.pulled ? sessions_.Find(lease.session) : nullptr;
  if (poller != nullptr) poller->last_heard = context_.now.begin();
  return poller;
}

Session* Leases::HolderOf(const QueueState* queue, TaskId task, FencingToken token, SessionMessage* message) {
  const Lease* lease = context_.state.FindLease(task);
  if (lease != nullptr && queue != nullptr && lease->queue == queue->id && lease->token == token) {
    if (Session* poller = Touch(*lease)) return poller;
  }
  const bool finished =
      !token.empty() && task.partition() == context_.state.partition() && lifecycle_.FinishedUnder(task) == token;
  message->refusals.push_back({task, token, finished ? RefusalReason::kAlreadyFinished : RefusalReason::kStaleLease});
  context_.effects.needs_sync = true;  // what ended the lease may not be on disk yet
  return nullptr;
}

void Leases::Finish(Session* poller, TaskOutcome outcome, SessionMessage* message) {
  if (outcome.run_duration == 0 && outcome.kind != OutcomeKind::kReleased) {
    outcome.run_duration = context_.now.wall - context_.state.FindLease(outcome.task)->start_time;
  }
  const bool prefetched = outcome.kind == OutcomeKind::kReleased && outcome.run_duration == 0 &&
                          poller->declared_concurrency > 0 && !outcome.interrupted.value_or(false);
  if (prefetched) context_.state.UndoStart(context_.state.FindLease(outcome.task));
  sessions_.ApplyOutcome(poller, outcome, *message);
}

void Leases::Apply(const ReportCommand& command) {
  const QueueState* queue = context_.state.FindQueue(command.queue);
  ReportReply reply;
  SessionMessage message;
  for (const Extension& extension : command.extensions) {
    Session* poller = HolderOf(queue, extension.task, extension.token, &message);
    if (poller == nullptr) continue;
    Lease* lease = context_.state.FindLease(extension.task);
    const Time deadline = Renew(lease, *table().Find(lease->task), extension.duration);
    reply.extended.push_back({lease->task, deadline, lease->cancel_requested});
    if (const auto& progress = extension.progress) {
      sessions_.ApplyProgress(
          poller,
          {lease->task, lease->token, progress->percent, progress->text, progress->checkpoint, progress->follow_ups},
          message);
    }
  }
  if (command.input != nullptr) {
    for (const LogReport& log : command.input->log_reports) {
      if (Session* poller = HolderOf(queue, log.task, log.token, &message)) sessions_.ApplyLog(poller, log, message);
    }
    for (const TaskOutcome& outcome : command.input->outcomes) {
      if (Session* poller = HolderOf(queue, outcome.task, outcome.token, &message)) Finish(poller, outcome, &message);
    }
  }
  reply.refusals = std::move(message.refusals);
  reply.cooldowns = std::move(message.cooldowns);
  reply.changes = std::move(message.changes);
  context_.ReplyTo(command.ticket, std::move(reply));
}

void Leases::Apply(const ReceiptsCommand& command) {
  const QueueState* queue = context_.state.FindQueue(command.queue);
  if (queue == nullptr) {
    return context_.ReplyTo(command.ticket, absl::NotFoundError(fmt::format("queue {} not found", command.queue)));
  }
  context_.Promise(*queue);
  ReceiptsReply reply;
  for (const ReceiptsCommand::Entry& entry : command.entries) {
    const auto result = ApplyReceipt(queue->id, command.fenced, entry);
    if (!result.ok()) return context_.ReplyTo(command.ticket, result.status());
    reply.results.push_back(*result);
  }
  context_.ReplyTo(command.ticket, std::move(reply));
}

absl::StatusOr<ReceiptResult> Leases::ApplyReceipt(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry) {
  if (entry.task.partition() != context_.state.partition()) return ReceiptResult::kGone;
  if (entry.id_salt != IdSaltOf(context_, entry.task)) return ReceiptResult::kForeign;
  Lease* lease = context_.state.FindLease(entry.task);
  if (lease == nullptr) return ApplyToWaiting(queue, fenced, entry);
  if (lease->queue != queue) return fenced ? ReceiptResult::kStale : ReceiptResult::kGone;
  if (fenced ? entry.token != lease->token : entry.token > lease->token) return ReceiptResult::kStale;
  Session* poller = Touch(*lease);
  if (poller == nullptr || !poller->sqs) return ReceiptResult::kStale;
  if (!entry.visibility) {
    lifecycle_.LoadDetails(lease);
    if (lease->cached) result_cache::Entries(context_, lifecycle_).Abandon(*lease);  // an SQS consumer has no result
    TaskOutcome completed;
    completed.task = lease->task;
    completed.token = lease->token;
    SessionMessage unused;  // a plain completion is never refused
    Finish(poller, std::move(completed), &unused);
  } else if (*entry.visibility == 0) {
    Expire(lease);
  } else {
    const LeaseTerms terms = *table().Find(entry.task);
    if (context_.now.wall + *entry.visibility > terms.limit) return ReceiptResult::kTooLong;
    Renew(lease, terms, *entry.visibility);
  }
  return ReceiptResult::kApplied;
}

absl::StatusOr<ReceiptResult> Leases::ApplyToWaiting(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry) {
  const auto stored = lifecycle_.Load(entry.task);
  if (absl::IsNotFound(stored.status())) return ReceiptResult::kGone;
  RETURN_IF_ERROR(stored.status());
  if (stored->lane.queue != queue || !lifecycle_.Unfinished(entry.task)) {
    return ApplyToExhausted(queue, fenced, entry, *stored);
  }
  const records::TaskRecord* record = stored->record.get();
  // A durable handler that has stored a step owns the task between its runs, too.
  if (fenced || record == nullptr || record->first_receive_time() == 0 || record->has_steps() || stored->blocked()) {
    return ReceiptResult::kStale;
  }
  RETURN_IF_ERROR(entry.visibility ? lifecycle_.Hide(*stored, *entry.visibility) : lifecycle_.CompleteWaiting(*stored));
  return ReceiptResult::kApplied;
}

absl::StatusOr<ReceiptResult> Leases::ApplyToExhausted(QueueId queue, bool fenced, const ReceiptsCommand::Entry& entry,
                                                       const Lifecycle::StoredTask& task) {
  if (task.record == nullptr || task.record->last_receipt_queue_id() != queue.value()) return ReceiptResult::kGone;
  const bool dead = static_cast<State>(task.record->state()) == State::kDead;
  if (!dead && !lifecycle_.Unfinished(task.id)) return ReceiptResult::kGone;
  if (fenced) return ReceiptResult::kStale;
  const bool latest = !entry.token.empty() && entry.token.value() == task.record->last_receipt_token();
  if (!latest || entry.visibility || !dead_letter::CanRelocate(task)) return ReceiptResult::kGone;
  if (dead && !lifecycle_.MayRedrive(task.id)) return ReceiptResult::kGone;
  if (dead) RETURN_IF_ERROR(lifecycle_.RunNow(task.id));
  // Its consumer has succeeded after all. That undoes the failure in its own queue, but not one in an earlier queue.
  const bool failed_earlier = task.record->has_dead_letter() && task.record->dead_letter().queue_id() != queue.value();
  if (task.lane.queue != queue && !failed_earlier) RETURN_IF_ERROR(lifecycle_.RestoreDeadLetter(task.id));
  if (task.lane.fifo && task.lane.queue != queue) lifecycle_.ReleaseKey(LaneKey::Fifo(queue, task.lane.name), task.id);
  ASSIGN_OR_RETURN(const Lifecycle::StoredTask waiting, lifecycle_.Load(task.id));
  RETURN_IF_ERROR(lifecycle_.CompleteWaiting(waiting));
  return ReceiptResult::kApplied;
}

bool Leases::EnforceCancellation(TaskId task) {
  Lease* lease = context_.state.FindLease(task);
  if (lease == nullptr || !lease->pulled || !lease->cancel_requested) return false;
  const Session* poller = sessions_.Find(lease->session);
  lifecycle_.FinishCancelled(lease, WorkerNameOf(poller), /*reported=*/false);
  context_.effects.needs_sync = true;
  return true;
}

absl::Status Leases::Revoke(Lease* lease, bool force) {
  if (!lease->pulled) {
    return absl::FailedPreconditionError(
        force ? "the task is running on a streaming worker; stop that worker to end its lease" : "the task is running");
  }
  if (lease->cancel_requested) {
    return absl::FailedPreconditionError(
        "the task is running, and its cancellation was requested; cancel it again to end its lease");
  }
  if (!force) {
    return absl::FailedPreconditionError(
        "the task is running; if its consumer has crashed, end the lease with penstock task retry --force");
  }
  const Session* poller = sessions_.Find(lease->session);
  lifecycle_.RevokeLease(lease, WorkerNameOf(poller), poller != nullptr && poller->sqs);
  return absl::OkStatus();
}

void Leases::Expire(Lease* lease) {
  Session* poller = sessions_.Find(lease->session);
  if (poller != nullptr && sessions_.ApplyCallbackOutcome(poller, *lease)) return;
  const LeaseTerms& terms = *table().Find(lease->task);
  const bool sqs = poller != nullptr && poller->sqs;
  ErrorText error{"lease expired", "the worker neither finished the task nor extended its lease in time", ""};
  if (sqs) {
    error = {"visibility timeout", "the message was not deleted before its visibility timeout ended", ""};
  } else if (terms.deadline >= terms.limit) {
    error = {"timeout", "the task exceeded its run timeout", ""};
  }
  lifecycle_.ExpireLease(lease, WorkerNameOf(poller), error, sqs, sessions_.CountOutcome(*lease, &error));
}

bool Leases::GrantRestartGrace(Lease* lease) {
  const Time grace_end = grace_start_ + kRestartGrace;
  if (grace_end <= context_.now.wall || lease->start_time >= grace_start_) return false;
  const Session* poller = sessions_.Find(lease->session);
  if (poller == nullptr || poller->sqs) return false;
  // Also beyond the run timeout, because the worker may have finished in time.
  LeaseTerms terms = *table().Find(lease->task);
  terms.deadline = grace_end;
  context_.state.SetPullTerms(lease, terms);
  return true;
}

bool Leases::Tick() {
  // Elapsed time excludes the time that the broker has lost.
  const Span lead = context_.now.wall - context_.now.begin();
  const bool stalled = lead - std::exchange(wall_lead_, lead) > kStall && !context_.now.follows_skip;
  if (grace_start_ == 0 || stalled) grace_start_ = context_.now.wall;
  for (int i = 0; i < kExpiriesPerStep && next_deadline() <= context_.now.wall; ++i) {
    Lease* lease = context_.state.FindLease(table().next_to_expire());
    if (!GrantRestartGrace(lease)) Expire(lease);
  }
  return next_deadline() > context_.now.wall;
}

void Leases::Recall(TaskId task) { lifecycle_.Recall(context_.state.FindLease(task)); }

void Leases::Apply(const AbandonCommand& command) {
  for (TaskId task : command.tasks) {
    const LeaseTerms* terms = table().Find(task);
    if (terms != nullptr && terms->poll == command.poll) Recall(task);
  }
}

void Leases::Prepare(const QueueCommand& command) {
  if (!command.end_pull_leases) return;
  const bool deletes = command.verb == QueueVerb::kDelete && command.force;
  if (!deletes && command.verb != QueueVerb::kPurge) return;
  const QueueState* queue = context_.state.FindQueue(command.queue);
  // The deletion fails if a streaming worker runs a task, and must then change nothing.
  if (queue == nullptr || (deletes && queue->counters.running > table().CountOf(queue->id))) return;
  context_.Promise(*queue);
  while (table().CountOf(queue->id) > 0) {
    const TaskId task = table().by_position().lower_bound({queue->id, SessionNumber(), FencingToken()})->second;
    lifecycle_.RecallForPurge(context_.state.FindLease(task));
  }
}

}  // namespace penstock::broker::pull
