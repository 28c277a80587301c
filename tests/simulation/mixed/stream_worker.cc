#include "tests/simulation/mixed/stream_worker.h"

#include <memory>
#include <vector>

#include "tests/simulation/mixed/handler.h"
#include "tests/simulation/mixed/release_checks.h"

namespace penstock::broker::mixed {
namespace {

// What counts against the send budget.
std::vector<Delivery> PayloadsOf(const SessionMessage& message) {
  std::vector<Delivery> payloads = message.deliveries;
  for (const DeadTask& dead : message.dead_tasks) payloads.push_back(dead.task);
  return payloads;
}

}  // namespace

void StreamWorker::Tick() {
  context_.After(context_.world.quiet() ? 2 * kSecond : kSecond / 2, [this] { Tick(); });
  if (stream_.empty()) return Connect();
  if (context_.Misbehaves(40)) return Crash();
  if (context_.Misbehaves(40)) return Disconnect();
  if (context_.world.config().core.send_budget_bytes != 0) {
    outbox_.stalled = !context_.world.quiet() && outbox_.stalled != context_.random.OneIn(outbox_.stalled ? 4 : 12);
    Flush();
    if (stream_.empty()) return;
  }
  SessionInput heartbeat;
  heartbeat.goodbye = process_->draining ? running_.empty() || context_.random.OneIn(3) : context_.Misbehaves(80);
  const bool outdated = process_->release != context_.release && !process_->retiring;
  if (outdated ? context_.random.OneIn(2) : context_.Misbehaves(80)) process_->draining = true;
  Send(std::move(heartbeat));
}

void StreamWorker::Connect() {
  OpenSessionCommand open;
  open.stream = stream_ = context_.world.OpenStream(this);
  open.resume = !session_.empty();
  open.session_id = open.resume ? session_ : std::to_string(stream_.value());
  open.worker_name = name_;
  open.queues = {kOrders, kInbox, kFailed, kScratch, kEvents};
  for (const char* type : {"plain", "durable", "callback", "poison", "penstock.task.completed",
                           "penstock.task.cancelled", "penstock.task.dead"}) {
    open.types.push_back({type, 0, /*dead_hook=*/true});
  }
  open.concurrency = 3;
  open.lease = lease();
  open.durable_steps = true;
  open.release = process_->release;
  open.retiring = process_->retiring;
  for (const auto& [token, task] : running_) open.held_tasks.push_back({task, token, true});
  SessionInput credit;
  credit.credit = open.concurrency - running_.size();
  context_.world.Send(stream_, std::move(open));
  Send(std::move(credit));
}

void StreamWorker::OnCut(Ticket stream) {
  if (stream != stream_) return;
  stream_ = Ticket();
  unacknowledged_.clear();
  outbox_ = {};
  if (context_.world.config().core.send_budget_bytes != 0) PostToCore(DeliveriesReleased{stream, 0, /*closed=*/true});
}

void StreamWorker::PostToCore(const Command& command) {
  SimBroker& broker = context_.world.broker();
  if (broker.up() && absl::IsResourceExhausted(broker.Post(Command(command), 100))) {
    context_.After(20 * kMilli, [this, command] { PostToCore(command); });
  }
}

void StreamWorker::Disconnect() {
  context_.world.CutStream(stream_, kMilli);
  OnCut(stream_);
}

void StreamWorker::Crash() {
  Disconnect();
  session_.clear();
  running_.clear();
  hung_.clear();
  stuck_.clear();
  process_ = std::make_shared<WorkerProcess>(NextProcess());
}

WorkerProcess StreamWorker::NextProcess() {
  const std::string& old = process_->release;
  const bool retires = process_->retiring ? !context_.random.OneIn(3) : retires_ && old != context_.release;
  return retires && !old.empty() ? WorkerProcess{old, /*retiring=*/true} : WorkerProcess{context_.release};
}

void StreamWorker::Send(SessionInput input) {
  input.stream = stream_;
  input.draining = process_->draining;
  input.released_bytes = outbox_.released;
  input.stuck_changed = true;
  for (const auto& [token, task] : stuck_) input.stuck_tasks.push_back(task);
  context_.world.Send(stream_, std::move(input));
}

void StreamWorker::Arrive(Ticket stream, SessionMessage message) {
  if (stream != stream_) return;
  const size_t budget = context_.world.config().core.send_budget_bytes;
  if (budget == 0) return Receive(message);
  for (const Delivery& delivery : PayloadsOf(message)) {
    context_.Expect(outbox_.received - outbox_.released < budget / 4, "send budget", delivery.task,
                    "it was dispatched to a full stream");
    outbox_.received += delivery.bytes();
  }
  if (message.stall_timeout != 0 && !outbox_.messages.empty()) {
    context_.Count("stalled stream cancelled");
    PostToCore(SessionBroken{stream_, /*stalled=*/true});
    return Disconnect();
  }
  outbox_.messages.push_back(std::move(message));
  Flush();
}

void StreamWorker::Flush() {
  while (!outbox_.stalled && !outbox_.messages.empty()) {
    const SessionMessage message = std::move(outbox_.messages.front());
    outbox_.messages.pop_front();
    for (const Delivery& delivery : PayloadsOf(message)) outbox_.released += delivery.bytes();
    if (message.report_release) PostToCore(DeliveriesReleased{stream_, outbox_.released});
    Receive(message);
  }
}

void StreamWorker::Receive(const SessionMessage& message) {
  if (message.welcome) session_ = message.welcome->session_id;
  for (const Refusal& refusal : message.refusals) {
    unacknowledged_.erase(refusal.token);
    if (hung_.erase(refusal.token) == 0) continue;
    context_.Count("hung task taken back");
    running_.erase(refusal.token);
    SessionInput credit;
    credit.credit = 1;
    Send(std::move(credit));
  }
  for (const DeadTask& dead : message.dead_tasks) {
    context_.Count("dead hook called");
    context_.Expect(!dead.error_type.empty() || dead.reason == DeadReason::kRejected, "dead hook", dead.task.task,
                    "its death has no cause");
  }
  std::erase_if(unacknowledged_, [&](const auto& entry) {
    if (entry.second.frame > message.acknowledged_frame) return false;
    entry.second.accepted();
    return true;
  });
  if (message.end) return absl::IsUnavailable(*message.end) ? Disconnect() : Crash();
  for (const Delivery& delivery : message.deliveries) Run(delivery);
}

void StreamWorker::Run(const Delivery& delivery) {
  const FencingToken token = delivery.token;
  running_[token] = delivery.task;
  CheckDelivery(context_, delivery, *process_, context_.world.GivenOut(token));
  const auto handler = std::make_shared<Handler>(context_, delivery, process_);
  if (handler->spec().queue() != kEvents && !context_.random.OneIn(4)) {
    SessionInput start;
    start.starts.push_back({delivery.task, token});
    Send(std::move(start));
  }
  if (handler->spec().type() == "poison" && !context_.world.quiet()) {
    return context_.After(50 * kMilli, [this] { Crash(); });
  }
  if (delivery.run_timeout <= 3 * kSecond && context_.Misbehaves(8)) {
    hung_.insert(token);
    return;
  }
  handler->Start([this, token](SessionInput input, std::function<void()> accepted) {
    // The broker requeues the task when the session resumes without it.
    if (running_.erase(token) == 0 || stream_.empty()) return;
    if (input.outcomes[0].kind != OutcomeKind::kCompleted && context_.Misbehaves(6)) {
      stuck_[token] = input.outcomes[0].task;
      context_.After(context_.random.About(kSecond), [this, token] { stuck_.erase(token); });
    }
    input.credit = 1;
    input.frame_number = context_.world.NextNumber();
    unacknowledged_[token] = {input.frame_number, std::move(accepted)};
    Send(std::move(input));
  });
}

}  // namespace penstock::broker::mixed
