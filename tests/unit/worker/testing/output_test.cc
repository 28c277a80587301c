// What only the C++ API of output streams has. The shared cases are in tests/languages/cases.

#include <future>
#include <latch>
#include <stdexcept>

#include "client/json.h"
#include "client/typed/task_definition.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "google/protobuf/source_context.pb.h"
#include "tests/unit/worker/testing/fixture.h"
#include "worker/testing/test_context.h"

namespace penstock::output_api_test {

using ::testing::ElementsAre;
using ::testing::Pair;

TEST(EmitTest, EncodesValuesAndRecordsThem) {
  const auto test = TestContext::Create().value();
  std::unique_ptr<TaskContext> copy;
  const auto handler = [&](TaskContext& context) {
    copy = std::make_unique<TaskContext>(context);
    google::protobuf::SourceContext message;
    message.set_file_name("a");
    RETURN_IF_ERROR(context.Emit(message));
    RETURN_IF_ERROR(context.Emit(std::string("12")));
    RETURN_IF_ERROR(context.Emit(std::vector{1, 2}));
    RETURN_IF_ERROR(context.Emit(nullptr));
    EXPECT_TRUE(absl::IsInvalidArgument(context.EmitJson("{")));
    EXPECT_TRUE(absl::IsInvalidArgument(context.Emit(NoPayload())));
    EXPECT_TRUE(absl::IsInvalidArgument(context.Emit(std::string(1 << 20, 'x'))));
    EXPECT_TRUE(absl::IsInvalidArgument(context.SaveCheckpoint(std::string(1 << 20, 'x'))));
    RETURN_IF_ERROR(context.SaveCheckpoint("page 1"));
    RETURN_IF_ERROR(context.ReportCost("tokens", 3));
    EXPECT_TRUE(absl::IsInvalidArgument(context.ReportCost("tokens", 1'000'000'000'000)));
    RETURN_IF_ERROR(context.ReportCost("tokens", 4));
    RETURN_IF_ERROR(context.EmitJson("true"));
    return absl::UnavailableError("try again");
  };
  EXPECT_EQ(test->Run(handler), absl::UnavailableError("try again"));
  EXPECT_THAT(test->output(), ElementsAre(R"({"fileName":"a"})", R"("12")", "[1,2]", "null", "true"));
  EXPECT_EQ(test->task().output_entries, 5U);
  EXPECT_THAT(test->checkpoints(), ElementsAre("page 1"));
  EXPECT_THAT(test->reported_costs(), ElementsAre(Pair("tokens", 7)));
  EXPECT_TRUE(absl::IsFailedPrecondition(copy->Emit("late")));
  EXPECT_TRUE(absl::IsFailedPrecondition(copy->ReportCost("tokens", 1)));
}

TEST(EmitTest, DefinitionsMergeNamedCosts) {
  const TaskDefinition<std::string> write("q", "t", {.named_costs = {{"requests", 1}, {"tokens", 10}}});
  EXPECT_THAT(write.With("", {.named_costs = {{"tokens", 20}}}).options.named_costs,
              ElementsAre(Pair("requests", 1), Pair("tokens", 20)));
}

class TaskOutputTest : public TestQueueTest {
 protected:
  // Returns "step:value" for each item.
  std::vector<std::string> RunAndRead(StatusHandler handler) {
    Handle("t", std::move(handler));
    RunAll();
    std::vector<std::string> items;
    const auto collect = [&](const TaskStreamEvent& event) {
      if (event.task == nullptr) items.push_back(event.step + ":" + event.value().value());
      return absl::OkStatus();
    };
    EXPECT_EQ(queue_->client().Stream(id_, collect), absl::OkStatus());
    EXPECT_EQ(Get(id_).state, TaskState::kCompleted);
    return items;
  }
  static absl::Status EmitOnAnotherThread(TaskContext context, const char* text) {
    return std::async(std::launch::async, [&] { return context.Emit(text); }).get();
  }

  const TaskId id_ = Enqueue("t");
};

TEST_F(TaskOutputTest, ErrorExceptionOrStopEndsTheCall) {
  RunAndRead([](TaskContext& context) { return context.Emit("a"); });
  int visits = 0;
  const auto fail = [&](const TaskStreamEvent&) { return absl::UnavailableError(std::to_string(++visits)); };
  EXPECT_EQ(queue_->client().Stream(id_, fail), absl::UnavailableError("1"));
  const auto raise = [](const TaskStreamEvent&) -> absl::Status { throw std::range_error("full"); };
  EXPECT_THROW(queue_->client().Stream(id_, raise).IgnoreError(), std::range_error);
  std::stop_source stop;
  const auto leave = [&](const TaskStreamEvent&) {
    EXPECT_TRUE(stop.request_stop());
    return absl::OkStatus();
  };
  EXPECT_TRUE(absl::IsCancelled(queue_->client().Stream(id_, leave, {.stop = stop.get_token()})));
}

TEST_F(TaskOutputTest, HelperThreadEmitsForItsStep) {
  const auto handler = [](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("only", [&] { return EmitOnAnotherThread(context, "a"); }));
    std::latch entered(1);
    std::latch emitted(1);
    const auto idle = [&] {
      entered.count_down();
      emitted.wait();
    };
    const auto busy = [&](const std::stop_token& stop) {
      entered.wait();
      EXPECT_TRUE(absl::IsFailedPrecondition(EmitOnAnotherThread(context, "ambiguous")));
      EXPECT_EQ(EmitOnAnotherThread(context.WithStopToken(stop), "b"), absl::OkStatus());
      emitted.count_down();
    };
    return context.Parallel({[&] { return context.Step("idle", idle); }, [&] { return context.Step("busy", busy); }});
  };
  EXPECT_THAT(RunAndRead(handler), ElementsAre("only:a", "busy:b"));
}

TEST_F(TaskOutputTest, BranchesEmitTheirFirstItemsInOrder) {
  const auto handler = [](TaskContext& context) {
    std::latch second_started(1);
    const auto branch = [&](const char* name) {
      RETURN_IF_ERROR(context.Emit(name));
      return context.Sleep(name, absl::Hours(1));
    };
    const auto first = [&] {
      second_started.wait();
      return branch("a");
    };
    const auto second = [&] {
      second_started.count_down();
      return branch("b");
    };
    RETURN_IF_ERROR(context.Parallel({first, second}));
    return context.Emit("c");
  };
  EXPECT_THAT(RunAndRead(handler), ElementsAre(":a", ":b", ":c"));
  EXPECT_TRUE(queue_->client().ListTaskLogLines(id_).value().lines.empty());
}

TEST_F(TaskOutputTest, UnknownThreadAfterAStepNeedsAContextOfTheHandler) {
  const auto handler = [](TaskContext& context) {
    RETURN_IF_ERROR(context.Step("one", [] {}));
    EXPECT_TRUE(absl::IsFailedPrecondition(EmitOnAnotherThread(context, "unknown")));
    RETURN_IF_ERROR(EmitOnAnotherThread(context.WithStopToken({}), "a"));
    return context.Step("two", [] {});
  };
  EXPECT_THAT(RunAndRead(handler), ElementsAre(":a"));
}

}  // namespace penstock::output_api_test
