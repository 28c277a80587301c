#include "client/task_spec.h"

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/status_details.h"
#include "google/protobuf/text_format.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

NewTask Good() { return {"q", "t", "payload", {}}; }

TEST(TaskSpecTest, EveryFieldArrives) {
  NewTask task = Good();
  task.options = {.unique_key = "u",
                  .unique_window = absl::Seconds(5),
                  .max_attempts = 3,
                  .priority = 9,
                  .delay = absl::Milliseconds(1500),
                  .run_timeout = absl::Minutes(1),
                  .initial_backoff = absl::Seconds(2),
                  .backoff_multiplier = 3,
                  .max_backoff = absl::Minutes(2),
                  .backoff_jitter = 0.5,
                  .result_retention = absl::ZeroDuration(),
                  .headers = {{"h", "v"}},
                  .tags = {"a", "b"},
                  .worker_labels = {{"gpu", "yes"}},
                  .content_type = "text/plain"};
  v1::TaskSpec spec;
  ASSERT_TRUE(FillTaskSpec(task, &spec).ok());
  EXPECT_EQ(spec.ShortDebugString(),
            "queue: \"q\" type: \"t\" payload: \"payload\" content_type: \"text/plain\" headers { key: \"h\" value: "
            "\"v\" } priority: 9 delay { seconds: 1 nanos: 500000000 } run_timeout { seconds: 60 } retry_policy { "
            "max_attempts: 3 initial_backoff { seconds: 2 } multiplier: 3 max_backoff { seconds: 120 } jitter: 0.5 } "
            "unique_key { key: \"u\" window { seconds: 5 } } result_retention { } tags: \"a\" tags: \"b\" "
            "worker_labels { key: \"gpu\" value: "
            "\"yes\" }");
}

TEST(TaskSpecTest, ConvertsReleasesAndStops) {
  v1::UpdateTaskRequest unpin;
  ASSERT_TRUE(FillUpdate(TaskId(0, 1, 0), {.release = ""}, &unpin).ok());
  EXPECT_TRUE(unpin.has_release());
  EXPECT_EQ(unpin.spec().ByteSizeLong(), 0U);
  v1::UpdateTaskRequest mixed;
  EXPECT_EQ(FieldOf(FillUpdate(TaskId(0, 1, 0), {.priority = 1, .release = "v2"}, &mixed)), "release");

  v1::TaskFilter filter;
  FillTaskFilter({.release = "v1", .stopped = true}, &filter);
  EXPECT_EQ(filter.release(), "v1");
  EXPECT_TRUE(filter.stopped());

  v1::Task task;
  EXPECT_FALSE(ToTaskInfo(task).stop.has_value());
  task.set_release("v1");
  task.mutable_stop()->set_reason(v1::STOP_REASON_INVALID_STEP);
  task.mutable_stop()->set_step("charge");
  const TaskInfo info = ToTaskInfo(task);
  EXPECT_EQ(info.release, "v1");
  EXPECT_EQ(info.stop.value_or(WorkflowStop()).reason, WorkflowStop::Reason::kInvalidStep);
  EXPECT_EQ(info.stop.value_or(WorkflowStop()).step, "charge");
}

TEST(TaskSpecTest, WhatWasAskedForComesBack) {
  v1::TaskSpec spec;
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
      R"(queue: "q" type: "t" payload: "p" content_type: "c" headers { key: "h" value: "v" } priority: 0
         run_time { seconds: 7 } expire_time { seconds: 9 } run_timeout { seconds: 60 } result_retention {}
         retry_policy { max_attempts: 3 initial_backoff { seconds: 2 } multiplier: 3 max_backoff { seconds: 4 }
                        jitter: 0 backoff: BACKOFF_EXPONENTIAL }
         unique_key { key: "u" scope: UNIQUE_SCOPE_WAITING conflict: UNIQUE_CONFLICT_DEBOUNCE } tags: "a" tags: "b"
         key: "k" group: "g" cost: 5 life_timeout { seconds: 70 } worker_labels { key: "gpu" value: "yes" }
         keep_input: false named_costs { key: "tokens" value: 12000 })",
      &spec));
  // A new field of the API fails here until it stands above. Only delay, start_within and cache come below.
  // `parent` is output only, `signal` is input only, `workflow` has its own builder, and `files` are uploaded.
  std::vector<const google::protobuf::FieldDescriptor*> given;
  v1::TaskSpec::GetReflection()->ListFields(spec, &given);
  EXPECT_EQ(static_cast<int>(given.size()) + 7, v1::TaskSpec::descriptor()->field_count());
  v1::TaskSpec again;
  ASSERT_TRUE(FillTaskSpec(ToNewTask(spec), &again).ok());
  EXPECT_EQ(again.DebugString(), spec.DebugString());
  ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
      R"(queue: "q" type: "t" delay { seconds: 7 } start_within { seconds: 9 } retry_policy { max_attempts: 3 }
         unique_key { key: "u" window { seconds: 5 } conflict: UNIQUE_CONFLICT_REPLACE })",
      &spec));
  again.Clear();
  ASSERT_TRUE(FillTaskSpec(ToNewTask(spec), &again).ok());
  EXPECT_EQ(again.DebugString(), spec.DebugString());
}

