// Queues and FIFO keys, administered by the client, and what it is told of tasks.

#include <future>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "broker/test_broker.h"
#include "client/client.h"
#include "common/status_details.h"
#include "gmock/gmock.h"
#include "grpcpp/create_channel.h"
#include "gtest/gtest.h"
#include "penstock/v1/admin_service.grpc.pb.h"
#include "worker/worker.h"

namespace penstock {
namespace {

using ::testing::ElementsAre;

class QueuesTest : public ::testing::Test {
 protected:
  QueueClient& queues() { return client_->Queues(); }

  // As the broker has them, in the words of the API.
  v1::QueueSettings Read(const std::string& queue) {
    const auto stub =
        v1::AdminService::NewStub(grpc::CreateChannel(broker_->address(), grpc::InsecureChannelCredentials()));
    grpc::ClientContext context;
    v1::GetQueueRequest request;
    request.set_name(queue);
    v1::GetQueueResponse response;
    EXPECT_TRUE(stub->GetQueue(&context, request, &response).ok());
    return response.queue().settings();
  }
  WorkerOptions ForWorker() { return {.broker = broker_->address(), .queues = {"mail"}, .concurrency = 1}; }
  TaskId Enqueue(const std::string& payload, const EnqueueOptions& options = {}) {
    const auto task = client_->Enqueue("mail", "t", payload, options);
    EXPECT_TRUE(task.ok()) << task.status();
    return task.value_or(TaskId());
  }
  TaskState EndOf(TaskId task) { return client_->WaitTask(task, absl::Minutes(1)).value().state; }

