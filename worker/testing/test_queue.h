#ifndef PENSTOCK_WORKER_TESTING_TEST_QUEUE_H_
#define PENSTOCK_WORKER_TESTING_TEST_QUEUE_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "worker/worker.h"

namespace penstock {

class TestBroker;

struct TestQueueOptions {
  // The options of client(). The address and the credentials are ignored.
  ClientOptions client = {};
  // Task types that other programs handle. Their tasks may stay in the queue without an error.
  std::vector<std::string> external_types = {};
  // Limits of one RunUntilIdle or RunFor call: handler runs, including replays, and real time since the last run.
  int max_runs = 10'000;
  absl::Duration timeout = absl::Seconds(30);
  // Keeps finished tasks with their payloads and headers for 365 days, unless a task or its queue specifies otherwise.
  // Set it to false to test with the broker's defaults.
  bool keep_tasks = true;
};

// Runs a worker's handlers, middleware and hooks against a real in-memory broker, and skips the time between runs.
//
//   auto queue = penstock::TestQueue::Create().value();
//   penstock::Worker worker({.queues = {"mail"}});
//   RegisterHandlers(worker);
//   SignUp(queue->client(), "ada");
//   ASSERT_TRUE(queue->RunUntilIdle(worker).ok());
//   EXPECT_EQ(queue->Tasks("mail.welcome").value().at(0).result, "sent");
//
// Link to penstock::testing. Call RunUntilIdle and RunFor from one thread at a time. The other methods are thread-safe.
class TestQueue {
 public:
  // InvalidArgument: an option is invalid.
  static absl::StatusOr<std::unique_ptr<TestQueue>> Create(TestQueueOptions options = {});
  ~TestQueue();
  TestQueue(const TestQueue&) = delete;
  TestQueue& operator=(const TestQueue&) = delete;

  // Tasks run only during RunUntilIdle and RunFor.
  Client& client() { return *client_; }
  // For code that connects its own client.
  std::string address() const;
  // The broker's time. Only RunUntilIdle and RunFor advance it.
  absl::Time now() const;

  // The tasks of a type (empty: all types) in all queues, oldest first, as Client::GetTask returns them with payloads.
  absl::StatusOr<std::vector<TaskInfo>> Tasks(const std::string& type = "");

  // Starts a copy of the worker, runs tasks until none can continue, and stops the copy. Advances the clock over
  // delays, backoffs, sleeps and rate limits, but not for schedules, waits for signals or stopped workflows.
  //
  // A failed task is not an error. Errors are those of Worker::Start and Worker::Wait, and:
  //   FailedPrecondition  the worker lacks the handler, the queue, the labels or the release for a task that is due
  //   ResourceExhausted   more than max_runs
  //   DeadlineExceeded    the timeout has passed; a handler that ignores its cancellation keeps running
  absl::Status RunUntilIdle(const Worker& worker);
  // Like RunUntilIdle, but advances the clock by exactly `duration`. Schedules fire and signals time out on the way.
  absl::Status RunFor(const Worker& worker, absl::Duration duration);

 private:
  TestQueue(TestQueueOptions options, std::unique_ptr<TestBroker> broker, std::unique_ptr<Client> client);

  // An infinite `end` runs until idle.
  absl::Status RunUntil(const Worker& worker, absl::Time end);

  const TestQueueOptions options_;
  const std::unique_ptr<TestBroker> broker_;
  const std::unique_ptr<Client> client_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_TESTING_TEST_QUEUE_H_
