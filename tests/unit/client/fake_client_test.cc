#include "client/fake_client.h"

#include <future>
#include <map>

#include "common/status_details.h"
#include "gtest/gtest.h"

namespace penstock {
namespace {

TEST(FakeClientTest, RemembersWhatWasEnqueued) {
  FakeClient client;
  const TaskId id = client.Enqueue("mail", "mail.welcome", "ann").value();
  ASSERT_EQ(client.EnqueuedOfType("mail.welcome").size(), 1u);
  EXPECT_EQ(client.EnqueuedOfType("mail.welcome")[0].task.payload, "ann");
  EXPECT_TRUE(client.EnqueuedOfType("other").empty());
  client.Complete(id, "sent");
  EXPECT_EQ(client.Wait<std::string>(id, absl::ZeroDuration()).value(), "sent");
}

TEST(FakeClientTest, DeadTaskTellsItsError) {
  FakeClient client;
  const TaskId id = client.Enqueue("mail", "mail.welcome", "ann").value();
  client.Kill(id, "no such mailbox");
  auto result = client.Wait<std::string>(id, absl::ZeroDuration());
  EXPECT_EQ(result.status().code(), absl::StatusCode::kAborted);
  EXPECT_EQ(std::string(result.status().message()), "the task is dead: rejected; last error: no such mailbox");
}

TEST(FakeClientTest, StreamsItemsAndThenTheOutcome) {
  FakeClient client;
  const TaskId id = client.Enqueue("mail", "mail.welcome", "ann").value();
  std::string seen;
  const auto collect = [&](const TaskStreamEvent& event) {
    seen += event.task == nullptr ? event.step + event.json : event.task->result;
    return absl::OkStatus();
  };
  client.AddOutput(id, "1");
  EXPECT_EQ(client.Stream(id, collect, {.stored_only = true}), absl::OkStatus());
  EXPECT_TRUE(absl::IsOutOfRange(client.Stream(id, collect, {.after = 2})));
  EXPECT_TRUE(absl::IsDeadlineExceeded(client.Stream(id, collect, {.after = 1, .timeout = absl::ZeroDuration()})));
  const auto follow = [&](std::stop_token stop) {
    return client.Stream(id, collect, {.after = 1, .stop = std::move(stop)});
  };
  std::stop_source stop;
  auto stopped = std::async(std::launch::async, follow, stop.get_token());
  stop.request_stop();
  EXPECT_TRUE(absl::IsCancelled(stopped.get()));
  auto live = std::async(std::launch::async, follow, std::stop_token());
  client.AddOutput(id, "2", "step");
  client.Complete(id, "sent");
  EXPECT_EQ(live.get(), absl::OkStatus());
  EXPECT_EQ(seen, "1step2sent");
}

TEST(FakeClientTest, FailsAsTold) {
  FakeClient client;
  client.FailEnqueues(absl::UnavailableError("down"));
  EXPECT_EQ(client.Enqueue("mail", "mail.welcome", "ann").status().code(), absl::StatusCode::kUnavailable);
  EXPECT_TRUE(client.Enqueued().empty());
}

TEST(FakeClientTest, KnowsDuplicates) {
  FakeClient client;
  const TaskId id = client.Enqueue("mail", "a", "", {.unique_key = "k"}).value();
  EXPECT_TRUE(client.Enqueue(NewTask{"mail", "a", "", {.unique_key = "k"}})->duplicate);
  client.Complete(id, "");
  EXPECT_FALSE(client.Enqueue(NewTask{"mail", "a", "", {.unique_key = "k"}})->duplicate);
}

TEST(FakeClientTest, ManyAreRememberedAndFailAsTold) {
  FakeClient client;
  auto results = client.EnqueueManyFuture(std::vector<NewTask>(3, NewTask{"mail", "a", "x", {}})).get();
  ASSERT_TRUE(results.ok()) << results.status();
  EXPECT_EQ(results->size(), 3u);
  EXPECT_EQ(client.Enqueued().size(), 3u);
  client.FailEnqueues(absl::UnavailableError("down"));
  EXPECT_EQ(client.EnqueueManyFuture({NewTask{"mail", "a", "x", {}}}).get().status().code(),
            absl::StatusCode::kUnavailable);
}

TEST(FakeClientTest, TaskThatIsWaitedForTellsItsEnd) {
  std::future<absl::StatusOr<TaskInfo>> never;
  {
    FakeClient client;
    const TaskId done = client.Enqueue("mail", "a", "").value();
    const TaskId dead = client.Enqueue("mail", "a", "").value();
    auto first = client.WaitFuture(done, absl::Minutes(1));
    auto second = client.WaitFuture(dead, absl::Minutes(1));
    EXPECT_EQ(client.WaitFuture(done, absl::ZeroDuration()).get()->state, TaskState::kAvailable);
    client.Complete(done, "sent");
    client.Kill(dead, "no such mailbox");
    EXPECT_EQ(first.get()->result, "sent");
    EXPECT_EQ(second.get()->state, TaskState::kDead);
    EXPECT_EQ(client.WaitFuture(done, absl::Minutes(1)).get()->result, "sent");
    EXPECT_EQ(client.WaitFuture(TaskId(0, 99, 0), absl::Minutes(1)).get().status().code(), absl::StatusCode::kNotFound);
    never = client.WaitFuture(client.Enqueue("mail", "a", "").value(), absl::Minutes(1));
  }
  EXPECT_EQ(never.get().status().code(), absl::StatusCode::kCancelled);
}

TEST(FakeClientTest, CallsThatBlockAreRefusedInACallbackAsByTheRealClient) {
  FakeClient client;
  bool called = false;
  client.EnqueueAsync(NewTask{"mail", "a", "x", {}}, [&](absl::StatusOr<EnqueueResult> result) {
    called = true;
    EXPECT_EQ(client.Enqueue("mail", "a", "x").status().code(), absl::StatusCode::kFailedPrecondition);
    EXPECT_EQ(client.GetTask(result->id).status().code(), absl::StatusCode::kFailedPrecondition);
  });
  EXPECT_TRUE(called);
  EXPECT_EQ(client.Enqueued().size(), 1u);
}

TEST(FakeClientTest, ThrottlesAreRememberedAndHoldNothingBack) {
  FakeClient client;
  NewThrottle throttle;
  throttle.name = "api";
  EXPECT_EQ(FieldOf(client.Throttles().Create(throttle).status()), "throttle.max_running");
  throttle.max_running = 0;
  throttle.rate = ThrottleRate{5, absl::Seconds(1), 0};
  EXPECT_EQ(FieldOf(client.Throttles().Create(throttle).status()), "throttle.max_running");
  throttle.rate.reset();
  throttle.max_running = 1;
  ASSERT_TRUE(client.Throttles().Create(throttle).ok());
  EXPECT_TRUE(absl::IsAlreadyExists(client.Throttles().Create(throttle).status()));
  ThrottleChange change;
  change.max_running = 0;
  EXPECT_EQ(FieldOf(client.Throttles().Update("api", change).status()), "max_running");
  change = {.no_max_running = true};
  EXPECT_EQ(FieldOf(client.Throttles().Update("api", change).status()), "max_running");
  change.rate = ThrottleRate{5, absl::Seconds(1), 0};
  ASSERT_TRUE(client.Throttles().Update("api", change).ok());
  EXPECT_EQ(client.Throttles().Get("api")->rate->tasks, 5);
  EXPECT_FALSE(client.Throttles().Get("api")->max_running);
  change = {};
  change.groups = {"acme", ""};
  EXPECT_EQ(FieldOf(client.Throttles().Update("api", change).status()), "groups[1]");
  change.groups = {"acme"};
  EXPECT_EQ(client.Throttles().Update("api", change)->groups, std::vector<std::string>{"acme"});
  EXPECT_EQ(client.Throttles().List()->size(), 1);
  EXPECT_TRUE(client.Throttles().Delete("api").ok());
  EXPECT_TRUE(absl::IsNotFound(client.Throttles().Get("api").status()));
}

TEST(FakeClientTest, QueuesKeepTheirSettingsAndCountWhatTheyHave) {
  FakeClient client;
  QueueSettings settings;
  settings.overflow_policy = OverflowPolicy::kDropOldest;
  EXPECT_EQ(FieldOf(client.Queues().Create("mail", settings).status()), "queue.settings.overflow_policy");
  settings.max_waiting = 10;
  settings.cancelled_retention = absl::Hours(1);
  ASSERT_TRUE(client.Queues().Create("mail", settings).ok());
  EXPECT_TRUE(absl::IsAlreadyExists(client.Queues().Create("mail").status()));
  settings.cancelled_retention = kAsCompleted;
  EXPECT_FALSE(client.Queues().Update("mail", settings)->settings.cancelled_retention.has_value());
  EXPECT_EQ(FieldOf(client.Queues().Update("mail", {.run_timeout = absl::ZeroDuration()}).status()),
            "queue.settings.run_timeout");
  EXPECT_EQ(client.Queues().Get("mail")->settings.max_waiting, 10u);

  const TaskId dead = client.Enqueue("mail", "a", "").value();
  client.Kill(dead, "no");
  client.Complete(client.Enqueue("mail", "a", "").value(), "");
  const TaskId waits = client.Enqueue("mail", "a", "").value();
  ASSERT_TRUE(client.Enqueue("reports", "a", "").ok());  // a queue appears with its first task
  const auto queue = client.Queues().Get("mail");
  EXPECT_EQ(queue->dead, 1u);
  EXPECT_EQ(queue->completed_total, 1u);
  EXPECT_EQ(queue->waiting(), 1u);
  EXPECT_EQ(client.Queues().List()->size(), 2u);

  EXPECT_TRUE(absl::IsFailedPrecondition(client.Queues().Delete("mail")));
  auto waiting = client.WaitFuture(waits, absl::Minutes(1));
  EXPECT_EQ(client.Queues().Purge("mail").value(), 1u);
  EXPECT_TRUE(absl::IsNotFound(waiting.get().status()));
  EXPECT_TRUE(client.GetTask(dead).ok());
  EXPECT_TRUE(client.Queues().Delete("mail", true).ok());
  EXPECT_TRUE(absl::IsNotFound(client.GetTask(dead).status()));
  EXPECT_TRUE(absl::IsNotFound(client.Queues().Get("mail").status()));
}

TEST(FakeClientTest, AQueueUpdateMergesAndResets) {
  FakeClient client;
  QueueSettings settings;
  settings.run_timeout = absl::Seconds(5);
  settings.group_weights = std::map<std::string, double>{{"a.b", 2.0}, {"c", 3.0}};
  settings.events = EventSettings{.queue = "events", .include_result = true};
  ASSERT_TRUE(client.Queues().Upsert("mail", settings).ok());
  QueueSettings change;
  change.group_weights = std::map<std::string, double>{{"d", 4.0}};
  change.reset = {"run_timeout", "group_weights.a.b", "events.include_result"};
  settings = client.Queues().Update("mail", change).value().settings;
  EXPECT_EQ(settings.run_timeout, absl::Minutes(30));
  EXPECT_EQ(settings.group_weights, (std::map<std::string, double>{{"c", 3.0}, {"d", 4.0}}));
  EXPECT_EQ(settings.events.value().queue, "events");
  EXPECT_FALSE(settings.events.value().include_result);
  EXPECT_TRUE(absl::IsInvalidArgument(client.Queues().Update("mail", {.reset = {"colour"}}).status()));
}

TEST(FakeClientTest, AQueueThatDrainsTakesNoTasks) {
  FakeClient client;
  const TaskId task = client.Enqueue("reports", "a", "").value();
  ASSERT_TRUE(client.Queues().Create("mail").ok());
  ASSERT_TRUE(client.Queues().Pause("mail").ok());
  ASSERT_TRUE(client.Queues().Pause("mail", {.type = "a"}, absl::Hours(1)).ok());
  EXPECT_EQ(client.Queues().Get("mail")->pauses.size(), 2u);
  EXPECT_TRUE(client.Enqueue("mail", "a", "").ok());
  ASSERT_TRUE(client.Queues().Drain("mail").ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(client.Enqueue("mail", "a", "").status()));
  EXPECT_TRUE(absl::IsFailedPrecondition(
      client.EnqueueMany({NewTask{"reports", "a", "", {}}, NewTask{"mail", "a", "", {}}}).status()));
  TaskChange move;
  move.queue = "mail";
  EXPECT_TRUE(absl::IsFailedPrecondition(client.UpdateTask(task, move).status()));
  EXPECT_EQ(client.Enqueued().size(), 2u);
  ASSERT_TRUE(client.Queues().Resume("mail").ok());
  EXPECT_FALSE(client.Queues().Get("mail")->paused);
  EXPECT_EQ(client.Queues().Get("mail")->pauses.at(0).part, QueuePart{.type = "a"});
  EXPECT_TRUE(client.UpdateTask(task, move).ok());
  EXPECT_EQ(client.Queues().Get("mail")->available, 2u);
}

TEST(FakeClientTest, KeysAreHeldAsTheTestSays) {
  FakeClient client;
  client.HoldKey("mail", {.key = "a", .state = TaskState::kDead, .waiting = 2});
  client.HoldKey("mail", {.key = "b", .state = TaskState::kRunning});
  const auto first = client.Queues().ListKeys("mail", 1);
  ASSERT_EQ(first->keys.size(), 1u);
  EXPECT_EQ(first->keys[0].waiting, 2u);
  const auto second = client.Queues().ListKeys("mail", 1, first->next_page_token);
  EXPECT_EQ(second->keys.at(0).key, "b");
  EXPECT_TRUE(second->next_page_token.empty());
  EXPECT_TRUE(client.Queues().ReleaseKey("mail", "a").ok());
  EXPECT_TRUE(absl::IsNotFound(client.Queues().ReleaseKey("mail", "a")));
  EXPECT_TRUE(absl::IsFailedPrecondition(client.Queues().ReleaseKey("mail", "b")));
}

TEST(FakeClientTest, TasksTellWhatTheyWereMadeOfAndWhatTheTestSaysTheyLogged) {
  FakeClient client;
  const TaskId task = client.Enqueue("mail", "a", "x", {.key = "k", .priority = 7, .tags = {"red"}}).value();
  client.AddLogLine(task, "one");
  client.AddLogLine(task, "two");
  const auto info = client.GetTask(task);
  EXPECT_EQ(info->key, "k");
  EXPECT_EQ(info->priority, 7);
  EXPECT_EQ(info->tags, std::vector<std::string>{"red"});
  EXPECT_EQ(info->run_time.has_value(), true);
  EXPECT_FALSE(info->end_time.has_value());
  const auto log = client.ListTaskLogLines(task);
  ASSERT_EQ(log->lines.size(), 2u);
  client.AddLogLine(task, "three");
  EXPECT_EQ(client.ListTaskLogLines(task, log->last_position)->lines.at(0).text, "three");
  ASSERT_TRUE(client.CancelTask(task, "not needed").ok());
  const auto cancelled = client.GetTask(task, true);
  EXPECT_EQ(cancelled->cancel_reason, "not needed");
  EXPECT_EQ(cancelled->priority, 7);
  EXPECT_TRUE(cancelled->end_time.has_value());
  EXPECT_FALSE(cancelled->key.empty());
  EXPECT_TRUE(cancelled->payload.empty());  // a broker does not keep it either
}

TEST(FakeClientTest, ListsAndBulkJobsKnowSimpleFilters) {
  FakeClient client;
  const TaskId red = client.Enqueue("mail", "a", "", {.tags = {"red"}}).value();
  const TaskId keyed = client.Enqueue("mail", "a", "", {.key = "k", .group = "g"}).value();
  const TaskId other = client.Enqueue("mail", "b", "").value();
  (void)client.Enqueue("reports", "a", "").value();
  const auto ids = [&](const TaskFilter& filter) {
    std::vector<TaskId> found;
    for (std::string token;;) {
      const auto page = client.ListTasks(filter, 1, token);
      EXPECT_TRUE(page.ok()) << page.status();
      for (const TaskInfo& task : page->tasks) found.push_back(task.id);
      token = page->next_page_token;
      if (token.empty()) return found;
    }
  };
  EXPECT_EQ(ids({.queue = "mail"}), (std::vector<TaskId>{red, keyed, other}));
  EXPECT_EQ(ids({.queue = "mail", .tag = "red"}), std::vector<TaskId>{red});
  EXPECT_EQ(ids({.queue = "mail", .key = "k", .group = "g"}), std::vector<TaskId>{keyed});
  EXPECT_TRUE(absl::IsUnimplemented(client.ListTasks({.queue = "mail", .where = "payload.a"}).status()));

  BulkJobSpec spec;
  spec.filter = {.queue = "mail", .type = "a"};
  spec.dry_run = true;
  EXPECT_EQ(client.Bulk().Start(spec)->matched, 2);
  spec.dry_run = false;
  const auto job = client.Bulk().Start(spec, "once");
  ASSERT_TRUE(job.ok()) << job.status();
  EXPECT_EQ(job->changed, 2);
  EXPECT_EQ(client.GetTask(red)->state, TaskState::kCancelled);
  EXPECT_EQ(client.GetTask(other)->state, TaskState::kAvailable);
  EXPECT_EQ(client.Bulk().Start(spec, "once")->id, job->id);
  EXPECT_EQ(client.Bulk().Wait(job->id, absl::ZeroDuration())->state, BulkJobState::kDone);
  EXPECT_EQ(client.Bulk().List()->size(), 2);
  EXPECT_TRUE(absl::IsFailedPrecondition(client.Bulk().Stop(job->id).status()));
  spec.action = BulkAction::kDelete;
  spec.filter.states = {TaskState::kCancelled};
  EXPECT_EQ(client.Bulk().Start(spec)->changed, 2);
  EXPECT_TRUE(absl::IsNotFound(client.GetTask(red).status()));
  spec.filter.states = {TaskState::kRunning};
  EXPECT_TRUE(absl::IsFailedPrecondition(client.Bulk().Start(spec).status()));
}

TEST(FakeClientTest, ChangesAreSeenInWhatWasEnqueued) {
  FakeClient client;
  const TaskId id = client
                        .Enqueue("mail", "a", "old",
                                 {.max_attempts = 9,
                                  .expire_time = absl::Now() + absl::Hours(1),
                                  .initial_backoff = absl::Seconds(7),
                                  .headers = {{"trace", "a"}},
                                  .worker_labels = {{"gpu", "yes"}}})
                        .value();
  TaskChange change;
  change.payload = "new";
  change.headers = std::map<std::string, std::string>{{"trace", "b"}};
  change.start_within = absl::Minutes(5);
  change.life_timeout = absl::Hours(2);
  change.retry_policy = TaskRetryPolicy{.max_attempts = 3, .backoff = BackoffKind::kFixed};
  change.worker_labels.emplace();
  change.revision = 0;
  const auto changed = client.UpdateTask(id, change);
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_EQ(changed->revision, 1);
  EXPECT_EQ(client.GetTask(id, true)->payload, "new");
  const EnqueueOptions options = client.Enqueued().at(0).task.options;
  EXPECT_EQ(client.Enqueued().at(0).task.payload, "new");
  EXPECT_EQ(options.headers, (std::map<std::string, std::string>{{"trace", "b"}}));
  EXPECT_EQ(options.start_within, absl::Minutes(5));
  EXPECT_FALSE(options.expire_time.has_value());
  EXPECT_EQ(options.life_timeout, absl::Hours(2));
  EXPECT_EQ(options.max_attempts, 3);
  EXPECT_EQ(options.backoff, BackoffKind::kFixed);
  EXPECT_EQ(options.initial_backoff, absl::Seconds(7));
  EXPECT_TRUE(options.worker_labels.empty());

  EXPECT_EQ(client.UpdateTask(id, change).status().code(), absl::StatusCode::kAborted);
  change.revision.reset();
  change.retry_policy->max_attempts = -1;
  EXPECT_EQ(FieldOf(client.UpdateTask(id, change).status()), "max_attempts");
  change.retry_policy.reset();
  change.start_within.reset();
  change.expire_time = absl::Now() + absl::Hours(1);
  EXPECT_EQ(client.UpdateTask(id, change)->revision, 2);
  EXPECT_EQ(client.Enqueued().at(0).task.options.start_within, absl::ZeroDuration());
  client.Complete(id, "done");
  EXPECT_EQ(client.UpdateTask(id, change).status().code(), absl::StatusCode::kFailedPrecondition);
  EXPECT_EQ(client.UpdateTask(TaskId(0, 99, 0), change).status().code(), absl::StatusCode::kNotFound);
}

TEST(FakeClientTest, DeletedTasksAreGoneAndWhoWaitsHearsOfIt) {
  FakeClient client;
  const TaskId id = client.Enqueue("mail", "a", "", {.unique_key = "k"}).value();
  auto waiting = client.WaitFuture(id, absl::Minutes(1));
  EXPECT_TRUE(client.DeleteTask(id).ok());
  EXPECT_EQ(waiting.get().status().code(), absl::StatusCode::kNotFound);
  EXPECT_TRUE(client.Enqueued().empty());
  EXPECT_EQ(client.DeleteTask(id).code(), absl::StatusCode::kNotFound);
  const TaskId next = client.Enqueue("mail", "a", "", {.unique_key = "k"}).value();  // the key is free
  EXPECT_NE(next, id);
  client.Complete(next, "done");
  EXPECT_TRUE(client.DeleteTask(next).ok());
  EXPECT_TRUE(client.Enqueued().empty());
}

TEST(FakeClientTest, TheTypeAndTheGroupArePartOfAUniqueKey) {
  FakeClient client;
  const TaskId plain = client.Enqueue("mail", "a", "", {.unique_key = "k"}).value();
  const TaskId grouped = client.Enqueue("mail", "a", "", {.unique_key = "k", .group = "g"}).value();
  const TaskId typed = client.Enqueue("mail", "b", "", {.unique_key = "k"}).value();
  EXPECT_TRUE(absl::IsFailedPrecondition(client.FindTaskByKey("mail", "k").status()));
  EXPECT_EQ(client.FindTask({"mail", "k", "a", ""}).value(), plain);
  EXPECT_EQ(client.FindTask({"mail", "k", "", "g"}).value(), grouped);
  EXPECT_EQ(client.FindTask({"mail", "k", "b"}).value(), typed);
}

TEST(FakeClientTest, AUniqueKeyFindsTheNewestTaskAndDeletesAll) {
  FakeClient client;
  const TaskId other = client.Enqueue("mail", "a", "").value();
  client.Complete(client.Enqueue("mail", "a", "", {.unique_key = "k", .tags = {"ann"}}).value(), "done");
  EXPECT_EQ(client.WaitByKey<std::string>("mail", "k", absl::ZeroDuration()).value(), "done");
  EXPECT_EQ(client.GetTaskByKey("mail", "k").value().tags, std::vector<std::string>{"ann"});
  const TaskId newer = client.Enqueue("mail", "a", "", {.unique_key = "k"}).value();
  EXPECT_TRUE(client.CancelTaskByKey("mail", "k").value());
  EXPECT_EQ(client.FindTaskByKey("mail", "k").value(), newer);
  EXPECT_EQ(client.ExplainTaskByKey("mail", "k").value().state, TaskState::kCancelled);
  EXPECT_EQ(FieldOf(client.DeleteTasksByKey("mail", "").status()), "unique_key");
  EXPECT_EQ(client.DeleteTasksByKey("mail", "k", {.dry_run = true}).value().deleted, 2);
  EXPECT_EQ(client.DeleteTasksByKey("mail", "k").value().deleted, 2);
  EXPECT_TRUE(absl::IsNotFound(client.FindTaskByKey("mail", "k").status()));
  EXPECT_TRUE(client.GetTask(other).ok());
}

TEST(FakeClientTest, ABulkDeletionReachesCompletedTasksOnlyOnRequest) {
  FakeClient client;
  client.Complete(client.Enqueue("mail", "a", "", {.group = "acme"}).value(), "done");
  BulkJobSpec spec{.action = BulkAction::kDelete, .filter = {.queue = "mail", .group = "acme"}};
  EXPECT_EQ(client.Bulk().Start(spec).value().changed, 0);
  spec.filter.states = {TaskState::kCompleted};
  EXPECT_EQ(client.Bulk().Start(spec).value().changed, 1);
  spec.filter.group.clear();
  EXPECT_EQ(FieldOf(client.Bulk().Start(spec).status()), "spec.filter");
}

TEST(FakeClientTest, SchedulesAreRememberedAndRunWhenTheTestSays) {
  FakeClient client;
  NewSchedule schedule;
  schedule.name = "nightly";
  schedule.times = {.cron = "30 2 * * *", .time_zone = "Europe/Berlin"};
  schedule.task = {.queue = "reports", .type = "report.generate", .payload = "{}"};
  const auto made = client.Schedules().Create(schedule);
  ASSERT_TRUE(made.ok()) << made.status();
  EXPECT_EQ(made->next_times.size(), 5);
  EXPECT_TRUE(absl::IsAlreadyExists(client.Schedules().Create(schedule).status()));
  const auto task = client.Schedules().RunNow("nightly");
  ASSERT_TRUE(task.ok()) << task.status();
  ASSERT_EQ(client.EnqueuedOfType("report.generate").size(), 1);
  EXPECT_EQ(client.Enqueued()[0].task.options.headers.at(kScheduleHeader), "nightly");
  EXPECT_EQ(client.Schedules().Get("nightly")->last_task, *task);
  EXPECT_TRUE(client.Schedules().Pause("nightly")->next_times.empty());
  EXPECT_EQ(client.Schedules().Resume("nightly")->next_times.size(), 5);
  ScheduleChange change;
  change.note = "slower";
  EXPECT_EQ(client.Schedules().Update("nightly", change)->note, "slower");
  EXPECT_EQ(client.Schedules().List()->size(), 1);
  EXPECT_TRUE(client.Schedules().Delete("nightly").ok());
  EXPECT_TRUE(absl::IsNotFound(client.Schedules().Get("nightly").status()));
}

TEST(FakeClientTest, SchedulesThatABrokerWouldRefuseAreRefused) {
  FakeClient client;
  NewSchedule schedule;
  schedule.name = "nightly";
  schedule.task = {.queue = "reports", .type = "report.generate"};
  EXPECT_EQ(FieldOf(client.Schedules().Create(schedule).status()), "times");
  schedule.times.cron = "0 0 30 2 *";
  EXPECT_EQ(FieldOf(client.Schedules().Create(schedule).status()), "schedule.times.cron");
  schedule.times = {.cron = "@daily", .time_zone = "Mars/Base"};
  EXPECT_EQ(FieldOf(client.Schedules().Create(schedule).status()), "schedule.times.time_zone");
  EXPECT_TRUE(client.Schedules().List()->empty());
}

TEST(FakeClientTest, SubscribersHearOfWhatTheTestEnds) {
  FakeClient client;
  std::vector<FinishedTask> heard;
  auto subscription =
      client.Subscribe("mail", {.type = "mail.send", .states = {TaskState::kDead, TaskState::kCancelled}},
                       [&](absl::StatusOr<SubscriptionUpdate> update) {
                         ASSERT_TRUE(update.ok());
                         heard.insert(heard.end(), update->tasks.begin(), update->tasks.end());
                       });
  const TaskId done = client.Enqueue("mail", "mail.send", "a").value();
  const TaskId dead = client.Enqueue("mail", "mail.send", "b").value();
  const TaskId other = client.Enqueue("mail", "mail.bounce", "c").value();
  const TaskId elsewhere = client.Enqueue("sms", "mail.send", "d").value();
  const TaskId cancelled = client.Enqueue("mail", "mail.send", "e").value();
  client.Complete(done, "");
  client.Kill(dead, "no");
  client.Kill(other, "no");
  client.Kill(elsewhere, "no");
  ASSERT_TRUE(client.CancelTask(cancelled).ok());
  ASSERT_EQ(heard.size(), 2u);
  EXPECT_EQ(heard[0].id, dead);
  EXPECT_EQ(heard[0].dead_reason, "rejected");
  EXPECT_EQ(heard[1].id, cancelled);
  subscription.reset();
  client.Kill(client.Enqueue("mail", "mail.send", "f").value(), "no");
  EXPECT_EQ(heard.size(), 2u);
}

TEST(FakeClientTest, ExplainsAsTheTestSays) {
  FakeClient client;
  const TaskId task = client.Enqueue("mail", "mail.send", "a").value();
  EXPECT_EQ(client.ExplainTask(task)->state, TaskState::kAvailable);
  TaskExplanation explanation;
  explanation.state = TaskState::kAvailable;
  explanation.reasons.push_back({WaitReason::Code::kQueuePaused, "queue mail is paused"});
  client.SetExplanation(task, explanation);
  EXPECT_EQ(client.ExplainTask(task)->reasons.at(0).text, "queue mail is paused");
  client.Complete(task, "");
  EXPECT_TRUE(client.ExplainTask(task)->reasons.empty());
  EXPECT_TRUE(absl::IsNotFound(client.ExplainTask(TaskId(0, 99, 0)).status()));
}

TEST(FakeClientTest, UpsertsKeepOmittedNestedSettings) {
  FakeClient client;
  NewSchedule schedule = {.name = "s",
                          .times = {.cron = "@daily", .time_zone = "Europe/Berlin"},
                          .task = {.queue = "q", .type = "t", .payload = "one", .options = {.priority = 9}}};
  ASSERT_TRUE(client.Schedules().Upsert(schedule).ok());
  schedule = {.name = "s", .times = {.cron = "@hourly"}, .task = {.queue = "q", .type = "t"}};
  const ScheduleInfo kept = client.Schedules().Upsert(schedule).value();
  EXPECT_EQ(kept.times.time_zone, "Europe/Berlin");
  EXPECT_EQ(kept.task.options.priority, 9);
  EXPECT_EQ(kept.task.payload, "");
  schedule.reset = {"task.priority"};
  EXPECT_EQ(client.Schedules().Upsert(schedule)->task.options.priority, std::nullopt);

  ThrottleClient& throttles = client.Throttles();
  ASSERT_TRUE(throttles.Upsert({.name = "b", .circuit_breaker = CircuitBreaker{.window = 5}}).ok());
  const auto merged = throttles.Upsert({.name = "b", .circuit_breaker = CircuitBreaker{.failure_percent = 80}});
  EXPECT_EQ(merged.value().circuit_breaker->window, 5);
  const auto reset = throttles.Upsert({.name = "b", .reset = {"circuit_breaker.window"}});
  EXPECT_EQ(reset.value().circuit_breaker->window, 20);
  EXPECT_EQ(reset.value().circuit_breaker->failure_percent, 80);
}

}  // namespace
}  // namespace penstock