TEST(TaskSpecTest, CacheOptionsRoundTrip) {
  NewTask task = Good();
  task.options.cache = CacheOptions{"k", absl::Seconds(1), absl::Seconds(2), absl::Seconds(3)};
  v1::TaskSpec spec;
  ASSERT_TRUE(FillTaskSpec(task, &spec).ok());
  EXPECT_EQ(spec.cache().ShortDebugString(),
            R"(key: "k" ttl { seconds: 1 } stale_while_revalidate { seconds: 2 } stale_if_error { seconds: 3 })");
  v1::TaskSpec again;
  ASSERT_TRUE(FillTaskSpec(ToNewTask(spec), &again).ok());
  EXPECT_EQ(again.DebugString(), spec.DebugString());
}

TEST(TaskSpecTest, InvalidCacheOptionsNameTheField) {
  const auto rejected = [](const EnqueueOptions& options) {
    v1::TaskSpec spec;
    return FieldOf(FillTaskSpec({"q", "t", "", options}, &spec));
  };
  const absl::Duration hour = absl::Hours(1);
  EXPECT_EQ(rejected({.cache = CacheOptions{}}), "cache.ttl");
  EXPECT_EQ(rejected({.cache = CacheOptions{.key = "\xFC", .ttl = hour}}), "cache.key");
  EXPECT_EQ(rejected({.cache = CacheOptions{.ttl = hour, .stale_if_error = -hour}}), "cache.stale_if_error");
  EXPECT_EQ(rejected({.unique_key = "u", .cache = CacheOptions{.ttl = hour}}), "cache");
  EXPECT_EQ(rejected({.delay = hour, .cache = CacheOptions{.ttl = hour}}), "cache");
}

TEST(TaskSpecTest, LivesAndBackoffsArrive) {
  NewTask task = Good();
  task.options = {.start_within = absl::Seconds(5), .life_timeout = absl::Minutes(2), .backoff = BackoffKind::kLinear};
  v1::TaskSpec spec;
  ASSERT_TRUE(FillTaskSpec(task, &spec).ok());
  EXPECT_EQ(spec.ShortDebugString(),
            "queue: \"q\" type: \"t\" payload: \"payload\" retry_policy { backoff: BACKOFF_LINEAR } life_timeout { "
            "seconds: 120 } start_within { seconds: 5 }");
  task.options = {.backoff = BackoffKind::kFixed};
  ASSERT_TRUE(FillTaskSpec(task, &spec).ok());
  EXPECT_EQ(spec.retry_policy().backoff(), v1::BACKOFF_FIXED);
  task.options = {.backoff_multiplier = 3, .backoff = BackoffKind::kExponential};
  ASSERT_TRUE(FillTaskSpec(task, &spec).ok());
  EXPECT_EQ(spec.retry_policy().backoff(), v1::BACKOFF_EXPONENTIAL);
}

