// Somebody sets the machine's clock while clients, workers and a broker run: no span becomes longer or shorter.

#include "common/clock.h"

#include <atomic>
#include <thread>

#include "broker/test_broker.h"
#include "client/client.h"
#include "gtest/gtest.h"
#include "tests/support/tcp_relay.h"
#include "tests/support/wall_clock.h"
#include "worker/worker.h"

namespace penstock {
namespace {

using testing::SetWallClockBy;
using testing::TcpRelay;

constexpr absl::Duration kLong = absl::Minutes(3);
// A span that went by the wall clock would end much later than this test is allowed to last.
constexpr absl::Duration kStep = absl::Hours(3);

class ClockTest : public ::testing::Test {
 protected:
  void SetUp() override {
    broker_ = TestBroker::Start({.time_runs = true, .session_grace = absl::Milliseconds(1)}).value();
    client_ = Client::Connect(broker_->address()).value();
  }

  std::unique_ptr<TestBroker> broker_;
  std::unique_ptr<Client> client_;
};

TEST_F(ClockTest, TheWallClockOfThisTestCanBeSet) {
  const absl::Time before = WallNow();
  const absl::Duration begin = ElapsedNow();
  SetWallClockBy(-kStep);
  EXPECT_LT(WallNow(), before);
  EXPECT_LT(ElapsedNow() - begin, kStep);
  SetWallClockBy(kStep);
  EXPECT_GE(WallNow(), before);
}

TEST_F(ClockTest, AWaitThatIsUnderWayEndsAfterItsTime) {
  const TaskId id = client_->Enqueue("q", "t", std::string("x")).value();
  const absl::Duration begin = ElapsedNow();
  auto wait = client_->WaitFuture(id, absl::Milliseconds(700));
  SetWallClockBy(-kStep);
  const absl::StatusOr<TaskInfo> task = wait.get();
  ASSERT_TRUE(task.ok()) << task.status();
  EXPECT_FALSE(task->finished());
  EXPECT_GE(ElapsedNow() - begin, absl::Milliseconds(700));
}

TEST_F(ClockTest, ACallThatIsUnderWayEndsAtItsDeadline) {
  TcpRelay relay(std::stoi(broker_->address().substr(broker_->address().rfind(':') + 1)));
  ClientOptions options;
  options.broker = relay.address();
  options.timeout = absl::Milliseconds(700);
  auto client = Client::Connect(options).value();
  const TaskId id = client->Enqueue("q", "t", std::string("x")).value();
  relay.SetPace({.stopped = true});
  absl::Status call;
  std::thread caller([&] { call = client->GetTask(id).status(); });
  auto enqueue = client->EnqueueFuture({"q", "t", "y"});
  SetWallClockBy(-kStep);
  caller.join();
  EXPECT_TRUE(absl::IsDeadlineExceeded(call)) << call;
  EXPECT_TRUE(absl::IsDeadlineExceeded(enqueue.get().status()));
}

TEST_F(ClockTest, AClientComesBackToABrokerThatIsBack) {
  broker_->Stop();
  ClientOptions options;
  options.broker = broker_->address();
  options.timeout = kLong;
  auto client = Client::Connect(options).value();
  auto enqueue = client->EnqueueFuture({"q", "t", "x"});
  SetWallClockBy(-kStep);
  broker_->Resume();
  EXPECT_TRUE(enqueue.get().ok());
}

TEST_F(ClockTest, AWorkerKeepsItsTaskAndItsTimeouts) {
  WorkerOptions options;
  options.broker = broker_->address();
  options.queues = {"q"};
  options.lease = absl::Seconds(2);
  Worker worker(options);
  std::atomic<int> runs = 0;
  std::atomic<bool> waits = false;
  worker.RegisterRaw("long", [&](TaskContext& context, std::string_view) {
    ++runs;
    waits = true;
    // Longer than the lease.
    return Outcome::Done(context.WaitForCancel(absl::Milliseconds(2'500)) ? "cancelled" : "whole");
  });
  worker.RegisterRaw("endless", [&](TaskContext& context, std::string_view) {
    waits = true;
    const absl::Duration left = context.deadline() - WallNow();
    context.WaitForCancel(kLong);
    EXPECT_LT(left, absl::Seconds(2));
    EXPECT_LT(context.deadline() - WallNow(), absl::Seconds(2)) << "a deadline goes with the clock";
    return Outcome::Reject({"ended", context.cancel_reason() == CancelReason::kTimeout ? "timeout" : "other", ""});
  });
  ASSERT_TRUE(worker.Start().ok());
  const TaskId whole = client_->Enqueue("q", "long", std::string()).value();
  const TaskId late =
      client_->Enqueue("q", "endless", std::string(), {.max_attempts = 1, .run_timeout = absl::Milliseconds(1'500)})
          .value();
  while (!waits) std::this_thread::yield();
  SetWallClockBy(-kStep);
  EXPECT_EQ(client_->Wait<std::string>(whole, kLong).value(), "whole");
  EXPECT_EQ(runs, 1);
  EXPECT_EQ(client_->WaitFuture(late, kLong).get()->state, TaskState::kDead);
  worker.Stop();
}

TEST_F(ClockTest, TheStableCreateTimeIsTheSameInEveryAttempt) {
  WorkerOptions options;
  options.broker = broker_->address();
  options.queues = {"q"};
  Worker worker(options);
  absl::Time shown;
  absl::Time stable;
  worker.RegisterRaw("t", [&](TaskContext& context, std::string_view) {
    if (context.attempt() == 1) {
      shown = context.create_time();
      stable = context.stable_create_time();
      SetWallClockBy(-kStep);
    }
    EXPECT_EQ(context.stable_create_time(), stable);
    // The broker follows the step after a few seconds.
    if (context.create_time() != shown) return Outcome::Done("stepped");
    return Outcome::RetryAfter(absl::Milliseconds(500), {"waiting", "for the step", ""});
  });
  ASSERT_TRUE(worker.Start().ok());
  const TaskId id = client_->Enqueue("q", "t", std::string(), {.max_attempts = 100}).value();
  EXPECT_EQ(client_->Wait<std::string>(id, kLong).value(), "stepped");
  worker.Stop();
}

}  // namespace
}  // namespace penstock
