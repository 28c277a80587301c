#include "broker/server/broker_metrics.h"

#include <iterator>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace penstock::broker {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string TextOf(const MetricsSnapshot& snapshot) { return BrokerMetrics().Text({snapshot}); }

// A snapshot in which the core has answered so.
MetricsSnapshot WithStatus(StatusReply status) {
  MetricsSnapshot snapshot;
  snapshot.status = std::make_shared<StatusReply>(std::move(status));
  return snapshot;
}

MetricsSnapshot Example() {
  QueueView mail;
  mail.id = QueueId(1);
  mail.name = "mail";
  mail.counters = {.scheduled = 1,
                   .available = 2,
                   .running = 3,
                   .retryable = 4,
                   .dead = 5,
                   .enqueued_total = 100,
                   .completed_total = 80,
                   .failed_total = 9,
                   .cancelled_total = 6,
                   .dead_total = 7};
  mail.oldest_available = kHour;
  mail.unhandled_types = {"send"};
  mail.times.attempts_lost = 8;
  mail.times.refused = 11;
  mail.times.dropped = 12;
  for (Span time : {kMilli, 2 * kMilli, 497 * kMilli}) mail.times.wait.Add(time);
  for (Span time : {kMilli, kMilli, 10 * kMilli, 738 * kMilli}) mail.times.run.Add(time);
  StatusReply status;
  status.queues = {mail};
  status.workers.resize(2);
  status.lane_count = 5;
  status.throttles = {{"mail", 0}, {"api", 3}};
  status.cooled_waiting = 4;
  MetricsSnapshot snapshot = WithStatus(status);
  snapshot.elapsed = absl::Minutes(10);
  snapshot.wall = kHour + 2'500 * kMilli;
  snapshot.epoch = 3;
  snapshot.broker.set_version("0.1.0");
  snapshot.broker.mutable_uptime()->set_seconds(90);
  snapshot.broker.set_mailbox_bytes(4'096);
  snapshot.broker.set_disk_free_bytes(1'000'000);
  snapshot.storage.stalled = true;
  snapshot.storage.stall_micros = 1'500'000;
  snapshot.storage.compaction_pending_bytes = 900;
  snapshot.ballast_bytes = 700;
  snapshot.broker.set_data_bytes(5'000);
  snapshot.broker.set_enqueues_refused(true);
  snapshot.commits.commits = 10;
  snapshot.commits.syncs = 8;
  snapshot.commits.bytes = 1'234;
  snapshot.commits.latency_counts.front() = 4;
  snapshot.commits.latency_counts.back() = 6;
  snapshot.commits.latency_micros_sum = 250'000;
  snapshot.scrub = ScrubFigures{.scrubs = 1,
                                .last_end = absl::Minutes(9),
                                .last_duration = absl::Seconds(3),
                                .last_bytes = 4'000,
                                .damage = {"a", "b"}};
  snapshot.rejects = {{"limits.mailbox", 3}, {"not_found", 1}};
  snapshot.bulk.running = 2;
  snapshot.bulk.done = 1;
  snapshot.bulk.tasks[v1::BULK_ACTION_CANCEL] = {100, 1};
  snapshot.connections = {.open = 20, .accepted = 30, .refused = {{"limits.connections_per_address", 7}}, .shut = 2};
  snapshot.certificate_left = -absl::Hours(1);
  snapshot.probe = SelfProbeFigures{.failure = "no answer", .probes = 10, .failed = 3};
  snapshot.process = {absl::Milliseconds(1'500), 1 << 20, 12, 1'024};
  return snapshot;
}

TEST(BrokerMetricsTest, SnapshotIsRenderedWhole) {
  const std::string text = TextOf(Example());
  for (const char* line : {
           "# TYPE penstock_build_info gauge\npenstock_build_info{version=\"0.1.0\"} 1\n",
           "penstock_epoch 3\n",
           "penstock_connections 20\n",
           "penstock_connections_accepted_total 30\n",
           "penstock_connections_refused_total{reason=\"limits.connections_per_address\"} 7\n",
           "penstock_connections_shut_total 2\n",
           "penstock_tls_certificate_left_seconds -3600\n",
           "penstock_self_probe_failing 1\n",
           // NOLINTNEXTLINE(bugprone-suspicious-missing-comma): joined literals check consecutive lines.
           "penstock_self_probes_total{outcome=\"succeeded\"} 7\n"
           "penstock_self_probes_total{outcome=\"failed\"} 3\n",
           "penstock_uptime_seconds 90\n",
           "penstock_queues 1\n",
           "# TYPE penstock_tasks_enqueued_total counter\npenstock_tasks_enqueued_total{queue=\"mail\"} 100\n",
           "penstock_tasks_finished_total{queue=\"mail\",outcome=\"completed\"} 80\n"
           "penstock_tasks_finished_total{queue=\"mail\",outcome=\"cancelled\"} 6\n"
           "penstock_tasks_finished_total{queue=\"mail\",outcome=\"dead\"} 7\n",
           "penstock_attempts_failed_total{queue=\"mail\"} 9\n",
           "penstock_queue_tasks{queue=\"mail\",state=\"scheduled\"} 1\n"
           "penstock_queue_tasks{queue=\"mail\",state=\"available\"} 2\n"
           "penstock_queue_tasks{queue=\"mail\",state=\"running\"} 3\n"
           "penstock_queue_tasks{queue=\"mail\",state=\"retryable\"} 4\n"
           "penstock_queue_tasks{queue=\"mail\",state=\"blocked\"} 0\n"
           "penstock_queue_tasks{queue=\"mail\",state=\"dead\"} 5\n",
           "penstock_queue_oldest_age_seconds{queue=\"mail\"} 2.5\n",
           "penstock_queue_unhandled_types{queue=\"mail\"} 1\n",
           "penstock_rejects_total{reason=\"limits.mailbox\"} 3\n",
           "penstock_commits_total 10\n",
           "penstock_syncs_total 8\n",
           "# TYPE penstock_commit_seconds histogram\npenstock_commit_seconds_count 10\npenstock_commit_seconds_sum "
           "0.25\n"
           "penstock_commit_seconds_bucket{le=\"0.0001\"} 4\n",
           "penstock_commit_seconds_bucket{le=\"1\"} 4\npenstock_commit_seconds_bucket{le=\"+Inf\"} 10\n",
           "penstock_commit_bytes_total 1234\n",
           "penstock_attempts_lost_total{queue=\"mail\"} 8\n",
           "# TYPE penstock_tasks_refused_total counter\npenstock_tasks_refused_total{queue=\"mail\"} 11\n",
           "penstock_tasks_dropped_total{queue=\"mail\"} 12\n",
           "# TYPE penstock_throttle_waiting gauge\npenstock_throttle_waiting{throttle=\"api\"} 3\n"
           "penstock_throttle_waiting{throttle=\"mail\"} 0\n",
           "penstock_cooled_waiting 4\n",
           "penstock_bulk_jobs_running 2\n",
           "penstock_bulk_jobs_ended_total{outcome=\"done\"} 1\npenstock_bulk_jobs_ended_total{outcome=\"failed\"} 0\n",
           "penstock_bulk_tasks_total{action=\"cancel\",outcome=\"changed\"} 100\n"
           "penstock_bulk_tasks_total{action=\"cancel\",outcome=\"skipped\"} 1\n",
           "penstock_task_wait_seconds_count{queue=\"mail\"} 3\npenstock_task_wait_seconds_sum{queue=\"mail\"} 0.5\n",
           "penstock_task_run_seconds_bucket{queue=\"mail\",le=\"0.01\"} 3\n",
           "penstock_mailbox_bytes 4096\n",
           "penstock_storage_write_stalled 1\n",
           "penstock_storage_write_stall_seconds_total 1.5\n",
           "penstock_storage_compaction_pending_bytes 900\n",
           "penstock_lanes 5\n",
           "penstock_sessions 2\n",
           "penstock_disk_ballast_bytes 700\n",
           "penstock_scrub_age_seconds 60\n",
           "penstock_scrub_damaged_files 2\n",
           "penstock_scrubs_total 1\n",
           "penstock_enqueues_refused 1\n",
           "process_cpu_seconds_total 1.5\n",
           "process_resident_memory_bytes 1048576\n",
       }) {
    EXPECT_THAT(text, HasSubstr(line));
  }
}

TEST(BrokerMetricsTest, FamiliesAreConsistent) {
  const auto families = BrokerMetrics().Collect({Example()});
  std::set<std::string> names;
  for (const prometheus::MetricFamily& family : families) {
    EXPECT_TRUE(names.insert(family.name).second) << family.name << " stands twice";
    EXPECT_TRUE(family.name.starts_with("penstock_") || family.name.starts_with("process_")) << family.name;
    EXPECT_FALSE(family.help.empty()) << family.name;
    EXPECT_EQ(family.name.ends_with("_total"), family.type == prometheus::MetricType::Counter) << family.name;
    std::set<std::vector<prometheus::ClientMetric::Label>> series;
    for (const prometheus::ClientMetric& metric : family.metric) {
      EXPECT_TRUE(series.insert(metric.label).second) << family.name << " has a series twice";
      uint64_t before = 0;
      for (const auto& bucket : metric.histogram.bucket) {
        EXPECT_GE(bucket.cumulative_count, before) << family.name;
        before = bucket.cumulative_count;
      }
      if (family.type == prometheus::MetricType::Histogram) {
        EXPECT_EQ(before, metric.histogram.sample_count) << family.name;
      }
    }
  }
}

TEST(BrokerMetricsTest, BusiestQueuesHaveSeriesAndTheRestIsSummed) {
  StatusReply status;
  for (size_t i = 0; i < BrokerMetrics::kQueuesMax + 50; ++i) {
    QueueView queue;
    queue.id = QueueId(static_cast<uint32_t>(i + 1));
    queue.name = "q" + std::to_string(i);
    queue.counters.enqueued_total = i;
    queue.counters.available = 1;
    queue.times.refused = 1;
    queue.oldest_available = (250 - static_cast<Time>(i)) * kSecond;
    status.queues.push_back(queue);
  }
  MetricsSnapshot snapshot = WithStatus(status);
  snapshot.wall = 250 * kSecond;
  const std::string text = TextOf(snapshot);
  EXPECT_THAT(text, HasSubstr("penstock_queues 250\n"));
  EXPECT_THAT(text, HasSubstr("penstock_tasks_enqueued_total{queue=\"q249\"} 249\n"));
  EXPECT_THAT(text, HasSubstr("penstock_tasks_enqueued_total{queue=\"q50\"} 50\n"));
  EXPECT_THAT(text, Not(HasSubstr("queue=\"q49\"")));
  EXPECT_THAT(text, HasSubstr("penstock_tasks_enqueued_total{queue=\"_other\"} 0\n")) << "since the start";
  EXPECT_THAT(text, HasSubstr("penstock_tasks_refused_total{queue=\"_other\"} 50\n"));
  EXPECT_THAT(text, HasSubstr("penstock_queue_tasks{queue=\"_other\",state=\"available\"} 50\n"));
  EXPECT_THAT(text, HasSubstr("penstock_queue_oldest_age_seconds{queue=\"_other\"} 49\n"));
}

// The counters of "_other" beside what was counted in queues while they had no series of their own.
TEST(QueueSeriesTest, CountersOfTheOthersNeverFallAndCountWhatGrows) {
  std::mt19937 random(1);
  const auto draw = [&](uint32_t n) { return random() % n; };
  QueueSeries series(3);
  std::map<uint32_t, QueueView> queues;
  uint32_t newest = 0;
  for (; newest < 6; ++newest) queues[newest + 1].counters.enqueued_total = 1'000 * draw(5);  // before the start
  std::map<QueueId, uint64_t> said;  // by those that had no series, the last time
  uint64_t expected = 0, other_before = 0;
  Span times_before = 0;
  for (int step = 0; step < 500; ++step) {
    std::vector<QueueView> now;
    for (auto& [number, queue] : queues) {
      queue.id = QueueId(number);
      queue.name = "q" + std::to_string(number);
      now.push_back(queue);
    }
    const std::vector<QueueView> taken = series.Take(now);
    ASSERT_EQ(taken.back().name, "_other");
    std::set<std::string> own;
    for (const QueueView& queue : taken) own.insert(queue.name);
    std::map<QueueId, uint64_t> others;
    for (const QueueView& queue : now) {
      if (own.contains(queue.name)) continue;
      const uint64_t enqueued = queue.counters.enqueued_total;
      others[queue.id] = enqueued;
      if (said.contains(queue.id)) expected += enqueued - said[queue.id];
      if (queue.id.value() > newest) expected += enqueued;
    }
    said = others;
    newest = std::max(newest, queues.rbegin()->first);
    ASSERT_EQ(taken.back().counters.enqueued_total, expected) << step;
    ASSERT_GE(taken.back().counters.enqueued_total, other_before);
    ASSERT_GE(taken.back().times.run.sum, times_before);
    other_before = taken.back().counters.enqueued_total;
    times_before = taken.back().times.run.sum;
    // Queues grow, come and go; some grow so much that they get series.
    for (auto& [number, queue] : queues) {
      queue.counters.enqueued_total += draw(20) == 0 ? 5'000 : draw(10);
      queue.times.run.counts[0] = queue.counters.enqueued_total;
      queue.times.run.sum = static_cast<Span>(queue.counters.enqueued_total);
    }
    if (draw(10) == 0 && queues.size() > 5) queues.erase(std::next(queues.begin(), draw(4)));
    if (draw(8) == 0) queues[newest + 1 + draw(2)].counters.enqueued_total = draw(100);
  }
}

TEST(BrokerMetricsTest, OnlyTheFirstCircuitBreakersHaveSeries) {
  StatusReply status;
  status.throttles.push_back({"plain", 0});
  for (size_t i = 0; i < BrokerMetrics::kThrottlesMax + 10; ++i) {
    status.throttles.push_back({"t" + std::to_string(1'000 + i), 0, true, 2, 5});
  }
  const std::string text = TextOf(WithStatus(status));
  EXPECT_THAT(text, HasSubstr("penstock_circuits_opened_total{throttle=\"t1199\"} 5\n"));
  EXPECT_THAT(text, HasSubstr("penstock_circuits_open{throttle=\"_other\"} 20\n"));
  EXPECT_THAT(text, Not(HasSubstr("penstock_circuits_open{throttle=\"plain\"}")));
}

TEST(BrokerMetricsTest, ThrottlesBeyondTheFirstAreSummed) {
  StatusReply status;
  for (size_t i = 0; i < BrokerMetrics::kThrottlesMax + 10; ++i) {
    status.throttles.push_back({"t" + std::to_string(1'000 + i), 2});
  }
  status.throttles.push_back({"_other", 1});
  const std::string text = TextOf(WithStatus(status));
  EXPECT_THAT(text, HasSubstr("penstock_throttle_waiting{throttle=\"t1199\"} 2\n"));
  EXPECT_THAT(text, Not(HasSubstr("t1200")));
  EXPECT_THAT(text, HasSubstr("penstock_throttle_waiting{throttle=\"_other\"} 21\n"));
}

TEST(BrokerMetricsTest, QueueNamedOtherMakesNoSecondSeries) {
  StatusReply status;
  for (const char* name : {"_other", "mail"}) {
    QueueView queue;
    queue.name = name;
    queue.id = QueueId(static_cast<uint32_t>(status.queues.size() + 1));
    queue.times.refused = 5;
    status.queues.push_back(queue);
  }
  const std::string text = TextOf(WithStatus(status));
  const std::string series = "penstock_tasks_refused_total{queue=\"_other\"} 5\n";
  const size_t first = text.find(series);
  ASSERT_NE(first, std::string::npos);
  EXPECT_EQ(text.find(series, first + 1), std::string::npos);
}

TEST(BrokerMetricsTest, FamilyWithoutSeriesIsLeftOut) {
  EXPECT_THAT(TextOf({}), Not(HasSubstr("penstock_rejects_total")));
}

}  // namespace
}  // namespace penstock::broker
