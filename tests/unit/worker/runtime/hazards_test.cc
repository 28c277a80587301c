// What the C++ library rejects or warns about, against a TestBroker.

#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <latch>

#include "broker/test_broker.h"
#include "client/client.h"
#include "client/json.h"
#include "common/log_sink.h"
#include "common/warnings/log.h"
#include "gmock/gmock.h"
#include "google/protobuf/struct.pb.h"
#include "gtest/gtest.h"
#include "worker/worker.h"

namespace penstock::hazards_test {

using google::protobuf::ListValue;
using ::testing::HasSubstr;

class HazardsTest : public ::testing::Test {
 protected:
  // Returns the task's log and error.
  std::string Process(const std::string& type, const ListValue& payload) {
    const TaskId id = client_->Enqueue("q", type, payload).value();
    const TaskInfo task = client_->WaitTask(id, absl::Minutes(1)).value();
    std::string text = task.state == TaskState::kDead ? "dead: " + task.attempts.back().error_message : "";
    const TaskLog log = client_->ListTaskLogLines(id).value();
    for (const TaskLogLine& line : log.lines) text += line.text;
    return text;
  }

  const std::unique_ptr<TestBroker> broker_ = TestBroker::Start().value();
  const std::shared_ptr<Client> client_ = Client::Connect(broker_->address()).value();
  Worker worker_{{.broker = broker_->address(), .queues = {"q"}}};
};

TEST_F(HazardsTest, UnknownFieldsFollowTheHandlersOption) {
  const auto echo = [](TaskContext&, const ListValue& request) { return request; };
  worker_.Register<ListValue, ListValue>("default", echo);
  worker_.Register<ListValue, ListValue>("ignore", echo, {.unknown_fields = UnknownFields::kIgnore});
  worker_.RegisterBatch<ListValue, ListValue>("reject", [](auto tasks) { return std::vector<ListValue>(tasks.size()); },
                                              {.unknown_fields = UnknownFields::kReject});
  ASSERT_TRUE(worker_.Start().ok());
  ListValue payload;
  auto& nested = (*payload.add_values()->mutable_struct_value()->mutable_fields())["refund"];
  for (const char* type : {"default", "reject"}) EXPECT_EQ(Process(type, payload), "");

  google::protobuf::Value::GetReflection()->MutableUnknownFields(&nested)->AddVarint(77, 5);
  for (const char* type : {"default", "ignore"}) EXPECT_EQ(Process(type, payload), "");
  EXPECT_THAT(Process("reject", payload), HasSubstr("dead: the payload has fields"));
}

TEST_F(HazardsTest, UpsertResetsOnlyTheNamedSettings) {
  NewSchedule daily{.name = "daily", .times = {.cron = "@daily"}, .task = {"q", "t"}};
  NewSchedule tuned = daily;
  tuned.overlap = Overlap::kSkip;
  tuned.catch_up = CatchUp::kAll;
  ASSERT_TRUE(client_->Schedules().Upsert(tuned).ok());
  daily.reset = {"overlap"};
  const ScheduleInfo schedule = client_->Schedules().Upsert(daily).value();
  EXPECT_EQ(schedule.overlap, Overlap::kAllow);
  EXPECT_EQ(schedule.catch_up, CatchUp::kAll);

  ThrottleClient& throttles = client_->Throttles();
  ASSERT_TRUE(throttles.Upsert({.name = "api", .types = {"t"}, .per = ThrottlePer::kType, .max_running = 2}).ok());
  const ThrottleInfo throttle = throttles.Upsert({.name = "api", .reset = {"types"}}).value();
  EXPECT_TRUE(throttle.types.empty());
  EXPECT_EQ(throttle.per, ThrottlePer::kType);
  EXPECT_EQ(throttle.max_running, 2u);
  EXPECT_TRUE(absl::IsInvalidArgument(throttles.Upsert({.name = "api", .reset = {"speed"}}).status()));
}

TEST_F(HazardsTest, VarySelectsTheHeadersOfACacheKey) {
  const auto enqueue = [&](const char* tenant, const char* request, const std::vector<std::string>& vary) {
    return client_
        ->Enqueue("q", "t", "",
                  {.headers = {{"tenant", tenant}, {"request", request}},
                   .cache = CacheOptions{.ttl = absl::Hours(1), .vary = vary}})
        .value();
  };
  EXPECT_EQ(enqueue("a", "1", {"tenant"}), enqueue("a", "2", {"tenant"}));
  EXPECT_NE(enqueue("a", "1", {"tenant"}), enqueue("b", "1", {"tenant"}));
  EXPECT_EQ(enqueue("a", "1", {}), enqueue("b", "2", {}));
}

TEST_F(HazardsTest, ShutdownDoesNotRequeueASingleAttempt) {
  std::latch started(1);
  Worker worker({.broker = broker_->address(), .queues = {"q"}, .drain_grace = absl::ZeroDuration()});
  worker.RegisterRaw("charge", [&](TaskContext& context, std::string_view) {
    return Outcome::FromStatus(context.Step("charge", {.max_attempts = 1}, [&] {
      started.count_down();
      context.WaitForCancel(absl::Minutes(1));
      return absl::CancelledError("stopped");
    }));
  });
  ASSERT_TRUE(worker.Start().ok());
  const TaskId id = client_->Enqueue("q", "charge", "", {.max_attempts = 1}).value();
  started.wait();
  worker.Stop();
  EXPECT_EQ(client_->GetTask(id).value().state, TaskState::kDead);
}

TEST_F(HazardsTest, BulkRetrySkipsACompensatedGraphAndSingleRetryIsRefused) {
  worker_.Register<ListValue, ListValue>("ok", [](TaskContext&, const ListValue& request) { return request; });
  worker_.Register<ListValue, ListValue>("fail", [](TaskContext&, const ListValue&) -> absl::StatusOr<ListValue> {
    return absl::InvalidArgumentError("no address");
  });
  ASSERT_TRUE(worker_.Start().ok());
  Workflow order{.name = "order"};
  order.Add("charge", {.type = "ok"}).Add("ship", {.type = "fail"}, {.depends_on = {"charge"}});
  order.Add("refund", {.type = "ok"}, {.depends_on = {"ship"}, .when = StepCondition::kFailure});
  const TaskId id = client_->Enqueue(order.ToTask("q")).value().id;
  ASSERT_EQ(client_->WaitTask(id, absl::Minutes(1)).value().state, TaskState::kDead);

  BulkJobInfo job =
      client_->Bulk().Start({.action = BulkAction::kRetry, .filter = {.queue = "q"}, .all = true}).value();
  while (!job.ended()) job = client_->Bulk().Get(job.id).value();
  EXPECT_EQ(job.changed, 0);
  EXPECT_EQ(job.compensated_workflows, std::vector{id});

  EXPECT_TRUE(absl::IsFailedPrecondition(client_->RetryTask(id)));
}

TEST(EncodeJsonTest, NamesAFieldWithNan) {
  EXPECT_EQ(EncodeJson({{"amount", 1.5}}).value(), R"({"amount":1.5})");
  EXPECT_EQ(EncodeJson({{"amount", NAN}}).status().message(), "payload/amount: JSON has no NaN or infinity");
}

// In a new process, because the environment is read once.
TEST(WarningDeathTest, EachSubjectIsLoggedOnceUnlessItIsIgnored) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto warn = [] {
    setenv("PENSTOCK_IGNORE_WARNINGS", "off, some:a:b", 1);
    SetLogLevel(LogLevel::kInfo);
    SetLogSink([](const LogEntry& entry) { std::fputs(std::string(entry.message).c_str(), stderr); });
    const bool accepted = IgnoreWarning("some", "by-call").ok();
    LogWarning("test", "off", "x", "off");
    for (const char* subject : {"x", "a:b", "by-call", "x", "y"}) LogWarning("test", "some", subject, subject);
    std::_Exit(accepted ? 0 : 1);
  };
  EXPECT_EXIT(warn(), ::testing::ExitedWithCode(0), ::testing::Eq("x [warning some]y [warning some]"));
}

}  // namespace penstock::hazards_test
