// Rules that keep ordinary handlers from losing work. tests/languages/cases/defaults.yaml has the shared ones.

#include <atomic>
#include <cerrno>
#include <future>

#include "client/trace_context.h"
#include "common/status.h"
#include "penstock/v1/task.pb.h"
#include "tests/unit/worker/runtime/library_fixture.h"

namespace penstock::library_test {

class HandlerDefaultsTest : public LibraryTest {
 protected:
  void Start(const std::function<absl::Status(TaskContext&)>& handler) {
    worker_ = std::make_unique<Worker>(options_);
    worker_->RegisterRaw(
        "t", [handler](TaskContext& context, std::string_view) { return Outcome::FromStatus(handler(context)); });
    ASSERT_TRUE(worker_->Start().ok());
  }
  TaskInfo FinishWithOneRetry() {
    return Finish({"q", "t", "", {.max_attempts = 2, .initial_backoff = absl::Milliseconds(1)}});
  }
  std::vector<std::string> FollowUpTypes() {
    std::vector<std::string> types;
    const TaskPage page = client_->ListTasks({.queue = "next"}).value();
    for (const TaskInfo& task : page.tasks) types.push_back(task.type);
    return types;
  }
  static absl::Status FollowUp(TaskContext& context, const char* type) {
    return context.Enqueue(NewTask{"next", type});
  }
  static absl::Status FollowUpOnAnotherThread(TaskContext context, const char* type) {
    return std::async(std::launch::async, [&] { return FollowUp(context, type); }).get();
  }

  std::unique_ptr<Worker> worker_;
};

TEST_F(HandlerDefaultsTest, CheckpointStoresAChosenPrefixOfTheFollowUps) {
  Start([](TaskContext& context) {
    if (context.attempt() == 2) return FollowUp(context, "last");
    RETURN_IF_ERROR(FollowUp(context, "stored"));
    RETURN_IF_ERROR(FollowUp(context, "dropped"));
    RETURN_IF_ERROR(context.SaveCheckpoint("1", 1));
    return absl::UnavailableError("again");
  });
  EXPECT_EQ(FinishWithOneRetry().state, TaskState::kCompleted);
  EXPECT_THAT(FollowUpTypes(), ElementsAre("stored", "last"));
}

TEST_F(HandlerDefaultsTest, FollowUpsBeforeTheCheckpointIsReadAreNotRepeated) {
  Start([](TaskContext& context) {
    RETURN_IF_ERROR(FollowUp(context, "start"));
    const bool resumed = !context.checkpoint().empty();
    RETURN_IF_ERROR(FollowUp(context, "page"));
    RETURN_IF_ERROR(context.SaveCheckpoint("1"));
    return resumed ? absl::OkStatus() : absl::UnavailableError("again");
  });
  EXPECT_EQ(FinishWithOneRetry().state, TaskState::kCompleted);
  EXPECT_THAT(FollowUpTypes(), ElementsAre("start", "page", "page"));
}

TEST_F(HandlerDefaultsTest, RetryAfterAnEmptyCheckpointStartsWithoutFollowUps) {
  Start([](TaskContext& context) {
    EXPECT_EQ(context.checkpoint(), "");
    RETURN_IF_ERROR(FollowUp(context, "page"));
    RETURN_IF_ERROR(context.SaveCheckpoint(""));  // like the next page's token after the last page
    return context.attempt() == 2 ? absl::OkStatus() : absl::UnavailableError("again");
  });
  EXPECT_EQ(FinishWithOneRetry().state, TaskState::kCompleted);
  EXPECT_THAT(FollowUpTypes(), ElementsAre("page"));
}

TEST_F(HandlerDefaultsTest, CheckpointAfterAStepRefusesNewFollowUps) {
  Start([](TaskContext& context) {
    RETURN_IF_ERROR(FollowUp(context, "before"));
    RETURN_IF_ERROR(context.SaveCheckpoint("1"));
    const auto body = [&] {
      RETURN_IF_ERROR(context.SaveCheckpoint("2"));
      RETURN_IF_ERROR(FollowUp(context, "inside"));
      EXPECT_TRUE(absl::IsFailedPrecondition(context.SaveCheckpoint("3")));
      return absl::OkStatus();
    };
    RETURN_IF_ERROR(context.Step("step", body));
    EXPECT_TRUE(absl::IsFailedPrecondition(context.SaveCheckpoint("4")));
    return absl::OkStatus();
  });
  EXPECT_EQ(FinishWithOneRetry().state, TaskState::kCompleted);
}

TEST_F(HandlerDefaultsTest, HelperThreadEnqueuesOnlyThroughAContextOfItsBody) {
  std::atomic<int> runs = 0;
  Start([&](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("step", [&](const std::stop_token& stop) {
      EXPECT_THAT(FollowUpOnAnotherThread(context, "lost").ToString(), HasSubstr("WithStopToken"));
      return FollowUpOnAnotherThread(context.WithStopToken(stop), "stored");
    }));
    return ++runs == 1 ? absl::UnavailableError("again") : FollowUpOnAnotherThread(context, "handler");
  });
  EXPECT_EQ(FinishWithOneRetry().state, TaskState::kCompleted);
  EXPECT_THAT(FollowUpTypes(), ElementsAre("stored", "handler"));
}

