// What keeps a hundred open pages cheap: shared answers, and a status that may be a little old.

#include <string>

#include "broker/api/admin/status_feed.h"
#include "broker/api/shared_answers.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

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
