#include <atomic>
#include <future>
#include <thread>

#include "client/fake_client.h"
#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {

using FlushTest = LibraryTest;

TEST_F(FlushTest, WaitsForCallbacksAndCanBeRepeatedAfterATimeout) {
  EXPECT_TRUE(client_->Flush(absl::ZeroDuration()).ok());
  broker_->Stop();
  const auto done = [&](const auto& result) {
    EXPECT_TRUE(absl::IsFailedPrecondition(client_->Flush(kLong)));
    events_.Add(result.status().ToString());
  };
  client_->EnqueueAsync({"q", "t"}, done);
  client_->EnqueueManyAsync(std::vector<NewTask>(2, {"q", "t"}), done);
  EXPECT_EQ(client_->Flush(absl::Milliseconds(1)),
            absl::DeadlineExceededError("the flush timed out; tasks still in flight: 3"));
  broker_->Resume();
  EXPECT_TRUE(client_->Flush(absl::InfiniteDuration()).ok());
  EXPECT_THAT(events_.With(), ElementsAre("OK", "OK"));
}

TEST_F(FlushTest, ReportsFailedAsynchronousEnqueuesOnce) {
  FakeClient fake;
  for (Client* client : {client_.get(), static_cast<Client*>(&fake)}) {
    EXPECT_FALSE(client->Enqueue("", "t", "").ok());
    client->EnqueueFuture({"", "t"});
    client->EnqueueFuture({"q", "t"});
    client->EnqueueManyFuture(std::vector<NewTask>(2, {"q", ""}));
    EXPECT_THAT(client->Flush(kLong).ToString(), HasSubstr("failed to enqueue: 3; first error: queue"));
    EXPECT_TRUE(client->Flush(kLong).ok());
  }
  broker_->Stop();
  client_->EnqueueFuture({"q", "t", "", {.timeout = absl::Milliseconds(1)}});
  EXPECT_TRUE(absl::IsUnknown(client_->Flush(kLong)));
}

TEST_F(FlushTest, DoesNotWaitForLaterEnqueues) {
  std::atomic<bool> flushed = false;
  EnqueueCallback again = [&](const absl::StatusOr<EnqueueResult>& result) {
    if (result.ok() && !flushed)
      client_->EnqueueAsync({"q", "t"}, again);
    else
      events_.Add("end");
  };
  again(EnqueueResult());
  EXPECT_TRUE(client_->Flush(kLong).ok());
  flushed = true;
  EXPECT_TRUE(events_.Await("end"));
  client_.reset();
}

TEST_F(FlushTest, DestructorDeliversEnqueuesInFlight) {
  auto producer = Client::Connect({.broker = broker_->address(), .close_timeout = kLong}).value();
  for (int i = 0; i < 100; ++i) producer->EnqueueAsync({"q", "t"}, [](const auto&) {});
  producer.reset();
  EXPECT_EQ(client_->ListTasks({.queue = "q"}, 1'000).value().tasks.size(), 100);
  EXPECT_THAT(log_.With("unconfirmed"), ElementsAre());
}

TEST_F(FlushTest, DestructorLogsWhatItCancels) {
  broker_->Stop();
  client_ = Client::Connect({.broker = broker_->address(), .close_timeout = absl::Milliseconds(1)}).value();
  auto future = client_->EnqueueManyFuture(std::vector<NewTask>(3, {"q", "t"}));
  client_.reset();
  EXPECT_TRUE(absl::IsCancelled(future.get().status()));
  EXPECT_THAT(log_.With("unconfirmed enqueues"), ElementsAre(HasSubstr("tasks=3")));
}

TEST_F(FlushTest, AnotherThreadDoesNotTakeAwayAFailure) {
  client_->EnqueueFuture({"", "t"});
  std::thread([&] {
    EXPECT_FALSE(client_->Flush(kLong).ok());
    EXPECT_TRUE(client_->Flush(kLong).ok());
  }).join();
  EXPECT_THAT(client_->Flush(kLong).ToString(), HasSubstr("failed to enqueue: 1;"));
  EXPECT_TRUE(client_->Flush(kLong).ok());
}

TEST_F(FlushTest, DestructorLogsUnreportedFailuresIfItFlushes) {
  for (const absl::Duration timeout : {absl::ZeroDuration(), kLong}) {
    const auto client = Client::Connect({.broker = broker_->address(), .close_timeout = timeout}).value();
    client->EnqueueFuture({"", "t"});
    EXPECT_FALSE(client->Flush(kLong).ok());
    client->EnqueueFuture({"", "t"}).wait();
  }
  EXPECT_THAT(log_.With("no Flush"), ElementsAre(HasSubstr("tasks=1 ")));
}

TEST_F(FlushTest, CallbackMayDestroyItsClient) {
  const TaskId id = client_->Enqueue("q", "t", "").value();
  for (const bool in_wait : {false, true}) {
    std::shared_ptr<Client> client = Client::Connect({.broker = broker_->address(), .close_timeout = kLong}).value();
    auto abandoned = client->WaitFuture(id, 2 * kLong);
    client->EnqueueFuture({"", "t"}).wait();
    if (in_wait) client->EnqueueFuture({"", "t"}).wait();
    std::promise<void> released;
    std::future<absl::StatusOr<EnqueueResult>> last;
    auto done = [client, &last, sole_owner = released.get_future().share()](const auto&) {
      sole_owner.wait();
      last = client->EnqueueFuture({"q", "t"});
    };
    if (in_wait) {
      client->WaitAsync(id, absl::ZeroDuration(), std::move(done));
    } else {
      client->EnqueueAsync({"q", "t"}, std::move(done));
    }
    client.reset();
    released.set_value();
    ASSERT_TRUE(log_.Await(in_wait ? "reported tasks=2" : "reported tasks=1"));  // the last step of closing
    EXPECT_TRUE(last.get().ok());
    EXPECT_TRUE(absl::IsCancelled(abandoned.get().status()));
  }
}

TEST_F(FlushTest, LogsACallbackThatBlocksItsOwnEnqueue) {
  std::future<absl::StatusOr<EnqueueResult>> inner;
  client_->EnqueueAsync({"q", "t"}, [&](const auto&) {
    inner = client_->EnqueueFuture({"q", "t"});
    EXPECT_TRUE(log_.Await("a callback is blocking"));
  });
  ASSERT_TRUE(client_->Flush(absl::InfiniteDuration()).ok());
  EXPECT_TRUE(inner.get().ok());
}

}  // namespace penstock::library_test
