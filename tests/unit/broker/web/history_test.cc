// What keeps a hundred open pages cheap: the history, and a status that may be a little old.

#include <string>

#include "broker/api/admin/queue_history.h"
#include "broker/api/admin/status_feed.h"
#include "broker/api/shared_answers.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

class HistoryTest : public ::testing::Test {
 protected:
  QueueSample& AddQueue(const std::string& name) {
    QueueSample& queue = queues_.emplace_back();
    queue.id = QueueId(static_cast<uint32_t>(queues_.size()));
    queue.name = name;
    return queue;
  }
  void Step() {
    history_.Sample(queues_, now_);
    now_.wall += QueueHistory::kStep;
    now_.elapsed += QueueHistory::kStep;
  }
  v1::GetQueueHistoryResponse Of(const std::string& name, uint64_t after = 0) {
    v1::GetQueueHistoryResponse out;
    history_.Show([&](std::string_view queue) { return queue.starts_with(name); }, after, now_, &out);
    return out;
  }

  QueueHistory history_;
  std::vector<QueueSample> queues_;
  Now now_ = ManualClock().Read();
};

TEST_F(HistoryTest, RatesAreSinceThePointBeforeAndAddUp) {
  for (const char* name : {"a1", "a2", "b"}) AddQueue(name).counters = {.available = 1, .enqueued_total = 1'000};
  Step();
  for (QueueSample& queue : queues_) queue.counters.enqueued_total += 50;
  Step();
  const auto points = Of("a").points();
  ASSERT_EQ(points.size(), 2);
  EXPECT_EQ(points[0].enqueue_rate(), 0);
  EXPECT_EQ(points[1].enqueue_rate(), 10);
  EXPECT_EQ(points[1].available(), 2);
  EXPECT_EQ(Of("a", points[0].number()).points_size(), 1);
}

TEST_F(HistoryTest, AnUnchangedBacklogAgesUntilItsQueueIsDeleted) {
  AddQueue("a").counters.available = 3;
  queues_[0].oldest_available = ToMicros(now_.wall);
  Step();
  queues_.clear();
  Step();
  EXPECT_EQ(Of("a").points(1).available(), 3);
  EXPECT_EQ(Of("a").points(1).oldest_seconds(), 10);
  AddQueue("a").deleted = true;
  Step();
  EXPECT_EQ(Of("a").points_size(), 0);
}

TEST_F(HistoryTest, ThePastMovesWithAClockThatIsSet) {
  AddQueue("a").counters.available = 1;
  Step();
  now_.wall -= absl::Hours(5);
  Step();
  const auto points = Of("a").points();
  ASSERT_EQ(points.size(), 2);
  EXPECT_EQ(points[0].time().seconds(), absl::ToUnixSeconds(now_.wall - 2 * QueueHistory::kStep));
  EXPECT_EQ(points[1].number(), points[0].number() + 1);
}

TEST_F(HistoryTest, ItKeepsSoManyHoursAndQueues) {
  AddQueue("old").counters.available = 1;
  for (uint64_t i = 0; i < 2 * QueueHistory::kSteps; ++i) Step();
  EXPECT_EQ(Of("old").points_size(), QueueHistory::kSteps);
  for (size_t i = 1; i < QueueHistory::kQueuesMax; ++i) AddQueue("q" + std::to_string(i)).counters.available = 1;
  Step();
  AddQueue("late").counters.available = 1;
  Step();
  EXPECT_EQ(Of("late").points_size(), 0);
  queues_.front().counters.available = 0;
  for (int i = 0; i < 61; ++i) Step();
  EXPECT_GT(Of("late").points_size(), 0);
  EXPECT_EQ(Of("old").points_size(), 0);
}

// Takes questions, and answers them when it is told to.
class SlowDoor final : public CommandDoor {
 public:
  absl::Status Post(Command&& command, size_t, absl::Duration) override {
    ++questions;
    open.replies.push_back({std::get<StatusCommand>(command).ticket, absl::OkStatus(), StatusReply()});
    return absl::OkStatus();
  }
  absl::Status MayEnqueue(size_t, absl::Duration) override { return absl::OkStatus(); }
  void WhenRoom(std::function<void()> room) override { room(); }
  int EnqueueWindow() const override { return 1; }
  std::unique_ptr<StoreReader> Snapshot() const override { return nullptr; }

  int questions = 0;
  Effects open;
};

TEST(StatusFeedTest, AHundredPagesCostTheCoreWhatOneDoes) {
  SlowDoor door;
  TicketTable tickets;
  StatusFeed feed(door, tickets);
  int answers = 0;
  // Each asks once a second, for ten seconds.
  for (int i = 0; i < 1'000; ++i) {
    feed.GetRecent(absl::Seconds(1), absl::Milliseconds(10 * i),
                   [&](const auto& answer) { answers += answer.ok() ? 1 : 0; });
    if (i % 5 == 4) tickets.Release(std::exchange(door.open, {}));
  }
  EXPECT_EQ(answers, 1'000);
  EXPECT_EQ(door.questions, 10);
}

TEST(SharedAnswersTest, EqualQuestionsShareAnAnswerButNoFailure) {
  SharedAnswers shared;
  std::vector<SharedAnswers::Done> open;
  int questions = 0;
  int answers = 0;
  const auto get = [&](const std::string& queue, absl::Duration now) {
    v1::GetQueueRequest request;
    request.set_name(queue);
    const auto ask = [&](SharedAnswers::Done found) {
      ++questions;
      open.push_back(std::move(found));
    };
    shared.Get(request, absl::Seconds(1), now, ask, [&](const absl::Status&, const auto&) { ++answers; });
  };
  const auto answer = [&](const absl::Status& status) {
    for (const auto& found : std::exchange(open, {})) found(status, std::make_shared<v1::GetQueueResponse>());
  };
  for (int i = 0; i < 1'000; ++i) {
    get("a", absl::Milliseconds(10 * i));
    if (i % 5 == 4) answer(absl::OkStatus());
  }
  EXPECT_EQ(questions, 10);
  for (int i = 0; i < 2; ++i) {
    get("b", absl::Seconds(10));
    answer(absl::NotFoundError("b"));
  }
  EXPECT_EQ(questions, 12);
  // Beyond what is kept, each is asked by itself.
  for (size_t i = 0; i < 2 * SharedAnswers::kAnswersMax; ++i) get(std::to_string(i), absl::Seconds(10));
  answer(absl::OkStatus());
  EXPECT_EQ(answers, 1'002 + 2 * SharedAnswers::kAnswersMax);
  shared.Forget(absl::Minutes(1));
  questions = 0;
  for (int i = 0; i < 2; ++i) get("c", absl::Minutes(1));
  EXPECT_EQ(questions, 1);
}

}  // namespace
}  // namespace penstock::broker