TEST_F(HandlerDefaultsTest, ShutdownStoresNeitherAStoppedStepNorItsTask) {
  options_.drain_grace = absl::ZeroDuration();
  std::atomic<int> bodies = 0;
  const auto handler = [&](TaskContext& context) {
    context
        .Step("archive",
              [&] {
                if (++bodies > 1) return;
                EXPECT_EQ(context.Check(), absl::OkStatus());
                events_.Add("started");
                context.WaitForCancel(kLong);
                EXPECT_TRUE(absl::IsCancelled(context.Check()));
              })
        .IgnoreError();
    return absl::OkStatus();
  };
  Start(handler);
  const TaskId id = client_->Enqueue(NewTask{"q", "t"}).value().id;
  ASSERT_TRUE(events_.Await("started"));
  worker_->Stop();
  Start(handler);
  EXPECT_EQ(client_->WaitTask(id, kLong).value().state, TaskState::kCompleted);
  EXPECT_EQ(bodies, 2);
  EXPECT_THAT(log_.With("attempt failed"), ElementsAre());
}

TEST_F(HandlerDefaultsTest, EachFailedAttemptIsLoggedOnce) {
  Start([](TaskContext&) { return absl::UnavailableError("declined"); });
  const std::string id = FinishWithOneRetry().id.ToString();
  EXPECT_THAT(log_.With("attempt failed task=" + id + " queue=q type=t"),
              ElementsAre(HasSubstr(R"(attempt=1 max_attempts=2 next=retry error_type="UNAVAILABLE" error="declined")"),
                          HasSubstr("attempt=2 max_attempts=2 next=dead")));
}

TEST_F(HandlerDefaultsTest, TimedOutAttemptIsLoggedOnce) {
  Start([](TaskContext& context) {
    context.WaitForCancel(kLong);
    return context.Check();
  });
  const TaskInfo task = Finish({"q", "t", "", {.max_attempts = 1, .run_timeout = absl::Seconds(1)}});
  worker_->Stop();
  EXPECT_THAT(log_.With("attempt failed task=" + task.id.ToString() + " queue=q type=t"),
              ElementsAre(HasSubstr(R"(next=dead error_type="timeout")")));
}

TEST_F(HandlerDefaultsTest, UndecodablePayloadIsLogged) {
  Worker worker(options_);
  worker.Register<v1::RetryPolicy, void>("t", [](TaskContext&, const v1::RetryPolicy&) {});
  ASSERT_TRUE(worker.Start().ok());
  const TaskInfo task = Finish({"q", "t", R"({"maxAttempts": 19.9})", {.content_type = "application/json"}});
  EXPECT_EQ(task.state, TaskState::kDead);
  EXPECT_THAT(log_.With("attempt failed task=" + task.id.ToString()),
              ElementsAre(HasSubstr(R"(next=dead error_type="payload")")));
}

