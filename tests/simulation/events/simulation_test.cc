// Tasks end in every way while the real core crashes with batches in flight. Every commit that survives must contain
// as many events as ends.

#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/tasks/convert.h"
#include "gtest/gtest.h"
#include "nlohmann/json.hpp"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker::events {
namespace {

class EventWorld {
 public:
  explicit EventWorld(uint32_t seed) : random_(seed) {
    core_.set_check_every(10);
    v1::CreateQueueRequest request;
    request.mutable_queue()->set_name("events");
    Ask(ToCommand(request, ApiLimits()).value());
    request.mutable_queue()->set_name("q");
    v1::QueueSettings* settings = request.mutable_queue()->mutable_settings();
    settings->mutable_events()->set_queue("events");
    settings->set_max_waiting(8);
    settings->set_overflow_policy(v1::OVERFLOW_POLICY_DROP_OLDEST);
    Ask(ToCommand(request, ApiLimits()).value());
  }

  void Act() {
    if (Below(10) == 0) Receive(core_.Advance(3 * kSecond, /*steps_max=*/1));
    std::vector<Command> commands;
    for (size_t left = 1 + Below(4); left > 0; --left) commands.push_back(RandomCommand());
    Receive(core_.Step(std::move(commands), /*keep_in_flight=*/Below(2) == 0));
    if (Below(8) != 0) return;
    core_.Crash(Below(3));
    CheckCounts();
  }

  // More blocks expire than the janitor handles in one step, so the dispatcher ends the rest.
  void ExpireDuringDispatch() {
    v1::EnqueueRequest request;
    request.mutable_task()->set_queue("q");
    request.mutable_task()->set_type("t");
    SetDuration(kSecond, request.mutable_task()->mutable_start_within());
    for (int block = 0; block < 8; ++block) Ask(ToCommand(request, ApiLimits(), core_.now().wall).value().command);
    core_.BeAway(2 * kSecond);
    core_.Step(Command(Poll("q", 1)));
    core_.Crash();
  }

  // Consumes all events, and adds the states and dead reasons that they name to `seen`.
  void CheckEvents(std::set<std::string>* seen) {
    core_.Advance(0);
    const QueueCounters origin = CountersOf("q");
    std::map<std::string, uint64_t> by_state;
    std::set<std::string> ids;
    std::set<std::string> finished;  // cannot be redriven
    while (CountersOf("events").available > 0) {
      const Reply reply = Ask(Poll("events", 100));
      const std::vector<pull::LeasedTask>& tasks = std::get<pull::PollReply>(reply.value).tasks;
      ASSERT_FALSE(tasks.empty()) << "the dispatcher does not know of an event";
      for (const pull::LeasedTask& task : tasks) {
        v1::TaskSpec spec;
        ASSERT_TRUE(spec.ParseFromString(std::string(task.delivery.spec)));
        const nlohmann::json event = nlohmann::json::parse(spec.payload());
        const auto state = event.at("data").at("state").get<std::string>();
        ++by_state[state];
        seen->insert(event.at("data").value("dead_reason", state));
        EXPECT_TRUE(ids.insert(event.at("id").get<std::string>()).second) << spec.payload();
        EXPECT_TRUE(state == "dead" || finished.insert(event.at("subject").get<std::string>()).second)
            << spec.payload();
      }
    }
    EXPECT_EQ(by_state["completed"], origin.completed_total);
    EXPECT_EQ(by_state["cancelled"], origin.cancelled_total);
    EXPECT_EQ(by_state["dead"], origin.dead_total);
    EXPECT_EQ(core_.Recount(), "");
  }

 private:
  size_t Below(size_t bound) { return random_() % bound; }

  // REQUIRES: no batch is in flight.
  template <class Request>
  Reply Ask(Request request) {
    request.ticket = core_.NewTicket();
    Effects effects = core_.Step(Command(std::move(request)));
    AppendEffects(core_.Advance(0), &effects);
    EXPECT_EQ(effects.replies.at(0).status, absl::OkStatus());
    return effects.replies.at(0);
  }
  QueueCounters CountersOf(const std::string& queue) {
    QueueCommand get;
    get.verb = QueueVerb::kGet;
    get.queue = queue;
    return std::get<QueueReply>(Ask(get).value).queue.counters;
  }
  void CheckCounts() {
    core_.Advance(0);
    const QueueCounters origin = CountersOf("q");
    EXPECT_EQ(CountersOf("events").enqueued_total, origin.completed_total + origin.cancelled_total + origin.dead_total);
  }

