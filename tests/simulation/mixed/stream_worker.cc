#include "tests/simulation/mixed/stream_worker.h"

#include <memory>

#include "tests/simulation/mixed/handler.h"

namespace penstock::broker::mixed {

void StreamWorker::Tick() {
  context_.After(context_.world.quiet() ? 2 * kSecond : kSecond / 2, [this] { Tick(); });
  if (stream_.empty()) return Connect();
  if (context_.Misbehaves(40)) return Crash();
  if (context_.Misbehaves(40)) return Disconnect();
  SessionInput heartbeat;
  heartbeat.goodbye = context_.Misbehaves(40);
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
    open.types.push_back({type, 0});
  }
  open.concurrency = 3;
  open.lease = lease();
  open.durable_steps = true;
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
}

void StreamWorker::Disconnect() {
  context_.world.CutStream(stream_, kMilli);
  OnCut(stream_);
}

void StreamWorker::Crash() {
  Disconnect();
  session_.clear();
  running_.clear();
  stuck_.clear();
}

void StreamWorker::Send(SessionInput input) {
  input.stream = stream_;
  input.stuck_changed = true;
  for (const auto& [token, task] : stuck_) input.stuck_tasks.push_back(task);
  context_.world.Send(stream_, std::move(input));
}

void StreamWorker::Arrive(Ticket stream, SessionMessage message) {
  if (stream != stream_) return;
  if (message.welcome) session_ = message.welcome->session_id;
  for (const Refusal& refusal : message.refusals) unacknowledged_.erase(refusal.token);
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
  const auto handler = std::make_shared<Handler>(context_, delivery);
  if (handler->spec().queue() != kEvents && !context_.random.OneIn(4)) {
    SessionInput start;
    start.starts.push_back({delivery.task, token});
    Send(std::move(start));
  }
  if (handler->spec().type() == "poison" && !context_.world.quiet()) {
    return context_.After(50 * kMilli, [this] { Crash(); });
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