TEST_F(HandlerDefaultsTest, RefusedCompletionIsLoggedOnce) {
  Start([](TaskContext& context) { return context.Enqueue(NewTask{"next", "large", std::string(3 << 19, 'x')}); });
  const std::string id = FinishWithOneRetry().id.ToString();
  ASSERT_TRUE(log_.Await("attempt failed"));
  EXPECT_THAT(log_.With("attempt failed task=" + id), ElementsAre(HasSubstr("next=dead")));
}

TEST_F(HandlerDefaultsTest, InterruptedSingleAttemptIsLogged) {
  options_.drain_grace = absl::ZeroDuration();
  Start([&](TaskContext& context) {
    events_.Add("started");
    context.WaitForCancel(kLong);
    return absl::OkStatus();
  });
  ASSERT_TRUE(client_->Enqueue(NewTask{"q", "t", "", {.max_attempts = 1}}).ok());
  ASSERT_TRUE(events_.Await("started"));
  worker_->Stop();
  EXPECT_THAT(log_.With("attempt failed"), ElementsAre(HasSubstr(R"(next=dead error_type="interrupted")")));
}

TEST_F(HandlerDefaultsTest, MiddlewareSeesAnOversizedResultAsARejection) {
  Worker worker(options_);
  worker.RegisterRaw("t", [](TaskContext& context, std::string_view) {
    return Outcome::Done(std::string(context.result_bytes_max() + 1, 'x'));
  });
  worker.Use([&](TaskContext& context, std::string_view payload, const RawHandler& next) {
    Outcome outcome = next(context, payload);
    events_.Add(outcome.error().type);
    return outcome;
  });
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(Finish({"q", "t"}).state, TaskState::kDead);
  EXPECT_THAT(events_.With(), ElementsAre("result too large"));
}

TEST_F(HandlerDefaultsTest, BatchSeesNoThreadLocalValueOfItsMiddleware) {
  Worker worker(options_);
  worker.Use([](TaskContext& context, std::string_view payload, const RawHandler& next) {
    const TraceScope scope({.traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"});
    return next(context, payload);
  });
  worker.RegisterRawBatch("t", [&](std::span<const RawBatchTask> tasks) {
    events_.Add("trace:" + CurrentTrace().traceparent);
    return std::vector<Outcome>(tasks.size(), Outcome::Done());
  });
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(Finish({"q", "t"}).state, TaskState::kCompleted);
  EXPECT_THAT(events_.With(), ElementsAre("trace:"));
}

TEST_F(HandlerDefaultsTest, StopBeforeRunStopsTheWorker) {
  options_.hooks.on_start = [](const std::stop_token&) { return absl::InternalError("the worker started"); };
  Worker worker(options_);
  worker.RegisterRaw("t", Succeed);
  worker.Stop();
  EXPECT_EQ(worker.Run(), absl::OkStatus());
}

TEST_F(HandlerDefaultsTest, WaitReturnsTheErrorOfAFailedStart) {
  options_.hooks.on_start = [](const std::stop_token&) { return absl::UnavailableError("no database"); };
  Worker worker(options_);
  worker.RegisterRaw("t", Succeed);
  const absl::Status error = worker.Start();
  ASSERT_FALSE(error.ok());
  worker.Stop();
  EXPECT_EQ(worker.Wait(), error);
}

TEST(OutcomeOfStatusTest, TransientErrorsAreRetried) {
  for (const int number : {EPIPE, EBUSY, ENOTCONN}) {
    const absl::Status status = absl::ErrnoToStatus(number, "write");
    EXPECT_EQ(Outcome::FromStatus(Annotate(status, "upload")).kind(), Outcome::Kind::kRetry) << status;
  }
  EXPECT_EQ(Outcome::FromStatus(absl::UnauthenticatedError("expired")).kind(), Outcome::Kind::kRetry);
  EXPECT_EQ(Outcome::FromStatus(absl::FailedPreconditionError("refunded")).kind(), Outcome::Kind::kReject);
  EXPECT_EQ(Outcome::FromStatus(absl::ErrnoToStatus(ENOENT, "open")).kind(), Outcome::Kind::kReject);
}

}  // namespace penstock::library_test
