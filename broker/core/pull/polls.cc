#include "broker/core/pull/polls.h"

#include <algorithm>
#include <string>
#include <vector>

#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::pull {
namespace {

constexpr Span kPollerIdleTimeout = kMinute;
constexpr int kIdleChecksPerStep = 64;

Span RoundUp(Span time, Span unit) { return (time + unit - 1) / unit * unit; }

// Long waits end together, so that thousands of idle polls wake the engine only a few times per second.
Span WaitDeadline(Span now, Span wait) {
  if (wait == 0) return 0;
  return wait < 5 * kSecond ? now + wait : RoundUp(now + wait, 200 * kMilli);
}

}  // namespace

void Polls::Restore() {
  for (const auto& [number, session] : sessions_.all()) {
    if (!session->pull) continue;
    std::vector<std::string> types;
    for (const HandledType& type : session->types) types.push_back(type.type);
    const PollerIdentity identity{session->worker_name, session->queues,        std::move(types),
                                  session->labels,      session->durable_steps, session->sqs};
    Register(identity, session.get())->stored = true;
  }
}

Polls::Poller* Polls::Register(const PollerIdentity& identity, Session* session) {
  const auto added = pollers_.try_emplace(identity).first;
  added->second.session = session;
  by_number_[session->number] = added;
  ScheduleIdleCheck(*session, context_.now.begin());
  dispatcher_.SessionConnected(session);
  Publish(added->second);
  return &added->second;
}

absl::StatusOr<Polls::Poller*> Polls::PollerFor(const PollerIdentity& identity) {
  if (const auto found = pollers_.find(identity); found != pollers_.end()) return &found->second;
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [other, poller] : pollers_) count(tenancy::FirstQueue(other.queues), 1);
  };
  if (!poller_limit_.Admits(tenancy::FirstQueue(identity.queues), pollers_.size(), 1, usage)) {
    return LimitReached(
        "limits.polls",
        fmt::format("{} different workers are already polling; reuse worker names, or retry later", pollers_.size()),
        absl::Seconds(5));
  }
  Session* session = sessions_.AddPoller();
  session->worker_name = identity.worker_name;
  session->queues = identity.queues;
  for (const std::string& type : identity.types) session->types.push_back({type});
  session->labels = identity.labels;
  session->durable_steps = identity.durable_steps;
  session->sqs = identity.sqs;
  return Register(identity, session);
}

void Polls::Apply(PollCommand& command) {
  if (absl::Status status = Add(command); !status.ok()) context_.ReplyTo(command.ticket, std::move(status));
}

absl::Status Polls::Add(PollCommand& command) {
  const std::string_view first_queue = tenancy::FirstQueue(command.poller.queues);
  if (command.poller.sqs) {
    const QueueState* queue = context_.state.FindQueue(first_queue);
    if (queue == nullptr) return absl::NotFoundError(fmt::format("queue {} not found", first_queue));
    if (command.apply_defaults) command.apply_defaults(*queue->metadata, &command);
  }
  ASSIGN_OR_RETURN(Poller* const poller, PollerFor(command.poller));
  Session* session = poller->session;
  session->last_heard = context_.now.begin();
  session->declared_concurrency = command.concurrency;
  const PollRequest poll{.ticket = command.ticket,
                         .max_tasks = command.max_tasks,
                         .max_bytes = command.max_bytes,
                         .duration = command.duration,
                         .request = command.request,
                         .free_slots = command.max_tasks - command.prefetch,
                         .queue_order = std::move(command.queue_order)};
  if (poll.request != 0) {
    // The caller has given up on the first call, even if its connection still looks open.
    if (const auto first = poller->requests.find(poll.request); first != poller->requests.end()) {
      Answer(first->second, PollReply());
    }
    ASSIGN_OR_RETURN(PollReply replayed, leases_.Replay(*session, poll));
    if (!replayed.tasks.empty()) {
      context_.ReplyTo(poll.ticket, std::move(replayed));
      return absl::OkStatus();
    }
  }
  const auto usage = [this](tenancy::SharedLimit::Count count) {
    for (const auto& [identity, other] : pollers_) {
      count(tenancy::FirstQueue(identity.queues), other.session->waiting_polls);
    }
  };
  if (command.wait > 0 && !poll_limit_.Admits(first_queue, waiting_.size(), 1, usage)) {
    return LimitReached("limits.polls", fmt::format("{} polls are already waiting; retry later", waiting_.size()),
                        absl::Seconds(1));
  }
  const Span deadline = WaitDeadline(context_.now.begin(), command.wait);
  const Waiting& waiting = waiting_[poll.ticket] = {poll, poller, deadline};
  deadlines_.insert({deadline, poll.ticket});
  if (poll.request != 0) poller->requests[poll.request] = poll.ticket;
  poller->line.insert(waiting.place());
  ++session->waiting_polls;
  session->credit += poll.max_tasks;
  Publish(*poller);
  return absl::OkStatus();
}

