#include "client/typed/task_definition.h"

#include <atomic>
#include <future>
#include <set>
#include <stdexcept>

#include "broker/test_broker.h"
#include "client/outbox/enqueue.h"
#include "common/status.h"
#include "gmock/gmock.h"
#include "google/protobuf/wrappers.pb.h"
#include "gtest/gtest.h"
#include "penstock/v1/task.pb.h"
#include "tests/support/temp_folder.h"
#include "worker/json_handler.h"

namespace penstock::definition_test {
namespace {

using google::protobuf::Int64Value;
using nlohmann::json;
using ::testing::HasSubstr;

constexpr absl::Duration kLong = absl::Seconds(60);
const TaskDefinition<int, int> kDouble("q", "double");

struct Order {
  int quantity = 1;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Order, quantity)

enum class Size { kSmall, kLarge };
NLOHMANN_JSON_SERIALIZE_ENUM(Size, {{Size::kSmall, "small"}, {Size::kLarge, "large"}})

class TypedTasks : public ::testing::Test {
 protected:
  TypedTasks() {
    kDouble.Handle(worker_, [](TaskContext&, int n) { return 2 * n; });
  }
  int Doubled(TaskId id) { return kDouble.Wait(*client_, id, kLong).value(); }
  std::string EnqueueStatus(const Workflow& flow) {
    return client_->Enqueue(flow.ToTask("q", "[]")).status().ToString();
  }

