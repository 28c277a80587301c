#include <memory>
#include <string>
#include <vector>

#include "broker/api/quota/exchange.h"
#include "tests/simulation/mixed/session_fixture.h"

namespace penstock::broker::mixed {
namespace {

class QuotaTest : public SessionFixture {
 protected:
  explicit QuotaTest(const std::shared_ptr<quota::Exchange>& exchange = std::make_shared<quota::Exchange>())
      : SessionFixture(OptionsWith(exchange)), exchange_(exchange) {}

  static CoreOptions OptionsWith(const std::shared_ptr<quota::Exchange>& exchange) {
    CoreOptions options;
    options.quota_inputs = [exchange] { return exchange->inputs(); };
    return options;
  }

  void Limit(uint64_t bytes, double rate) {
    exchange_->SetQuotas({{"team", {"q*"}, bytes, rate}});
    Send({});  // any step reads the new inputs
  }

  // Reports the total of partition 1.
  void Report(uint64_t enqueued, uint64_t epoch = 1) {
    auto response = FromText<v1::ListQuotasResponse>("quotas { name: 'team' partitions { partition: 1 } }");
    response.mutable_quotas(0)->mutable_partitions(0)->set_epoch(epoch);
    response.mutable_quotas(0)->mutable_partitions(0)->set_enqueued_total(enqueued);
    exchange_->Record(response, ToDuration(driver_.now().elapsed));
    Send({});
  }

  int EnqueueUntilRejected() {
    int accepted = 0;
    while (accepted < 100 && Apply(MakeEnqueue("queue: 'q2'")).replies.at(0).status.ok()) ++accepted;
    return accepted;
  }

  // Completes every delivery with follow-up tasks, and returns how many it completed.
  int RunChain(Span duration, size_t follow_ups) {
    const EnqueueCommand next = MakeEnqueue("payload: '" + std::string(1'000, 'x') + "'");
    int completed = 0;
    for (const Time end = driver_.now().wall + duration; driver_.now().wall < end && completed < 200;
         Advance(10 * kMilli)) {
      for (const TaskId task : Delivered()) {
        SessionInput input = Outcome(task, OutcomeKind::kCompleted);
        input.credit = 1;
        input.outcomes[0].enqueue = std::make_shared<std::vector<NewTask>>(follow_ups, next.tasks[0]);
        Send(input);
        ++completed;
      }
    }
    return completed;
  }

  std::shared_ptr<quota::Exchange> exchange_;
};

TEST_F(QuotaTest, PartitionsShareTheRate) {
  Limit(0, 10);
  Report(1'000);
  EXPECT_EQ(EnqueueUntilRejected(), 10);
  Advance(kSecond);
  Report(1'006);
  EXPECT_EQ(EnqueueUntilRejected(), 4);
  Advance(kSecond);
  Report(3, /*epoch=*/2);
  Report(1'006, /*epoch=*/1);
  EXPECT_EQ(EnqueueUntilRejected(), 7);
}

TEST_F(QuotaTest, ALateReportIsNotABurst) {
  Limit(0, 10);
  Report(0);
  Advance(5 * kSecond);
  Report(45);
  EXPECT_EQ(EnqueueUntilRejected(), 10);
}

TEST_F(QuotaTest, AnEndlessChainRunsAtTheRate) {
  Limit(0, 5);
  Enqueue();
  const int completed = RunChain(10 * kSecond, 1);
  EXPECT_NEAR(completed, 55, 10);
  EXPECT_EQ(GetQueue().counters.completed_total, completed);
}

TEST_F(QuotaTest, FollowUpsThatKeepGrowingTheBacklogAreSlowed) {
  Limit(5'000, 0);
  Enqueue();
  EXPECT_LT(RunChain(5 * kSecond, 2), 30);
  EXPECT_GT(RunChain(6 * kSecond, 1), 0);
}

TEST_F(QuotaTest, ABacklogDrainsAtFullSpeedAfterTheQuotaIsLowered) {
  for (int i = 0; i < 20; ++i) Enqueue("payload: '" + std::string(5'000, 'x') + "'");
  Limit(20'000, 0);
  EXPECT_GE(RunChain(5 * kSecond, 1), 200);
}

}  // namespace
}  // namespace penstock::broker::mixed
