#include <algorithm>
#include <cmath>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/admin/queue_feed.h"
#include "broker/api/stats/recorder.h"
#include "broker/api/stats/report.h"
#include "broker/storage/memory_store.h"
#include "gtest/gtest.h"
#include "tests/support/fake_door.h"

namespace penstock::broker::stats {
namespace {

TEST(DurationHistogramTest, QuantilesOfMergedHistogramsAreWithinAnEighth) {
  std::mt19937_64 random(40);
  for (int round = 0; round < 200; ++round) {
    std::vector<Span> values(1 + random() % 100);
    DurationHistogram parts[2];
    for (Span& value : values) {
      const uint64_t shift = 16 + random() % 48;
      value = static_cast<Span>(random() >> shift);
      parts[random() % 2].Add(value);
    }
    parts[0].Merge(parts[1]);
    std::sort(values.begin(), values.end());
    ASSERT_EQ(parts[0].count(), values.size());
    for (const double fraction : {0.5, 0.95}) {
      const Span exact = values[static_cast<size_t>(std::ceil(fraction * static_cast<double>(values.size()))) - 1];
      ASSERT_LE(std::abs(parts[0].Quantile(fraction) - exact), exact / 8) << round;
    }
  }
}

TEST(DurationHistogramTest, ExtremeDurationsAreClamped) {
  DurationHistogram histogram;
  for (const Span value : {INT64_MAX, INT64_MIN}) histogram.Add(value);
  EXPECT_EQ(histogram.min(), 0);
  EXPECT_EQ(histogram.max(), DurationHistogram::kLongest);
}

class StatsRecorderTest : public ::testing::Test {
 protected:
  StatsRecorderTest() {
    door_.SetStore(&store_);
    door_.SetScript([this](const Command& command, Effects* effects) {
      if (const auto* put = std::get_if<PutRecordsCommand>(&command)) {
        effects->replies.push_back({put->ticket, Save(*put), {}});
      } else {
        sample_.time = context_.WallNow();
        effects->replies.push_back({std::get<TakeStatsCommand>(command).ticket, {}, std::exchange(sample_, {})});
      }
      return true;
    });
    request_.set_include_points(true);
    recorder_.EnterEngine();
  }