  std::unique_ptr<TestBroker> broker_ = TestBroker::Start({.time_runs = true}).value();
  std::unique_ptr<Client> client_ = Client::Connect(broker_->address()).value();
  std::atomic<int> runs_ = 0;
  std::promise<int> noted_;
  Worker worker_{{.broker = broker_->address(), .concurrency = 4}};
};

TEST(TaskDefinitionOptions, OverrideOnlyWhatIsSet) {
  const TaskDefinition<int> task(
      "q", "t", {.max_attempts = 3, .priority = 9, .delay = kLong, .headers = {{"a", "1"}, {"b", "1"}}});
  const EnqueueOptions options =
      task.With(1, {.priority = 0, .run_time = absl::UnixEpoch(), .headers = {{"b", "2"}}}).options;
  EXPECT_EQ(options.max_attempts, 3);
  EXPECT_EQ(options.priority, 0);
  EXPECT_EQ(task.With(1, {.delay = absl::ZeroDuration()}).options.delay, absl::ZeroDuration());
  EXPECT_EQ(task.With(1, {.group = "g", .cost = 2, .tags = {"a", "b"}}).options.delay, kLong);
  EXPECT_EQ(options.delay, absl::ZeroDuration());
  EXPECT_EQ(options.headers, (std::map<std::string, std::string>{{"a", "1"}, {"b", "2"}}));
}

TEST(TaskDefinitionOptions, RequestsCannotShareACacheKey) {
  const EnqueueOptions fixed{.cache = CacheOptions{.key = "k", .ttl = kLong}};
  EXPECT_NO_THROW((void)TaskDefinition<NoPayload>("q", "t", fixed));
  EXPECT_NO_THROW((void)TaskDefinition<int>("q", "t").With(1, fixed));
  EXPECT_THROW((void)TaskDefinition<int>("q", "t", fixed), std::invalid_argument);
}

TEST(TaskDefinitionOptions, OnQueueChangesOnlyTheQueue) {
  const NewTask task = TaskDefinition<int>("q", "t", {.priority = 9}).OnQueue("urgent").With(1);
  EXPECT_EQ(task.queue + " " + task.type, "urgent t");
  EXPECT_EQ(task.options.priority, 9);
}

TEST_F(TypedTasks, TimeoutIsOnlyAnOptionOfCalls) {
  EXPECT_THROW((void)TaskDefinition<int>("q", "t", {.timeout = kLong}), std::invalid_argument);
  const NewTask task = kDouble.With(1, {.timeout = kLong});
  EXPECT_TRUE(client_->Enqueue(task).ok());
  const auto schedule = client_->Schedules().Upsert({.name = "daily", .times = {.cron = "@daily"}, .task = task});
  EXPECT_THAT(schedule.status().ToString(), HasSubstr("run_timeout"));
  const auto row = outbox::EnqueueIn({.execute = [](const outbox::Insert&) { return absl::OkStatus(); }}, task);
  EXPECT_THAT(row.status().ToString(), HasSubstr("run_timeout"));
}

TEST_F(TypedTasks, NeverDecodeTheResultOfAnotherType) {
  const TaskDefinition<int, int> negate("q", "negate");
  negate.Handle(worker_, [](TaskContext&, int n) { return -n; });
  const TaskId doubled = kDouble.Enqueue(*client_, 1, {.unique_key = "k"}).value();
  for (const auto& [group, n] : {std::pair("acme", 2), std::pair("initech", 3)}) {
    ASSERT_TRUE(negate.Enqueue(*client_, n, {.unique_key = "k", .group = group}).ok());
  }
  EXPECT_TRUE(absl::IsFailedPrecondition(negate.Wait(*client_, doubled, kLong).status()));
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(negate.ResultOf(client_->WaitTask(doubled, kLong)).status()));
  EXPECT_EQ(kDouble.WaitByKey(*client_, "k", kLong).value(), 2);
  EXPECT_EQ(negate.WaitByKey(*client_, "k", kLong, "initech").value(), -3);
  EXPECT_THAT(negate.WaitByKey(*client_, "k", kLong).status().ToString(), HasSubstr("ambiguous"));
}

TEST_F(TypedTasks, WorkWithEveryKindOfEnqueue) {
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_EQ(Doubled(kDouble.Enqueue(*client_, 1).value()), 2);
  EXPECT_EQ(kDouble.Fetch(*client_, 2, kLong).value(), 4);
  const TaskId id = client_->EnqueueFuture(kDouble.With(3)).get().value().id;
  EXPECT_EQ(kDouble.ResultOf(client_->WaitFuture(id, kLong).get()).value(), 6);
  EXPECT_EQ(Doubled(client_->EnqueueMany({kDouble.With(0), kDouble.With(4)}).value()[1].id), 8);
  const std::vector<TypedTask<int>> tasks = {kDouble.With(7)};
  EXPECT_EQ(Doubled(client_->EnqueueMany(tasks).value()[0].id), 14);
  EXPECT_EQ(Doubled(client_->EnqueueManyFuture(tasks).get().value()[0].id), 14);
  client_->EnqueueManyAsync(tasks, [&](const auto& results) { noted_.set_value(results.value().size()); });
  EXPECT_EQ(noted_.get_future().get(), 1);
  EXPECT_TRUE(client_->EnqueueMany({}).ok());
  ASSERT_TRUE(
      client_->Schedules().Create({.name = "s", .times = {.interval = absl::Hours(24)}, .task = kDouble.With(5)}).ok());
  EXPECT_EQ(Doubled(client_->Schedules().RunNow("s").value()), 10);
  EXPECT_TRUE(absl::IsDataLoss(client_->Wait<v1::RetryPolicy>(id, kLong).status()));

  outbox::Insert row;
  const auto insert = [&](const outbox::Insert& values) {
    row = values;
    return absl::OkStatus();
  };
  ASSERT_TRUE(outbox::EnqueueIn({.execute = insert}, kDouble.With(6)).ok());
  EXPECT_EQ(row.payload, "6");
  EXPECT_THAT(row.options, HasSubstr("application/json"));
}

TEST_F(TypedTasks, KeepTheirTypeInTheSpool) {
  const testing::TempFolder directory;
  ClientOptions options;
  options.broker = broker_->address();
  options.spool_dir = directory.path();
  options.spool_timeout = absl::Milliseconds(1);
  broker_->Stop();
  const auto producer = Client::Connect(options).value();
  const TaskDefinition<std::string> name("q", "name", {.content_type = "application/json"});
  EXPECT_FALSE(producer->EnqueueOrSpool(name.With("ada")).value().has_value());
  broker_->Resume();
  ASSERT_TRUE(producer->FlushSpool(kLong).ok());
  name.Handle(worker_, [&](TaskContext&, const std::string& text) { noted_.set_value(text.size()); });
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_EQ(noted_.get_future().get(), 3);
}

TEST_F(TypedTasks, ReportEncodingErrorsAndEnqueueNothing) {
  const NewTask bad = TaskDefinition<std::vector<double>>("q", "t").With({1, NAN});
  Workflow flow{.name = "flow"};
  for (const absl::Status& status :
       {client_->Enqueue(bad).status(), client_->EnqueueMany({kDouble.With(1), bad}).status(),
        client_->Fetch(bad, kLong).status(),
        client_->Schedules().Upsert({.name = "s", .times = {.interval = kLong}, .task = bad}).status(),
        client_->Enqueue(flow.Add("a", bad).ToTask("q")).status()}) {
    EXPECT_THAT(status.ToString(), HasSubstr("payload/1: JSON has no NaN"));
  }
  EXPECT_TRUE(absl::IsNotFound(client_->ListTasks({.queue = "q"}).status()));
}

TEST_F(TypedTasks, JsonNeedsNoDefinition) {
  RegisterJson(worker_, "echo", [](TaskContext&, const json& value) -> absl::StatusOr<json> { return value; });
  ASSERT_TRUE(worker_.Start().ok());
  const json object = {{"a", 1}};
  for (const json& payload : {object, json(object.dump())}) {
    EXPECT_EQ(client_->Wait<json>(client_->Enqueue("q", "echo", payload).value(), kLong).value(), object);
  }
}

TEST_F(TypedTasks, EqualMessagesShareACacheEntry) {
  const TaskDefinition<v1::TaskSpec> task("q", "t", {.cache = CacheOptions{.ttl = kLong}});
  std::set<TaskId> ids;
  for (int i = 0; i < 20; ++i) {
    v1::TaskSpec request;
    for (int key = 0; key < 20; ++key) (*request.mutable_headers())[std::to_string((key + i) % 20)] = "v";
    ids.insert(task.Enqueue(*client_, request).value());
    ids.insert(client_->Enqueue("q", "t", request, task.options()).value());
  }
  EXPECT_EQ(ids.size(), 1);
}

TEST_F(TypedTasks, GraphsPassMessagesAsJson) {
  const TaskDefinition<Int64Value, Int64Value> echo("q", "echo", {.content_type = "application/json"});
  echo.Handle(worker_, [](TaskContext&, const Int64Value& customer) { return customer; });
  ASSERT_TRUE(worker_.Start().ok());
  Workflow flow{.name = "all", .output = "each"};
  flow.Add("each", echo.AsStep(), {.for_each = "$input"});
  const TaskDefinition<std::vector<Int64Value>, std::vector<Int64Value>> all("q", "all");
  auto results = all.ResultOf(client_->Fetch(flow.ToTask("q", std::vector{100000017, 100000018}), kLong)).value();
  results = all.ResultOf(client_->Fetch(flow.ToTask(all.With(results)), kLong)).value();
  ASSERT_EQ(results.size(), 2);
  EXPECT_EQ(results[0].value(), 100000017);
  EXPECT_EQ(results[1].value(), 100000018);
}

TEST_F(TypedTasks, GraphsKeepStrings) {
  const TaskDefinition<std::string, std::string> echo("q", "echo");
  echo.Handle(worker_, [](TaskContext&, const std::string& text) { return text; });
  ASSERT_TRUE(worker_.Start().ok());
  const json texts = {"12", "\"q\"", "", "true", "null"};
  for (const NewTask& step : std::vector<NewTask>{echo.AsStep(), echo.With("")}) {
    Workflow flow{.name = "all", .output = "each"};
    flow.Add("each", step, {.for_each = "$input"});
    EXPECT_EQ(client_->Fetch(flow.ToTask("q", texts), kLong).value().result, texts.dump());
  }
}

TEST_F(TypedTasks, StepsNeedARequest) {
  EXPECT_THAT(EnqueueStatus(Workflow{"flow"}.Add("twice", kDouble.AsStep())), HasSubstr("step twice has no request"));
  EXPECT_THAT(client_->Enqueue(kDouble.AsStep()).status().ToString(), HasSubstr("double has no request"));
  EXPECT_EQ(EnqueueStatus(Workflow{"flow"}.Add("a", TaskDefinition<NoPayload>("q", "t").AsStep())), "OK");
}

TEST_F(TypedTasks, GraphsRejectBinaryResultsWhereJsonIsNeeded) {
  const TaskDefinition<int, Int64Value> count("q", "count");
  Workflow flow{.name = "flow"};
  flow.Add("one", count.With(1)).Add("each", count.AsStep(), {.for_each = "$input"});
  const auto with_reader = [&](const StepOptions& options) {
    return EnqueueStatus(Workflow(flow).Add("read", {.type = "read"}, options));
  };
  EXPECT_EQ(with_reader({.depends_on = {"each"}, .input = "one"}), "OK");
  EXPECT_THAT(with_reader({.inputs = {{"n", "one"}}}), HasSubstr("step one returns binary"));
  EXPECT_THAT(with_reader({.for_each = "one"}), HasSubstr("step one returns binary"));
  EXPECT_THAT(with_reader({.input = "each"}), HasSubstr("step each returns binary"));
  flow.output = "each";
  EXPECT_THAT(EnqueueStatus(flow), HasSubstr("step each returns binary"));
}

TEST_F(TypedTasks, CachedDefinitionsWorkEverywhereWithoutTheirCache) {
  const TaskDefinition<int, int> cached("q", "double", {.cache = CacheOptions{.ttl = kLong}});
  const auto uncached = cached.WithoutCache();
  const auto names_remedy = HasSubstr("WithoutCache()");
  const auto schedule = [&](const NewTask& task) {
    return client_->Schedules().Create({.name = "s", .times = {.interval = kLong}, .task = task}).status().ToString();
  };
  EXPECT_THAT(schedule(cached.With(1)), names_remedy);
  EXPECT_EQ(schedule(uncached.With(1)), "OK");
  EXPECT_THAT(EnqueueStatus(Workflow{"flow"}.Add("a", cached.AsStep(), {.for_each = "$input"})), names_remedy);
  EXPECT_EQ(EnqueueStatus(Workflow{"flow"}.Add("a", uncached.AsStep(), {.for_each = "$input"})), "OK");

  const TaskDefinition<bool, int> parent("q", "parent", {.max_attempts = 1});
  parent.Handle(worker_, [=](TaskContext& context, bool use_cache) -> absl::StatusOr<int> {
    ASSIGN_OR_RETURN(int sum, context.Call("one", (use_cache ? cached : uncached).With(1)));
    ASSIGN_OR_RETURN(const auto results, context.Map("many", uncached, {2, 3}));
    RETURN_IF_ERROR(results.ForEach([&](const absl::StatusOr<int>& result) { sum += result.value(); }));
    EXPECT_THAT(context.Enqueue(cached.With(1)).ToString(), names_remedy);
    RETURN_IF_ERROR(context.Enqueue(uncached.With(1)));
    return sum;
  });
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_THAT(parent.Fetch(*client_, true, kLong).status().ToString(), names_remedy);
  EXPECT_EQ(parent.Fetch(*client_, false, kLong).value(), 12);
}

TEST_F(TypedTasks, HandlersMayBeMoveOnly) {
  const TaskDefinition<NoPayload, int> single("q", "single");
  const TaskDefinition<NoPayload, int> batch("q", "batch");
  single.Handle(worker_, [n = std::make_unique<int>(1)](TaskContext&, NoPayload) { return *n; });
  batch.HandleBatch(worker_, [n = std::make_unique<int>(2)](auto tasks) { return std::vector<int>(tasks.size(), *n); });
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_EQ(single.Fetch(*client_, kLong).value(), 1);
  EXPECT_EQ(batch.Fetch(*client_, kLong).value(), 2);
}

TEST_F(TypedTasks, SignalsTakeValuesAndBraces) {
  const TaskDefinition<NoPayload, std::string> join("q", "join");
  join.Handle(worker_, [](TaskContext& context, NoPayload) -> absl::StatusOr<std::string> {
    std::string all;
    for (const char* name : {"a", "b", "c", "d", "e"}) {
      ASSIGN_OR_RETURN(const auto value, context.WaitForSignal(name));
      all += value.value_or("timeout") + ";";
    }
    return all;
  });
  const TaskId id = join.Enqueue(*client_, {}).value();
  EXPECT_TRUE(absl::IsInvalidArgument(client_->SignalTask(id, "a", NAN).status()));
  ASSERT_TRUE(client_->SignalTask(id, "a", Order{2}).ok());
  ASSERT_TRUE(client_->SignalTask(id, "b", "text").ok());
  ASSERT_TRUE(client_->SignalTask(id, "c", {"bytes"}).ok());
  ASSERT_TRUE(client_->SignalTask(id, "d", {}).ok());
  ASSERT_TRUE(client_->SignalTask(id, "e", json::array()).ok());
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_EQ(join.Wait(*client_, id, kLong).value(), R"({"quantity":2};text;bytes;;[];)");
}

TEST_F(TypedTasks, UnknownJsonFieldsFollowTheHandlersOption) {
  const auto handler = [](TaskContext&, const v1::RetryPolicy& policy) { return policy.max_attempts(); };
  worker_.Register<v1::RetryPolicy, int>("default", handler);
  worker_.Register<v1::RetryPolicy, int>("reject", handler, {.unknown_fields = UnknownFields::kReject});
  ASSERT_TRUE(worker_.Start().ok());
  const json payload = {{"maxAttempts", 3}, {"surprise", 1}};
  EXPECT_EQ(client_->Wait<int>(client_->Enqueue("q", "default", payload).value(), kLong).value(), 3);
  EXPECT_THAT(client_->Wait<int>(client_->Enqueue("q", "reject", payload).value(), kLong).status().ToString(),
              HasSubstr("surprise"));
}

TEST_F(TypedTasks, StructsDetectAMisspelledField) {
  const TaskDefinition<Order, bool> check("q", "check");
  check.HandleBatch(worker_, [](auto tasks) { return std::vector<bool>(tasks.size(), true); },
                    {.unknown_fields = UnknownFields::kReject});
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_TRUE(check.Fetch(*client_, {.quantity = 2}, kLong).value());
  const TaskId id = client_->Enqueue("q", "check", json{{"qty", 2}}).value();
  EXPECT_THAT(check.Wait(*client_, id, kLong).status().ToString(), HasSubstr("/qty"));
}

TEST_F(TypedTasks, AnUnknownEnumNameFailsTheAttemptBeforeTheHandler) {
  const auto handler = [](TaskContext&, const v1::Task&) { return 1; };
  worker_.Register<v1::Task, int>("default", handler);
  worker_.RegisterBatch<std::vector<Size>, int>("batch", [](auto tasks) { return std::vector<int>(tasks.size()); });
  worker_.Register<v1::Task, int>("reject", handler, {.unknown_fields = UnknownFields::kReject});
  worker_.Register<v1::Task, int>("ignore", handler, {.unknown_fields = UnknownFields::kIgnore});
  ASSERT_TRUE(worker_.Start().ok());
  const auto finish = [&](const char* type, const json& payload) {
    const EnqueueOptions options{.max_attempts = 2, .initial_backoff = absl::Milliseconds(1)};
    return client_->WaitTask(client_->Enqueue("q", type, payload, options).value(), kLong).value();
  };
  const json message = {{"state", "huge"}};
  for (const TaskInfo& task : {finish("default", message), finish("batch", json::array({"huge"}))}) {
    ASSERT_EQ(task.attempt, 2);
    EXPECT_THAT(task.attempts.back().error_message, HasSubstr("huge"));
  }
  const TaskInfo rejected = finish("reject", message);
  EXPECT_EQ(rejected.state, TaskState::kDead);
  EXPECT_EQ(rejected.attempt, 1);
  EXPECT_EQ(finish("ignore", message).state, TaskState::kCompleted);
}

TEST_F(TypedTasks, BatchesRejectOnlyTheWrongPayload) {
  const TaskDefinition<int, int> negate("q", "negate");
  negate.HandleBatch(worker_,
                     [](std::span<const BatchTask<int>> tasks) {
                       std::vector<int> results;
                       for (const auto& task : tasks) results.push_back(-task.request);
                       return results;
                     },
                     {.max_size = 3, .max_wait = absl::Seconds(10)});
  const auto tasks = client_->EnqueueMany({negate.With(1), {"q", "negate", "1.5"}, negate.With(3)}).value();
  ASSERT_TRUE(worker_.Start().ok());
  EXPECT_EQ(negate.Wait(*client_, tasks[0].id, kLong).value(), -1);
  EXPECT_THAT(negate.Wait(*client_, tasks[1].id, kLong).status().ToString(), HasSubstr("payload: 1.5 does not fit"));
  EXPECT_EQ(negate.Wait(*client_, tasks[2].id, kLong).value(), -3);
}

TEST_F(TypedTasks, WorkInDurableHandlers) {
  const TaskDefinition<NoPayload> parent("q", "parent");
  const TaskDefinition<NoPayload> nothing("q", "nothing");
  const TaskDefinition<int> note("q", "note");
  nothing.Handle(worker_, [](TaskContext&, NoPayload) {});
  note.Handle(worker_, [&](TaskContext&, int n) { noted_.set_value(n); });
  parent.Handle(worker_, [=, this](TaskContext& context, NoPayload) -> absl::Status {
    ASSIGN_OR_RETURN(const auto items, context.Step("items", [&] { return std::vector<int>(2, ++runs_); }));
    ASSIGN_OR_RETURN(const auto signal, context.WaitForSignal<Int64Value>("go"));
    RETURN_IF_ERROR(context.Call("nothing", nothing.With()));
    ASSIGN_OR_RETURN(int sum,
                     context.Call("one", kDouble.With(static_cast<int>(signal.value_or(Int64Value()).value()))));
    ASSIGN_OR_RETURN(const auto results, context.Map("many", kDouble, items));
    RETURN_IF_ERROR(results.ForEach([&](const absl::StatusOr<int>& result) {
      sum += result.value_or(0);
      return result.status();
    }));
    return context.Enqueue(note.With(sum));
  });
  ASSERT_TRUE(worker_.Start().ok());
  const TaskId id = parent.Enqueue(*client_).value();
  ASSERT_TRUE(client_->SignalTask(id, "go", 100000017).ok());
  ASSERT_EQ(parent.Wait(*client_, id, kLong), absl::OkStatus());
  EXPECT_EQ(noted_.get_future().get(), 200000038);
  EXPECT_EQ(runs_, 1);
}

}  // namespace
}  // namespace penstock::definition_test