  Command RandomCommand() {
    const size_t action = Below(100);
    if (action < 40 || tasks_.empty()) return Enqueue();
    const TaskId task = tasks_[Below(tasks_.size())];
    if (action < 48) return CancelTaskCommand{core_.NewTicket(), tasks_.back(), "why"};
    if (action < 54) return RetryTaskCommand{core_.NewTicket(), task};
    if (action < 57) return DeleteTaskCommand{core_.NewTicket(), task};
    if (action < 78 || running_.empty()) return Poll("q", 1);
    return Report();
  }

  Command Enqueue() {
    v1::EnqueueRequest request;
    v1::TaskSpec* spec = request.mutable_task();
    spec->set_queue("q");
    spec->set_type("t");
    spec->mutable_retry_policy()->set_max_attempts(Below(2) == 0 ? 1 : 2);
    spec->set_keep_input(Below(3) == 0);
    if (Below(8) == 0) spec->set_key(std::to_string(Below(10)));
    if (Below(4) == 0) SetDuration(2 * kSecond, spec->mutable_start_within());
    if (Below(4) == 0) SetDuration(5 * kSecond, spec->mutable_life_timeout());
    EnqueueCommand command = ToCommand(request, ApiLimits(), core_.now().wall).value().command;
    command.ticket = core_.NewTicket();
    return command;
  }

  pull::PollCommand Poll(const std::string& queue, uint32_t max_tasks) {
    pull::PollCommand poll;
    poll.ticket = core_.NewTicket();
    poll.poller.worker_name = "w";
    poll.poller.queues = {queue};
    poll.max_tasks = max_tasks;
    poll.duration = 5 * kSecond;
    return poll;
  }

  // The lease may have expired.
  Command Report() {
    constexpr OutcomeKind kKinds[] = {OutcomeKind::kCompleted, OutcomeKind::kFailed, OutcomeKind::kRejected};
    pull::ReportCommand report;
    report.ticket = core_.NewTicket();
    report.queue = "q";
    report.input = std::make_shared<SessionInput>();
    TaskOutcome& outcome = report.input->outcomes.emplace_back();
    outcome.task = running_.back().task;
    outcome.token = running_.back().token;
    outcome.kind = kKinds[Below(std::size(kKinds))];
    running_.pop_back();
    return report;
  }

  void Receive(const Effects& effects) {
    for (const Reply& reply : effects.replies) {
      if (const auto* enqueued = std::get_if<EnqueueReply>(&reply.value)) {
        tasks_.push_back(enqueued->results.at(0).task);
      } else if (const auto* polled = std::get_if<pull::PollReply>(&reply.value)) {
        for (const pull::LeasedTask& task : polled->tasks) running_.push_back(task.delivery);
      }
    }
  }

  CoreDriver core_;
  std::mt19937 random_;
  std::vector<TaskId> tasks_;
  std::vector<Delivery> running_;
};

TEST(EventSimulationTest, EveryEndHasExactlyOneEvent) {
  std::set<std::string> seen;
  for (uint32_t seed = 1; seed <= Seeds(5); ++seed) {
    EventWorld world(seed);
    for (int step = 0; step < 250 && !HasFailure(); ++step) world.Act();
    world.CheckEvents(&seen);
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
  EXPECT_EQ(seen, (std::set<std::string>{"attempts_used_up", "cancelled", "completed", "dropped", "expired", "rejected",
                                         "timed_out"}));
}

TEST(EventSimulationTest, AnExpiryDuringDispatchHasItsEventInTheSameCommit) {
  EventWorld world(/*seed=*/1);
  world.ExpireDuringDispatch();
  std::set<std::string> seen;
  world.CheckEvents(&seen);
  EXPECT_EQ(seen, std::set<std::string>{"expired"});
}

}  // namespace
}  // namespace penstock::broker::events