  absl::Status Save(const PutRecordsCommand& command) {
    ++saves_;
    RETURN_IF_ERROR(std::exchange(next_save_, absl::OkStatus()));
    CommitBatch batch;
    for (const PutRecordsCommand::Record& record : command.records) {
      const std::string key = Keys(0).OfApi(command.kind, record.id);
      batch.Put(Family::kMeta, key, SealValue(key, record.body));
      keys_.insert(key);
    }
    return store_.Commit(batch, /*sync=*/true);
  }
  void Complete(const std::string& queue = "q", Span run = kSecond) {
    sample_.types.push_back({queue, "t", {}});
    sample_.types.back().tally.completed = 1;
    sample_.types.back().tally.run.Add(run);
  }
  void Tick(int times, Span each = kSecond, bool may_write = true) {
    for (int i = 0; i < times; ++i) {
      clock_.Advance(ToDuration(each));
      recorder_.Tick(may_write);
    }
  }
  v1::GetStatsResponse Get(Span window, Span wall_offset = 0, bool reads_all = true) {
    Report report(request_);
    report.AddHistory(recorder_.Read(window, kNever), wall_offset,
                      [&](std::string_view queue) { return reads_all || queue == "q0"; });
    v1::GetStatsResponse response;
    report.Write(1'000, /*with_buckets=*/true, &response);
    return response;
  }

  MemoryStore store_;
  TicketTable tickets_;
  FakeDoor door_{tickets_};
  OpenCalls calls_;
  ReadPool reads_;
  ManualClock clock_;
  Allowance held_back_{1 << 20};
  ApiContext context_{door_, tickets_, calls_, reads_, clock_, ApiLimits(), held_back_, "1"};
  Recorder recorder_{context_, /*enabled=*/true};
  v1::GetStatsRequest request_;
  Sample sample_;
  absl::Status next_save_;
  int saves_ = 0;
  std::set<std::string> keys_;
};

TEST_F(StatsRecorderTest, SavesWithinTenSecondsAndNeverWhileIdle) {
  Tick(100, kMinute);
  recorder_.Flush(/*even_if_idle=*/true);
  EXPECT_EQ(saves_, 0);
  Complete();
  Tick(10);
  EXPECT_EQ(saves_, 1);
  Tick(300, kHour);
  EXPECT_EQ(saves_, 1);
}

TEST_F(StatsRecorderTest, IdleTimeIsZeroAndDowntimeIsAGap) {
  Complete();
  Tick(9, kMinute);
  recorder_.Flush(/*even_if_idle=*/true);
  clock_.Advance(absl::Minutes(20));
  recorder_.EnterEngine();
  const v1::GetStatsResponse response = Get(kHour);
  ASSERT_EQ(response.points_size(), 11);
  EXPECT_EQ(response.points(10).time().seconds() - response.points(9).time().seconds(), 20 * 60);
}

TEST_F(StatsRecorderTest, SuspendedAndFailedSavesAreRetried) {
  Complete();
  Tick(30, kSecond, /*may_write=*/false);
  EXPECT_EQ(saves_, 0);
  next_save_ = absl::ResourceExhaustedError("the mailbox is full");
  Tick(10);
  recorder_.EnterEngine();
  EXPECT_EQ(Get(kMinute).total().completed(), 1u);
}

TEST_F(StatsRecorderTest, EveryTierCoversItsRetentionWithBoundedStorage) {
  for (const Tier& tier : kTiers) {
    const Span steps = tier.retention / tier.step;
    for (Span i = 0; i < 2 * steps; ++i) {
      Complete();
      Tick(1, tier.step);
    }
    recorder_.Flush(/*even_if_idle=*/true);
    recorder_.EnterEngine();
    const v1::GetStatsResponse response = Get(tier.retention);
    ASSERT_EQ(response.points_size(), steps + 1);
    for (const v1::StatsPoint& point : response.points()) EXPECT_EQ(point.stats().completed(), 1u);
  }
  EXPECT_EQ(keys_.size(), 586u);
}

TEST_F(StatsRecorderTest, CorruptRecordsAreSkippedAndReported) {
  Complete();
  recorder_.Flush(/*even_if_idle=*/true);
  const std::string key = *keys_.begin();
  records::StatsIntervalRecord interval;
  auto* const histogram = interval.add_queues()->add_types()->mutable_run();
  histogram->add_buckets(5'000);
  histogram->add_buckets(1);
  records::StatsRecord malformed;
  malformed.set_time(context_.WallNow());
  malformed.set_interval(interval.SerializeAsString());
  Complete();
  Tick(1, kHour);
  recorder_.Flush(/*even_if_idle=*/true);
  for (const std::string& value : {std::string("wrong checksum"), SealRecord(key, malformed)}) {
    CommitBatch batch;
    batch.Put(Family::kMeta, key, value);
    ASSERT_TRUE(store_.Commit(batch, /*sync=*/true).ok());
    recorder_.EnterEngine();
    EXPECT_TRUE(Get(kRetention).incomplete());
    EXPECT_EQ(Get(kRetention).total().completed(), 1u);
    EXPECT_FALSE(Get(kDay).incomplete());
  }
}

TEST_F(StatsRecorderTest, ACorruptCurrentIntervalIsReportedUntilItExpires) {
  Complete();
  recorder_.Flush(/*even_if_idle=*/false);
  CommitBatch batch;
  batch.Put(Family::kMeta, *keys_.begin(), "wrong checksum");
  ASSERT_TRUE(store_.Commit(batch, /*sync=*/true).ok());
  recorder_.EnterEngine();
  EXPECT_TRUE(Get(kRetention).incomplete());
  Tick(169, kHour);
  EXPECT_FALSE(Get(kRetention).incomplete());
}

TEST_F(StatsRecorderTest, ExcessQueuesCountOnlyForReadersOfAllQueues) {
  std::vector<QueueSample> changes;
  for (int i = 0; i < 250; ++i) {
    QueueSample& queue = changes.emplace_back();
    queue.name = "q" + std::to_string(i);
    queue.counters.available = 2;
    Complete(queue.name);
  }
  for (int i = 0; i < 2; ++i) {
    recorder_.Observe(changes);
    Tick(1, 0);
  }
  const v1::GetStatsResponse all = Get(kHour);
  EXPECT_EQ(all.other().completed(), 50u);
  EXPECT_EQ(all.points(0).available(), 500u);
  EXPECT_FALSE(all.incomplete());
  EXPECT_EQ(Get(kHour, 0, /*reads_all=*/false).total().completed(), 1u);
  request_.set_queue("q249");
  EXPECT_TRUE(Get(kHour).incomplete());
}

TEST_F(StatsRecorderTest, UnchangedBacklogsCountInEveryInterval) {
  std::vector<QueueSample> changes;
  for (uint32_t i = 100; i < 350; ++i) {
    changes.push_back({QueueId(i), "q" + std::to_string(i), {.available = 2}, context_.WallNow() - i * kSecond});
  }
  const auto observe = [&](absl::Duration later) {
    clock_.Advance(later);
    recorder_.Observe(std::exchange(changes, {}));
    Tick(1, 0);
    const v1::StatsPoint point = *Get(kHour).points().rbegin();
    return std::pair<int, int>(point.available(), point.oldest_age().seconds());
  };
  EXPECT_EQ(observe(absl::Minutes(1)), std::pair(500, 349 + 60));
  EXPECT_EQ(observe(absl::Minutes(1)), std::pair(500, 349 + 120));
  changes = {{QueueId(1), "new", {.available = 5}, context_.WallNow()}};
  EXPECT_EQ(observe(absl::ZeroDuration()), std::pair(505, 349 + 120));
  changes = {{.id = QueueId(349), .name = "q349", .deleted = true}};
  EXPECT_EQ(observe(absl::Minutes(1)), std::pair(503, 348 + 180));
}

TEST(QueueFeedTest, ReportsTheDifferenceAfterALostPage) {
  TicketTable tickets;
  FakeDoor door(tickets);
  std::string seen;
  QueueFeed feed(door, tickets, [&](const std::vector<QueueSample>& changes) {
    for (const QueueSample& queue : changes) seen += (queue.deleted ? "-" : "+") + queue.name;
    seen += ";";
  });
  const auto answer = [&](std::vector<QueueSample> queues, bool more = false) {
    feed.Poll();
    const auto command = door.Take<SampleQueuesCommand>();
    door.Answer(command.ticket, QueueSamplesReply{std::move(queues), command.restart, more});
    return command.after;
  };
  answer({{QueueId(1), "a"}, {QueueId(2), "b"}}, /*more=*/true);
  EXPECT_EQ(answer({{QueueId(3), "c"}}), QueueId(2));
  answer({{.id = QueueId(2), .deleted = true}, {.id = QueueId(9), .deleted = true}});
  answer({{QueueId(4), "lost"}}, /*more=*/true);
  door.Fail(door.Take<SampleQueuesCommand>().ticket, absl::UnavailableError("the engine has stopped"));
  answer({{QueueId(1), "a"}, {QueueId(3), "d"}});
  EXPECT_EQ(seen, "+a+b+c;-b;-c+a+d;");
}

TEST_F(StatsRecorderTest, PartitionsWithDifferentClocksMergeTheirHistograms) {
  for (int i = 0; i < 9; ++i) Complete("fast", 3);
  Complete("slow", kHour);
  Tick(3, kMinute);
  request_.set_group_by(v1::STATS_GROUPING_TYPE);
  request_.set_queue("fast");
  const v1::GetStatsResponse fast = Get(kHour);
  request_.set_queue("slow");
  const v1::GetStatsResponse slow = Get(kHour, -7 * kSecond);
  Report report(request_);
  report.AddPartitions({&fast, &slow});
  v1::GetStatsResponse merged;
  report.Write(10, /*with_buckets=*/false, &merged);
  ASSERT_EQ(merged.points_size(), 4);
  EXPECT_EQ(merged.points(1).stats().completed(), 10u);
  ASSERT_EQ(merged.rows_size(), 1);
  EXPECT_EQ(merged.rows(0).stats().run_time().p50().nanos(), 3'000);
  EXPECT_EQ(merged.rows(0).stats().run_time().p95().seconds(), 3'600);
}

}  // namespace
}  // namespace penstock::broker::stats