void Polls::Publish(const Poller& poller) {
  Session* session = poller.session;
  session->only_prefetches = !poller.line.empty() && poller.line.begin()->only_prefetches;
  uint64_t slots = session->declared_concurrency;
  if (slots == 0) slots = context_.state.LeasesOf(session->number).count + session->credit;
  session->concurrency = static_cast<uint32_t>(std::clamp<uint64_t>(slots, 1, INT32_MAX));
  dispatcher_.SessionChanged(session);
}

void Polls::LeaveLine(const Waiting& waiting) {
  if (waiting.poller->line.erase(waiting.place()) == 0) return;
  waiting.poller->session->credit -= waiting.poll.max_tasks;
  Publish(*waiting.poller);
}

void Polls::Answer(Ticket ticket, absl::StatusOr<PollReply> reply) {
  if (const auto node = waiting_.extract(ticket)) {
    const Waiting& waiting = node.mapped();
    deadlines_.erase({waiting.deadline, ticket});
    waiting.poller->requests.erase(waiting.poll.request);
    --waiting.poller->session->waiting_polls;
    waiting.poller->session->last_heard = context_.now.begin();
    LeaveLine(waiting);
  }
  if (!reply.ok()) return context_.ReplyTo(ticket, reply.status());
  context_.ReplyTo(ticket, *std::move(reply));
}

void Polls::Withdraw(Ticket ticket) { Answer(ticket, PollReply()); }

void Polls::NoteFreedSlots(const ReportCommand& report) {
  if (report.input == nullptr || !dispatcher_.meters().any()) return;
  for (const TaskOutcome& outcome : report.input->outcomes) {
    const Lease* lease = context_.state.FindLease(outcome.task);
    if (lease == nullptr || lease->token != outcome.token) continue;
    const auto found = by_number_.find(lease->session);
    if (found == by_number_.end()) continue;
    const absl::btree_set<Place>& line = found->second->second.line;
    while (!line.empty() && line.rbegin()->only_prefetches) Withdraw(line.rbegin()->ticket);
  }
}

bool Polls::Serve(Session* session) {
  Poller& poller = by_number_.at(session->number)->second;
  const Waiting& waiting = waiting_.at(poller.line.begin()->ticket);
  const absl::StatusOr<uint32_t> room = leases_.Room(*session, waiting.poll.max_tasks);
  if (!room.ok()) {
    // SQS reports the limit only to short polls. A long poll waits to its end and returns nothing.
    session->sqs&& waiting.deadline != 0 ? LeaveLine(waiting) : Answer(waiting.poll.ticket, room.status());
    return true;
  }
  SessionMessage message;
  const bool progress = dispatcher_.FillPoll(
      session, {*room, waiting.poll.free_slots, waiting.poll.max_bytes, waiting.poll.queue_order}, message);
  if (message.deliveries.empty()) return progress;
  if (!std::exchange(poller.stored, true)) sessions_.Record(*session);
  Answer(waiting.poll.ticket, leases_.Begin(*session, waiting.poll, std::move(message.deliveries)));
  return true;
}

void Polls::Tick(bool dispatch_done) {
  const Span now = context_.now.elapsed;
  std::vector<Ticket> over;
  for (const auto& [deadline, ticket] : deadlines_) {
    if (deadline > now) break;
    // If the batch was full before the poll's turn, the next batch serves it.
    const Waiting& waiting = waiting_.at(ticket);
    const Poller& poller = *waiting.poller;
    if (dispatch_done || !poller.line.contains(waiting.place()) || !dispatcher_.HasReady(*poller.session)) {
      over.push_back(ticket);
    }
  }
  for (Ticket ticket : over) Answer(ticket, PollReply());
  for (int i = 0; i < kIdleChecksPerStep && !idle_checks_.empty() && idle_checks_.begin()->first <= now; ++i) {
    RemoveIfIdle(idle_checks_.extract(idle_checks_.begin()).value().second);
  }
}

void Polls::ScheduleIdleCheck(const Session& session, Span active) {
  idle_checks_.insert({RoundUp(active + kPollerIdleTimeout, kSecond), session.number});
}

void Polls::RemoveIfIdle(SessionNumber number) {
  const Pollers::iterator entry = by_number_.at(number);
  Session* session = entry->second.session;
  const bool busy = session->waiting_polls > 0 || context_.state.LeasesOf(number).count > 0;
  const Span active = busy ? context_.now.begin() : session->last_heard;
  if (active + kPollerIdleTimeout > context_.now.elapsed) return ScheduleIdleCheck(*session, active);
  if (entry->second.stored) context_.commit.Delete(Family::kMeta, context_.keys.Session(number));
  sessions_.RemovePoller(session);
  pollers_.erase(entry);
  by_number_.erase(number);
}

Span Polls::next_deadline() const {
  return std::min(deadlines_.empty() ? kNever : deadlines_.begin()->first,
                  idle_checks_.empty() ? kNever : idle_checks_.begin()->first);
}

}  // namespace penstock::broker::pull