  std::unique_ptr<TestBroker> broker_ = TestBroker::Start({.time_runs = true}).value();
  std::unique_ptr<Client> client_ = [this] {
    ClientOptions options;
    options.broker = broker_->address();
    options.when_unavailable = WhenUnavailable::kFailFast;  // a full queue is not waited for
    return Client::Connect(options).value();
  }();
};

// One field of settings, in words.
std::string Only(v1::QueueSettings settings, const google::protobuf::FieldDescriptor* field) {
  for (int i = 0; i < v1::QueueSettings::descriptor()->field_count(); ++i) {
    const auto* other = v1::QueueSettings::descriptor()->field(i);
    if (other != field) settings.GetReflection()->ClearField(&settings, other);
  }
  return settings.ShortDebugString();
}

TEST_F(QueuesTest, EverySettingOfTheApiCanBeGivenChangedAndRead) {
  QueueSettings settings;
  settings.durability = Durability::kRelaxed;
  settings.retry_policy = TaskRetryPolicy{.max_attempts = 3,
                                          .backoff = BackoffKind::kLinear,
                                          .initial_backoff = absl::Seconds(2),
                                          .max_backoff = absl::Minutes(1),
                                          .backoff_jitter = 0.5};
  settings.run_timeout = absl::Minutes(2);
  settings.result_retention = absl::Hours(1);
  settings.cancelled_retention = absl::Minutes(5);
  settings.dead_retention = absl::Hours(24 * 7);
  settings.max_waiting = 100;
  settings.max_waiting_bytes = 1 << 20;
  settings.max_stored_bytes = 1 << 30;
  settings.max_retention = absl::Hours(48);
  settings.overflow_policy = OverflowPolicy::kDropOldest;
  settings.dead_key_policy = DeadKeyPolicy::kBlock;
  settings.group_weights = {{"gold", 3}};
  settings.keep_input = true;
  settings.max_crashes = 5;
  settings.late_threshold = absl::ZeroDuration();
  settings.dead_letter_queue = "failed";
  settings.events = EventSettings{"failed", {TaskState::kDead}, true};
  ASSERT_TRUE(queues().Create("failed").ok());
  const auto created = queues().Create("created", settings);
  ASSERT_TRUE(created.ok()) << created.status();
  const v1::QueueSettings wanted = Read("created");
  ASSERT_TRUE(queues().Create("plain").ok());
  const v1::QueueSettings plain = Read("plain");
  for (int i = 0; i < v1::QueueSettings::descriptor()->field_count(); ++i) {
    const auto* field = v1::QueueSettings::descriptor()->field(i);
    EXPECT_NE(Only(wanted, field), Only(plain, field)) << field->name() << " cannot be set by the client";
  }
  // What was read of one queue makes another one the same.
  const auto changed = queues().Update("plain", created->settings);
  ASSERT_TRUE(changed.ok()) << changed.status();
  EXPECT_EQ(Read("plain").ShortDebugString(), wanted.ShortDebugString());

  // What is not named stays; none is a change, too.
  QueueSettings change;
  change.cancelled_retention = kAsCompleted;
  change.max_waiting = 0;
  change.group_weights.emplace();
  const auto again = queues().Update("plain", change);
  ASSERT_TRUE(again.ok()) << again.status();
  EXPECT_FALSE(again->settings.cancelled_retention.has_value());
  EXPECT_EQ(again->settings.max_waiting, 0u);
  EXPECT_EQ(again->settings.max_waiting_bytes, 1u << 20);
  EXPECT_TRUE(again->settings.group_weights->empty());
  EXPECT_EQ(again->settings.run_timeout, absl::Minutes(2));
}

TEST_F(QueuesTest, WrongSettingsAreNamedAndChangeNothing) {
  ASSERT_TRUE(queues().Create("mail").ok());
  const std::string before = Read("mail").ShortDebugString();
  const auto refused = [&](const QueueSettings& settings) {
    return FieldOf(queues().Update("mail", settings).status());
  };
  EXPECT_EQ(refused({.run_timeout = absl::Hours(24 * 31)}), "queue.settings.run_timeout");
  EXPECT_EQ(refused({.cancelled_retention = -absl::Seconds(1)}), "queue.settings.cancelled_retention");
  EXPECT_EQ(refused({.dead_retention = absl::InfiniteDuration()}), "queue.settings.dead_retention");
  EXPECT_EQ(refused({.overflow_policy = OverflowPolicy::kDropOldest}), "queue.settings.overflow_policy");
  EXPECT_EQ(refused({.group_weights = std::map<std::string, double>{{"gold", 0}}}), "queue.settings.group_weights");
  EXPECT_EQ(refused({.retry_policy = TaskRetryPolicy{.max_attempts = 1'001}}), "max_attempts");
  EXPECT_EQ(Read("mail").ShortDebugString(), before);
  EXPECT_EQ(FieldOf(queues().Create("no blanks").status()), "queue.name");
  EXPECT_TRUE(absl::IsAlreadyExists(queues().Create("mail").status()));
}

TEST_F(QueuesTest, ArePausedDrainedPurgedAndDeleted) {
  (void)Enqueue("now");
  (void)Enqueue("later", {.delay = absl::Hours(1)});
  ASSERT_TRUE(queues().Pause("mail").ok());
  auto queue = queues().Get("mail");
  ASSERT_TRUE(queue.ok()) << queue.status();
  EXPECT_TRUE(queue->paused);
  EXPECT_EQ(queue->available, 1u);
  EXPECT_EQ(queue->scheduled, 1u);
  EXPECT_EQ(queue->waiting(), 2u);
  EXPECT_EQ(queue->enqueued_total, 2u);
  EXPECT_THAT(queue->unhandled_types, ElementsAre("t"));
  EXPECT_TRUE(queue->oldest_age.has_value());

  ASSERT_TRUE(queues().Drain("mail").ok());
  EXPECT_TRUE(absl::IsFailedPrecondition(client_->Enqueue("mail", "t", "").status()));
  EXPECT_TRUE(queues().Get("mail")->draining);
  ASSERT_TRUE(queues().Resume("mail").ok());
  queue = queues().Get("mail");
  EXPECT_FALSE(queue->paused || queue->draining);

  EXPECT_TRUE(absl::IsFailedPrecondition(queues().Delete("mail")));
  EXPECT_EQ(queues().Purge("mail").value(), 2u);
  EXPECT_EQ(queues().Get("mail")->waiting(), 0u);
  (void)Enqueue("left");
  ASSERT_TRUE(queues().Create("other").ok());
  EXPECT_EQ(queues().List()->size(), 2u);
  EXPECT_TRUE(queues().Delete("mail", /*force=*/true).ok());
  const auto left = queues().List();
  ASSERT_EQ(left->size(), 1u);
  EXPECT_EQ(left->at(0).name, "other");
  for (const absl::Status& gone :
       {queues().Get("mail").status(), queues().Update("mail", {}).status(), queues().Pause("mail"),
        queues().Drain("mail"), queues().Resume("mail"), queues().Purge("mail").status(), queues().Delete("mail"),
        queues().ListKeys("mail").status(), queues().ReleaseKey("mail", "k")}) {
    EXPECT_TRUE(absl::IsNotFound(gone)) << gone;
  }
}

TEST_F(QueuesTest, APartIsPausedByItselfAndForATime) {
  const TaskId gold = Enqueue("1", {.group = "gold"});
  const TaskId plain = Enqueue("2");
  ASSERT_TRUE(queues().Pause("mail", {.group = "gold"}, absl::Hours(1)).ok());
  ASSERT_TRUE(queues().Pause("mail", {.key = "k"}).ok());
  EXPECT_EQ(FieldOf(queues().Pause("mail", {.key = ""})), "key") << "not the whole queue";
  EXPECT_EQ(FieldOf(queues().Pause("mail", {.type = "t", .key = "k"})), "part");
  auto queue = queues().Get("mail");
  ASSERT_TRUE(queue.ok()) << queue.status();
  EXPECT_FALSE(queue->paused);
  ASSERT_EQ(queue->pauses.size(), 2u);
  for (const QueuePause& pause : queue->pauses) {
    EXPECT_EQ(pause.part, pause.end_time ? QueuePart{.group = "gold"} : QueuePart{.key = "k"});
    EXPECT_FALSE(pause.cooled);
  }
  Worker worker(ForWorker());
  worker.RegisterRaw("t", [](TaskContext&, std::string_view) { return Outcome::Done(); });
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(EndOf(plain), TaskState::kCompleted);
  EXPECT_EQ(client_->GetTask(gold)->state, TaskState::kAvailable);
  ASSERT_TRUE(queues().Resume("mail", {.group = "gold"}).ok());
  EXPECT_EQ(EndOf(gold), TaskState::kCompleted);
  EXPECT_EQ(queues().Get("mail")->pauses.size(), 1u);
  EXPECT_EQ(FieldOf(queues().Pause("mail", {}, absl::ZeroDuration())), "duration");
}

TEST_F(QueuesTest, AFullQueueRefusesOrDropsTheOldest) {
  ASSERT_TRUE(queues().Create("mail", {.max_waiting = 2}).ok());
  const TaskId oldest = Enqueue("1");
  (void)Enqueue("2");
  const absl::Status refused = client_->Enqueue("mail", "t", "3").status();
  EXPECT_TRUE(absl::IsResourceExhausted(refused)) << refused;
  EXPECT_EQ(LimitOf(refused), "max_waiting");
  EXPECT_TRUE(RetryAfterOf(refused).has_value());
  ASSERT_TRUE(queues().Update("mail", {.overflow_policy = OverflowPolicy::kDropOldest}).ok());
  (void)Enqueue("3");
  const auto dropped = client_->GetTask(oldest);
  ASSERT_TRUE(dropped.ok()) << dropped.status();
  EXPECT_EQ(dropped->dead_reason, "dropped");
  EXPECT_EQ(queues().Get("mail")->waiting(), 2u);
}

TEST_F(QueuesTest, AKeyThatADeadTaskBlocksIsSeenAndReleased) {
  ASSERT_TRUE(queues().Create("mail", {.dead_key_policy = DeadKeyPolicy::kBlock}).ok());
  Worker worker(ForWorker());
  worker.RegisterRaw("t", [](TaskContext&, std::string_view payload) {
    return payload == "bad" ? Outcome::Reject({"Broken", "as asked for", ""}) : Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  std::vector<TaskId> behind;
  for (const std::string key : {"a", "b"}) {
    const TaskId bad = Enqueue("bad", {.key = key});
    behind.push_back(Enqueue("good", {.key = key}));
    ASSERT_EQ(EndOf(bad), TaskState::kDead);
  }
  std::vector<HeldKey> held;
  for (std::string token;;) {
    const auto page = queues().ListKeys("mail", 1, token);
    ASSERT_TRUE(page.ok()) << page.status();
    held.insert(held.end(), page->keys.begin(), page->keys.end());
    token = page->next_page_token;
    if (token.empty()) break;
  }
  ASSERT_EQ(held.size(), 2u);
  for (const HeldKey& key : held) {
    EXPECT_EQ(key.state, TaskState::kDead);
    EXPECT_EQ(key.waiting, 1u);
    EXPECT_FALSE(key.run_time || key.drained_in);  // nobody can tell
    EXPECT_EQ(client_->GetTask(key.task)->key, key.key);
    EXPECT_TRUE(queues().ReleaseKey("mail", key.key).ok());
  }
  for (TaskId task : behind) EXPECT_EQ(EndOf(task), TaskState::kCompleted);
  EXPECT_TRUE(absl::IsNotFound(queues().ReleaseKey("mail", "a")));
}

TEST_F(QueuesTest, TellWhenTheyAndTheirKeysAreDrained) {
  std::promise<void> runs, end;
  Worker worker(ForWorker());
  worker.RegisterRaw("t", [&](TaskContext&, std::string_view payload) {
    if (payload == "long") {
      runs.set_value();
      end.get_future().wait();
    }
    return Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  EXPECT_EQ(EndOf(Enqueue("first")), TaskState::kCompleted);  // now they know how long one takes
  (void)Enqueue("long", {.key = "k"});
  const TaskId last = Enqueue("last", {.key = "k"});
  runs.get_future().wait();
  ASSERT_TRUE(queues().Pause("mail", {.key = "k"}, absl::Hours(1)).ok());
  const auto paused = queues().ListKeys("mail");
  ASSERT_TRUE(queues().Resume("mail", {.key = "k"}).ok());
  ASSERT_TRUE(paused.ok() && paused->keys.size() == 1 && paused->keys[0].pause);
  EXPECT_TRUE(paused->keys[0].pause->end_time && !paused->keys[0].pause->cooled);
  EXPECT_GE(paused->keys[0].drained_in->low, absl::Minutes(59));
  const auto queue = queues().Get("mail");
  const auto keys = queues().ListKeys("mail");
  const absl::Status held = queues().ReleaseKey("mail", "k");
  end.set_value();
  EXPECT_TRUE(absl::IsFailedPrecondition(held)) << held;
  ASSERT_TRUE(queue.ok() && keys.ok());
  ASSERT_EQ(keys->keys.size(), 1u);
  EXPECT_EQ(keys->keys[0].state, TaskState::kRunning);
  for (const auto& drained_in : {queue->drained_in, keys->keys[0].drained_in}) {
    ASSERT_TRUE(drained_in.has_value());
    EXPECT_LE(drained_in->low, drained_in->expected);
    EXPECT_LE(drained_in->expected, drained_in->high);
  }
  EXPECT_EQ(EndOf(last), TaskState::kCompleted);
}

TEST_F(QueuesTest, ATaskTellsWhatItWasMadeOfWhenItEndedAndWhatItsHandlersLogged) {
  const absl::Time begin = broker_->now();
  const TaskId task = Enqueue("x", {.key = "k",
                                    .group = "g",
                                    .max_attempts = 2,
                                    .priority = 7,
                                    .headers = {{"trace", "a"}},
                                    .tags = {"red"},
                                    .content_type = "text/plain"});
  const auto waiting = client_->GetTask(task);
  ASSERT_TRUE(waiting.ok()) << waiting.status();
  EXPECT_EQ(waiting->key, "k");
  EXPECT_EQ(waiting->group, "g");
  EXPECT_EQ(waiting->priority, 7);
  EXPECT_EQ(waiting->headers.at("trace"), "a");
  EXPECT_THAT(waiting->tags, ElementsAre("red"));
  EXPECT_EQ(waiting->content_type, "text/plain");
  EXPECT_EQ(waiting->max_attempts, 2);
  EXPECT_GE(waiting->create_time, begin);
  EXPECT_EQ(waiting->run_time, waiting->create_time);
  EXPECT_FALSE(waiting->end_time || waiting->forget_time);

  Worker worker(ForWorker());
  worker.RegisterRaw("t", [](TaskContext& context, std::string_view) {
    context.Log("attempt " + std::to_string(context.attempt()));
    context.Log("of two");
    if (context.attempt() == 1) return Outcome::RetryAfter(absl::ZeroDuration(), {"Broken", "once", ""});
    return Outcome::Done();
  });
  ASSERT_TRUE(worker.Start().ok());
  ASSERT_EQ(EndOf(task), TaskState::kCompleted);
  const auto log = client_->ListTaskLogLines(task);
  ASSERT_TRUE(log.ok()) << log.status();
  std::vector<std::string> lines;
  for (const TaskLogLine& line : log->lines) lines.push_back(std::to_string(line.attempt) + ": " + line.text);
  EXPECT_THAT(lines, ElementsAre("1: attempt 1", "1: of two", "2: attempt 2", "2: of two"));
  EXPECT_FALSE(log->truncated);
  EXPECT_TRUE(client_->ListTaskLogLines(task, log->last_position)->lines.empty());
  EXPECT_TRUE(absl::IsNotFound(client_->ListTaskLogLines(TaskId(0, 99, 0)).status()));
  const auto ended = client_->GetTask(task);
  EXPECT_EQ(ended->priority, 7);
  EXPECT_FALSE(ended->key.empty());
  ASSERT_TRUE(ended->end_time && ended->forget_time);
  EXPECT_GE(*ended->end_time, ended->create_time);
  EXPECT_GT(*ended->forget_time, *ended->end_time);

  const TaskId cancelled = Enqueue("y", {.delay = absl::Hours(1)});
  ASSERT_TRUE(client_->CancelTask(cancelled, "not needed").ok());
  EXPECT_EQ(client_->GetTask(cancelled)->cancel_reason, "not needed");
}

TEST_F(QueuesTest, ASourceCursorAdvancesWithItsTasks) {
  SourceCursor cursor = client_->GetCursor("mail", "log").value();
  EXPECT_EQ(cursor.version, 0u);
  cursor.value = "\xff";
  cursor.description = "line 1";
  const NewTask valid{"mail", "t", "payload", {}};
  const NewTask invalid{"mail", "no spaces", "payload", {}};
  EXPECT_EQ(FieldOf(client_->AdvanceCursor(cursor, {valid, invalid}).status()), "tasks[1].type");
  const AdvancedCursor advanced = client_->AdvanceCursor(cursor, {valid}).value();
  EXPECT_EQ(client_->GetTask(advanced.results.at(0).id).value().state, TaskState::kAvailable);
  EXPECT_TRUE(absl::IsAborted(client_->AdvanceCursor(cursor, {valid}).status()));

  const SourceCursor stored = client_->GetCursor("mail", "log").value();
  EXPECT_EQ(stored.version, advanced.version);
  EXPECT_EQ(stored.value, cursor.value);
  EXPECT_EQ(stored.task_count, 1u);
  EXPECT_EQ(client_->ListCursors("log").value().at(0).description, "line 1");
  EXPECT_TRUE(client_->ListCursors("other").value().empty());
}

}  // namespace
}  // namespace penstock
