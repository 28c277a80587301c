#ifndef PENSTOCK_TESTS_SIMULATION_DEAD_LETTER_SQS_CORE_H_
#define PENSTOCK_TESTS_SIMULATION_DEAD_LETTER_SQS_CORE_H_

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "tests/simulation/workflows/specs.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::dead_letter {

// A core whose queue "source" dead-letters into "failed", driven with the commands of the SQS endpoint.
class SqsCore : public CoreDriver {
 public:
  static constexpr uint32_t kMaxReceives = 2;

  explicit SqsCore(const CoreOptions& core_options = {}) : CoreDriver(core_options) {
    set_check_every(1);
    QueueCommand create = ForQueue(QueueVerb::kCreate, "failed");
    EXPECT_EQ(Ask(create).status, absl::OkStatus());
    create.queue = "source";
    create.settings.dead_letter_queue = "failed";
    create.settings.retry_policy = RetryPolicy{.max_attempts = kMaxReceives};
    EXPECT_EQ(Ask(create).status, absl::OkStatus());
  }

  static QueueCommand ForQueue(QueueVerb verb, const std::string& queue) {
    QueueCommand command;
    command.verb = verb;
    command.queue = queue;
    return command;
  }
  static EnqueueCommand ForMessage(const std::string& key, const std::string& body,
                                   const std::string& type = "message") {
    v1::TaskSpec spec;
    spec.set_queue("source");
    spec.set_type(type);
    spec.set_key(key);
    spec.set_payload(body);
    return flowsim::EnqueueOf(Ticket(), spec);
  }

  // Runs the core until it is idle.
  template <class Request>
  Reply Ask(Request request) {
    request.ticket = NewTicket();
    Effects effects = Step(Command(std::move(request)));
    AppendEffects(Advance(0), &effects);
    return effects.replies.at(0);
  }
  QueueReply GetQueue(const std::string& queue) {
    return std::get<QueueReply>(Ask(ForQueue(QueueVerb::kGet, queue)).value);
  }
  std::vector<pull::LeasedTask> Receive(const std::string& queue, uint32_t count, Span visibility) {
    pull::PollCommand poll;
    poll.poller.worker_name = "sqs";
    poll.poller.queues = {queue};
    poll.poller.sqs = true;
    poll.max_tasks = count;
    poll.duration = visibility;
    return std::get<pull::PollReply>(Ask(poll).value).tasks;
  }
};

}  // namespace penstock::broker::dead_letter

#endif  // PENSTOCK_TESTS_SIMULATION_DEAD_LETTER_SQS_CORE_H_
