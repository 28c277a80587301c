#include "tests/simulation/mixed/pull_worker.h"

#include <memory>
#include <utility>

#include "tests/simulation/mixed/handler.h"
#include "tests/simulation/mixed/release_checks.h"

namespace penstock::broker::mixed {

void PullWorker::Poll() {
  if (context_.world.quiet()) return;
  pull::PollCommand poll;
  poll.poller.worker_name = sqs_ ? "consumer" : "poller";
  poll.poller.queues = {sqs_ ? kInbox : kOrders};
  if (context_.random.OneIn(4)) poll.poller.queues = {kFailed};
  poll.poller.sqs = sqs_;
  poll.poller.durable_steps = !sqs_;
  poll.max_tasks = 3;
  if (!sqs_ && context_.random.OneIn(2)) {
    poll.prefetch = static_cast<uint32_t>(context_.random.Below(poll.max_tasks + 1));
    poll.concurrency = 2;
    poll.queue_order = poll.poller.queues;
  }
  poll.wait = kSecond;
  poll.duration = context_.random.Between(sqs_ ? 0 : 1, 2) * kSecond;
  poll.request = context_.world.NextNumber();
  context_.CallUntilAnswered(poll, [this, sent = context_.now()](const Reply& reply) {
    context_.After(context_.random.About(100 * kMilli), [this] { Poll(); });
    if (!reply.status.ok()) return context_.world.OnProblem("poll", reply.status.ToString());
    for (const pull::LeasedTask& leased : std::get<pull::PollReply>(reply.value).tasks) {
      CheckDelivery(context_, leased.delivery, WorkerProcess(), sent);
      if (context_.Misbehaves(15)) {
        context_.Call(pull::AbandonCommand{reply.ticket, {leased.delivery.task}});
      } else if (!sqs_ && context_.Misbehaves(15)) {
        ReturnUnstarted(leased.delivery);
      } else {
        sqs_ ? Consume(leased.delivery) : Run(leased.delivery);
      }
    }
  });
}

void PullWorker::ReturnUnstarted(const Delivery& delivery) {
  const auto input = std::make_shared<SessionInput>();
  TaskOutcome& outcome = input->outcomes.emplace_back();
  outcome.task = delivery.task;
  outcome.token = delivery.token;
  outcome.kind = OutcomeKind::kReleased;
  context_.Call(pull::ReportCommand{Ticket(), Handler(context_, delivery).spec().queue(), {}, input});
}

void PullWorker::Run(const Delivery& delivery) {
  const auto handler = std::make_shared<Handler>(context_, delivery);
  const std::string queue = handler->spec().queue();
  if (handler->spec().type() == "poison") return;
  if (context_.random.OneIn(5)) {
    context_.Call(pull::ReportCommand{Ticket(), queue, {{delivery.task, delivery.token, 2 * kSecond}}, nullptr});
  }
  handler->Start([this, queue](SessionInput input, const std::function<void()>& accepted) {
    if (context_.Misbehaves(5)) return;
    for (TaskOutcome& outcome : input.outcomes) {
      if (outcome.kind == OutcomeKind::kReleased) outcome.run_duration = 1;  // it has started
    }
    context_.Call(pull::ReportCommand{Ticket(), queue, {}, std::make_shared<SessionInput>(std::move(input))},
                  [accepted](const Reply& reply) {
                    if (reply.status.ok() && std::get<pull::ReportReply>(reply.value).refusals.empty()) accepted();
                  });
  });
}

void PullWorker::Consume(const Delivery& delivery) {
  const v1::TaskSpec spec = Handler(context_, delivery).spec();
  for (uint64_t calls = context_.random.Below(3); calls > 0; --calls) {
    pull::ReceiptsCommand receipt{Ticket(), spec.queue(), context_.random.OneIn(4), {{delivery.task, delivery.token}}};
    if (context_.random.OneIn(2)) receipt.entries[0].visibility = context_.random.Between(0, 3) * kSecond;
    context_.After(context_.random.About(kSecond), [this, receipt] { context_.Call(receipt); });
  }
}

}  // namespace penstock::broker::mixed