TEST(TaskSpecTest, AnUpdateNamesWhatItChangesAndNoMore) {
  TaskChange change;
  v1::UpdateTaskRequest request;
  EXPECT_EQ(FieldOf(FillUpdate(TaskId(0, 1, 0), change, &request)), "change");
  change.headers.emplace();  // none
  change.start_within = absl::Seconds(5);
  change.life_timeout = absl::ZeroDuration();  // none
  change.retry_policy = TaskRetryPolicy{.max_attempts = 3, .backoff = BackoffKind::kLinear};
  change.worker_labels = std::map<std::string, std::string>{{"gpu", "yes"}};
  change.revision = 2;
  request.Clear();
  ASSERT_TRUE(FillUpdate(TaskId(0, 1, 0), change, &request).ok());
  request.clear_task_id();
  EXPECT_EQ(
      request.ShortDebugString(),
      "spec { retry_policy { max_attempts: 3 backoff: BACKOFF_LINEAR } start_within { seconds: 5 } worker_labels { "
      "key: \"gpu\" value: \"yes\" } } update_mask { paths: \"headers\" paths: \"start_within\" paths: "
      "\"life_timeout\" paths: \"worker_labels\" paths: \"retry_policy\" } revision: 2");
}

// An UpdateTask of every field that the API lets change, but for the start and the payload's file of the command line.
TEST(TaskSpecTest, EveryFieldThatTheApiLetsChangeCanBeChanged) {
  TaskChange change;
  change.queue = "q";
  change.payload = "p";
  change.content_type = "text/plain";
  change.headers.emplace();
  change.tags.emplace();
  change.priority = 1;
  change.delay = absl::Seconds(1);
  change.expire_time = absl::InfiniteFuture();
  change.start_within = absl::ZeroDuration();
  change.life_timeout = absl::Hours(1);
  change.run_timeout = absl::Hours(1);
  change.retry_policy.emplace();
  change.result_retention = absl::Hours(1);
  change.keep_input = true;
  change.group = "g";
  change.cost = 2;
  change.named_costs.emplace();
  change.worker_labels.emplace();
  v1::UpdateTaskRequest request;
  ASSERT_TRUE(FillUpdate(TaskId(0, 1, 0), change, &request).ok());
  std::set<std::string> named(request.update_mask().paths().begin(), request.update_mask().paths().end());
  for (int i = 0; i < v1::TaskSpec::descriptor()->field_count(); ++i) {
    const std::string field(v1::TaskSpec::descriptor()->field(i)->name());
    const bool fixed = field == "type" || field == "unique_key" || field == "key" || field == "workflow" ||
                       field == "parent" || field == "cache" || field == "signal" || field == "files";
    EXPECT_EQ(named.count(field) == 0, fixed || field == "run_time") << field;
  }
}

