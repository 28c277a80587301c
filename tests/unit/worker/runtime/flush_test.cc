#include <atomic>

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

}  // namespace penstock::library_test
