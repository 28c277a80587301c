// A worker whose only slot reads the stream itself after a series of quick tasks.

#include <stop_token>

#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {
namespace {

class SingleSlotTest : public LibraryTest {
 protected:
  TaskId RunAfterQuickTasks(RawHandler handler, const EnqueueOptions& options = {}) {
    options_.concurrency = 1;
    worker_ = std::make_unique<Worker>(options_);
    worker_->RegisterRaw("quick", Succeed);
    worker_->RegisterRaw("tested", std::move(handler));
    EXPECT_EQ(worker_->Start(), absl::OkStatus());
    for (int i = 0; i < 24; ++i) EXPECT_EQ(Finish({"q", "quick", "", {}}).state, TaskState::kCompleted);
    return client_->Enqueue("q", "tested", "", options).value();
  }
  TaskState FinalState(TaskId id) { return client_->WaitTask(id, kLong).value().state; }

  std::unique_ptr<Worker> worker_;
};

TEST_F(SingleSlotTest, CancellationReachesASlowHandler) {
  const TaskId id = RunAfterQuickTasks([&](TaskContext& context, std::string_view) {
    events_.Add("started");
    if (context.WaitForCancel(kLong)) events_.Add("cancelled");
    return Outcome::Cancelled();
  });
  ASSERT_TRUE(events_.Await("started"));
  ASSERT_TRUE(client_->CancelTask(id).ok());
  EXPECT_TRUE(events_.Await("cancelled"));
  EXPECT_EQ(Finish({"q", "quick", "", {}}).state, TaskState::kCompleted);
}

TEST_F(SingleSlotTest, LastAttemptReceivesTheAcknowledgementOfItsStart) {
  EnqueueOptions options;
  options.max_attempts = 1;
  EXPECT_EQ(FinalState(RunAfterQuickTasks(Succeed, options)), TaskState::kCompleted);
}

TEST_F(SingleSlotTest, StopReleasesThePollingSlot) {
  ASSERT_EQ(FinalState(RunAfterQuickTasks(Succeed)), TaskState::kCompleted);
  worker_->Stop();
  EXPECT_THAT(log_.With("did not confirm"), ElementsAre());
}

TEST_F(SingleSlotTest, WritesContinueWhileAStopCallbackBlocks) {
  const TaskId id = RunAfterQuickTasks([&](TaskContext& context, std::string_view) {
    const std::stop_callback callback(context.stop_token(), [&] {
      context.Log("first");
      context.Log("second");  // waits for the completion of the first write
      events_.Await("released");
    });
    events_.Add("started");
    events_.Await("released");
    return Outcome::Cancelled();
  });
  ASSERT_TRUE(events_.Await("started"));
  ASSERT_TRUE(client_->CancelTask(id).ok());
  const absl::Duration deadline = ElapsedNow() + kLong / 2;
  size_t lines = 0;
  while (lines < 2 && ElapsedNow() < deadline) lines = client_->ListTaskLogLines(id).value().lines.size();
  EXPECT_EQ(lines, 2U);
  events_.Add("released");
}

}  // namespace
}  // namespace penstock::library_test
