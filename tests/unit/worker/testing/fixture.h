#ifndef PENSTOCK_TESTS_UNIT_WORKER_TESTING_FIXTURE_H_
#define PENSTOCK_TESTS_UNIT_WORKER_TESTING_FIXTURE_H_

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "gtest/gtest.h"
#include "worker/testing/test_queue.h"

namespace penstock {

class TestQueueTest : public ::testing::Test {
 protected:
  using StatusHandler = std::function<absl::Status(TaskContext&)>;

  void Handle(
      const std::string& type, StatusHandler handler = [](TaskContext&) { return absl::OkStatus(); }) {
    worker_.RegisterRaw(type, [this, handler = std::move(handler)](TaskContext& context, std::string_view) {
      ++runs_;
      return Outcome::FromStatus(handler(context));
    });
  }
  TaskId Enqueue(const std::string& type, EnqueueOptions options = {}) {
    return queue_->client().Enqueue("q", type, "", std::move(options)).value();
  }
  void RunAll() { EXPECT_EQ(queue_->RunUntilIdle(worker_), absl::OkStatus()); }
  TaskInfo Get(TaskId id) { return queue_->client().GetTask(id).value(); }
  absl::Duration Skipped() const { return queue_->now() - start_; }

  std::unique_ptr<TestQueue> queue_ = TestQueue::Create().value();
  const absl::Time start_ = queue_->now();
  Worker worker_{{.queues = {"q"}}};
  std::atomic<int> runs_ = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_TESTS_UNIT_WORKER_TESTING_FIXTURE_H_
