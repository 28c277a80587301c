// The cores of two partitions, between which the test carries the coolings.

#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker {
namespace {

using ::testing::IsEmpty;

// A core with one worker, which takes whatever may run.
class Side {
 public:
  explicit Side(const CoreOptions& options = {}) : driver(options) {
    driver.set_check_every(1);
    Begin();
  }

  void Begin() {
    OpenSessionCommand open;
    open.stream = worker_ = driver.NewTicket();
    open.session_id = open.worker_name = "w" + std::to_string(worker_.value());
    open.queues = {"q"};
    open.types = {{"t", 0}, {"other", 0}};
    open.concurrency = 10;
    open.lease = kHour;
    Do(std::move(open));
    SessionInput input;
    input.stream = worker_;
    input.credit = 10;
    Do(std::move(input));
    Do(FollowCoolingsCommand{driver.NewTicket()});
  }
  void Enqueue(const std::string& type, const std::string& name) {
    EnqueueCommand enqueue;
    enqueue.ticket = driver.NewTicket();
    NewTask& task = enqueue.tasks.emplace_back();
    task.queue = "q";
    task.type = type;
    task.group = task.key = name;
    task.spec = "spec";
    Do(std::move(enqueue));
  }
  void Cool(CoolScope scope) {
    Enqueue("t", "x");
    SessionInput input;
    input.stream = worker_;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = delivered.back().task;
    outcome.token = delivered.back().token;
    outcome.kind = OutcomeKind::kSnoozed;
    outcome.delay = kMinute;
    outcome.cool = scope;
    Do(std::move(input));
  }
  void TellTo(Side* other) { other->Do(CoolCommand{other->driver.NewTicket(), std::exchange(told, {})}); }
  void Do(Command command) { Hear(driver.Step(std::move(command))); }
  void Wait(Span time) { Hear(driver.Advance(time)); }

  CoreDriver driver;
  std::vector<Delivery> delivered;
  std::vector<Cooling> told;

 private:
  void Hear(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      delivered.insert(delivered.end(), message.deliveries.begin(), message.deliveries.end());
    }
    for (const Reply& reply : effects.replies) {
      EXPECT_TRUE(reply.status.ok()) << reply.status;
      if (const auto* one = std::get_if<CoolingsReply>(&reply.value)) {
        told.insert(told.end(), one->coolings.begin(), one->coolings.end());
      }
    }
  }

  Ticket worker_;
};

class SharedCoolingsTest : public ::testing::TestWithParam<CoolScope> {
 protected:
  Side here_, there_;
};

TEST_P(SharedCoolingsTest, HoldsInTheOtherPartitionForItsTimeAndAcrossItsRestart) {
  here_.Cool(GetParam());
  here_.TellTo(&there_);
  EXPECT_THAT(there_.told, IsEmpty()) << "it would go round in circles";
  there_.driver.Crash();
  there_.Begin();
  there_.Enqueue("t", "x");
  there_.Enqueue("other", "y");
  there_.Wait(kMinute - 1);
  EXPECT_EQ(there_.delivered.size(), 1u);
  there_.Wait(1);
  EXPECT_EQ(there_.delivered.size(), 2u);
}

TEST_P(SharedCoolingsTest, IsNeitherAcceptedNorSentWithAnAccessFile) {
  CoreOptions options;
  options.tenant_of = [](std::string_view queue) { return std::string(queue); };
  Side isolated(options);
  here_.Cool(GetParam());
  here_.TellTo(&isolated);
  isolated.Enqueue("t", "x");
  ASSERT_EQ(isolated.delivered.size(), 1u);
  isolated.Cool(GetParam());
  EXPECT_THAT(isolated.told, IsEmpty());
}

TEST_P(SharedCoolingsTest, NewLeaderTellsWhatIsLeftOfIt) {
  here_.Cool(GetParam());
  std::vector<Cooling> expected = std::exchange(here_.told, {});
  ASSERT_EQ(expected.size(), 1u);
  here_.Wait(20 * kSecond);
  here_.driver.Crash();
  here_.Begin();
  expected[0].left = 40 * kSecond;
  EXPECT_EQ(here_.told, expected);
}

TEST_P(SharedCoolingsTest, OperatorEndsItFromEitherPartition) {
  here_.Cool(GetParam());
  here_.TellTo(&there_);
  here_.Enqueue("t", "x");
  there_.Enqueue("t", "x");
  QueueCommand resume;
  resume.ticket = there_.driver.NewTicket();
  resume.verb = QueueVerb::kResume;
  resume.queue = "q";
  resume.part = {GetParam(), GetParam() == CoolScope::kType ? "t" : "x"};
  there_.Do(std::move(resume));
  EXPECT_EQ(there_.delivered.size(), 1u);
  there_.TellTo(&here_);
  here_.driver.Crash();
  here_.Begin();
  EXPECT_THAT(here_.told, IsEmpty());
}

INSTANTIATE_TEST_SUITE_P(Scopes, SharedCoolingsTest,
                         ::testing::Values(CoolScope::kType, CoolScope::kGroup, CoolScope::kKey));

TEST_F(SharedCoolingsTest, QueueIsItsPartitionsOwn) {
  here_.Cool(CoolScope::kQueue);
  EXPECT_THAT(here_.told, IsEmpty());
}

}  // namespace
}  // namespace penstock::broker