TEST(TaskSpecTest, WrongChangesAreNamed) {
  const auto refused = [](const TaskChange& change) {
    v1::UpdateTaskRequest request;
    return FieldOf(FillUpdate(TaskId(0, 1, 0), change, &request));
  };
  TaskChange change;
  change.retry_policy = TaskRetryPolicy{.max_attempts = 1'001};
  EXPECT_EQ(refused(change), "max_attempts");
  change.retry_policy = TaskRetryPolicy{.backoff = BackoffKind::kFixed, .backoff_multiplier = 2};
  EXPECT_EQ(refused(change), "backoff_multiplier");
  change = {};
  change.start_within = absl::Hours(24 * 366);
  EXPECT_EQ(refused(change), "start_within");
  change.start_within = absl::Hours(1);
  change.expire_time = absl::Now();
  EXPECT_EQ(refused(change), "start_within");
  change = {};
  change.life_timeout = -absl::Seconds(1);
  EXPECT_EQ(refused(change), "life_timeout");
  change = {};
  change.worker_labels = std::map<std::string, std::string>{{"gpu", ""}};
  EXPECT_EQ(refused(change), "worker_labels");
}

TEST(TaskSpecTest, WhatATaskSavedAndHasLeftIsRead) {
  v1::Task task;
  task.set_checkpoint("row 100");
  EXPECT_FALSE(ToTaskInfo(task).remaining.has_value());
  task.mutable_progress()->mutable_remaining()->set_seconds(90);
  const TaskInfo info = ToTaskInfo(task);
  EXPECT_EQ(info.checkpoint, "row 100");
  EXPECT_EQ(info.remaining, std::optional(absl::Seconds(90)));
}

TEST(TaskSpecTest, AStuckTaskThatIsAskedToStopSaysSo) {
  v1::Task task;
  EXPECT_FALSE(ToTaskInfo(task).stuck || ToTaskInfo(task).cancel_requested);
  EXPECT_EQ(ToTaskInfo(task).priority, 5);
  task.set_stuck(true);
  EXPECT_TRUE(ToTaskInfo(task).stuck);
  EXPECT_FALSE(ToTaskInfo(task).cancel_requested);
  task.set_cancel_requested(true);
  EXPECT_TRUE(ToTaskInfo(task).cancel_requested);
  task.set_priority(0);
  EXPECT_EQ(ToTaskInfo(task).priority, 0);
}

TEST(TaskSpecTest, ALargeCostSuggestsNamedCosts) {
  NewTask task = Good();
  task.options.cost = 1'001;
  v1::TaskSpec spec;
  EXPECT_NE(FillTaskSpec(task, &spec).message().find("use named_costs"), std::string::npos);
}

TEST(TaskSpecTest, WrongFieldsAreNamed) {
  struct Case {
    std::string field;
    std::function<void(NewTask&)> spoil;
  };
  const std::vector<Case> cases = {
      {"queue", [](NewTask& t) { t.queue = ""; }},
      {"queue", [](NewTask& t) { t.queue = std::string(257, 'q'); }},
      {"type", [](NewTask& t) { t.type = "a b"; }},
      {"payload", [](NewTask& t) { t.payload.resize((16 << 20) + 1); }},
      {"priority", [](NewTask& t) { t.options.priority = -1; }},
      {"worker_labels",
       [](NewTask& t) {
         t.options.worker_labels = {{"a=b", "c"}};
       }},
      {"worker_labels",
       [](NewTask& t) {
         t.options.worker_labels = {{"a", ""}};
       }},
      {"worker_labels",
       [](NewTask& t) {
         for (int i = 0; i < 9; ++i) t.options.worker_labels[std::to_string(i)] = "x";
       }},
      {"run_time",
       [](NewTask& t) {
         t.options.run_time = absl::Now();
         t.options.delay = absl::Seconds(1);
       }},
      {"delay", [](NewTask& t) { t.options.delay = absl::InfiniteDuration(); }},
      {"run_timeout", [](NewTask& t) { t.options.run_timeout = absl::Hours(24 * 31); }},
      {"max_attempts", [](NewTask& t) { t.options.max_attempts = 1'001; }},
      {"backoff_multiplier", [](NewTask& t) { t.options.backoff_multiplier = 0.5; }},
      {"backoff_multiplier",
       [](NewTask& t) {
         t.options.backoff_multiplier = 2;
         t.options.backoff = BackoffKind::kFixed;
       }},
      {"start_within", [](NewTask& t) { t.options.start_within = -absl::Seconds(1); }},
      {"start_within",
       [](NewTask& t) {
         t.options.start_within = absl::Seconds(1);
         t.options.expire_time = absl::Now();
       }},
      {"life_timeout", [](NewTask& t) { t.options.life_timeout = absl::Hours(24 * 366); }},
      {"backoff_jitter", [](NewTask& t) { t.options.backoff_jitter = 1.5; }},
      {"unique_key", [](NewTask& t) { t.options.unique_key = std::string(257, 'k'); }},
      {"unique_window", [](NewTask& t) { t.options.unique_window = absl::Seconds(1); }},
      {"result_retention", [](NewTask& t) { t.options.result_retention = absl::Hours(24 * 366); }},
      {"headers", [](NewTask& t) { t.options.headers["k"] = std::string(1 << 20, 'v'); }},
      {"headers", [](NewTask& t) { t.options.headers["k"] = "\xFF"; }},
      {"headers", [](NewTask& t) { t.options.headers["\xFF"] = "v"; }},
      {"content_type", [](NewTask& t) { t.options.content_type = "\xFF"; }},
      {"unique_key", [](NewTask& t) { t.options.unique_key = "M\xFCller"; }},
      {"key", [](NewTask& t) { t.options.key = "M\xFCller"; }},
      {"group", [](NewTask& t) { t.options.group = "M\xFCller"; }},
      {"tags",
       [](NewTask& t) {
         t.options.tags = {"a", "M\xFCller"};
       }},
      {"tags", [](NewTask& t) { t.options.tags.assign(17, "t"); }},
  };
  for (const Case& test : cases) {
    NewTask task = Good();
    test.spoil(task);
    v1::TaskSpec spec;
    EXPECT_EQ(FieldOf(FillTaskSpec(task, &spec)), test.field);
  }
}

}  // namespace
}  // namespace penstock
