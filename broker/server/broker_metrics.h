#ifndef PENSTOCK_BROKER_SERVER_BROKER_METRICS_H_
#define PENSTOCK_BROKER_SERVER_BROKER_METRICS_H_

// The broker's state as Prometheus metrics. Counting costs the hot path nothing here: whoever counts keeps plain
// numbers, and hands out a copy when somebody scrapes.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "broker/api/api.h"
#include "broker/api/bulk/bulk_jobs.h"
#include "broker/api/stats/type_totals.h"
#include "broker/backup/backup_keeper.h"
#include "broker/core/effects.h"
#include "broker/engine/commit_pipeline.h"
#include "broker/rpc/guard/listener.h"
#include "broker/server/access_refusals.h"
#include "broker/server/cluster_keeper.h"
#include "broker/server/process_usage.h"
#include "broker/server/queue_series.h"
#include "broker/server/scrubber.h"
#include "broker/server/self_probe.h"
#include "broker/storage/store.h"
#include "broker/web/web_metrics.h"
#include "prometheus/metric_family.h"

namespace penstock::broker {

struct AccessFigures {
  bool file_valid = true;
  std::map<AccessRefusals::Key, uint64_t> refusals;
  std::map<std::string, absl::Duration> token_left;  // of each principal's last token
  std::map<std::string, absl::Status> issuers = {};  // the result of the last fetch of keys
};

// What the broker's parts count, at about one moment.
struct MetricsSnapshot {
  absl::Duration elapsed;  // now, by ElapsedNow
  Time wall = 0;           // now, as the core counts
  v1::BrokerStatus broker;
  std::vector<v1::Finding> findings;  // problems first
  uint64_t ballast_bytes = 0;
  Store::Health storage;
  bool follower = false;  // in a cluster, and not the leader
  // From the core; see ScrapeCore.
  bool incomplete = false;
  std::shared_ptr<const StatusReply> status;  // may be null
  stats::TypeTotals::Entries types;
  TenantOf tenant_of = nullptr;
  std::vector<ScheduleView> schedules;  // sorted by name
  Time schedules_time = 0;

  uint64_t epoch = 0;
  CommitStats commits;
  uint64_t clock_set = 0;
  std::map<std::string, uint64_t> rejects;  // by reason: the limit, or a status code
  BulkJobs::Figures bulk;
  output::Figures streams;
  ListenerFigures connections;
  std::map<std::string, std::vector<CallTotals::Row>> calls;  // by transport
  ProcessUsage process;
  // Absent: the broker has no such part.
  std::optional<absl::Duration> certificate_left;
  std::optional<ClusterKeeper::Figures> cluster;
  std::optional<SelfProbeFigures> probe;
  std::optional<BackupFigures> backup;
  std::optional<ScrubFigures> scrub;
  std::optional<AccessFigures> access;
  std::optional<web::Metrics> web_port;
  std::optional<web::Metrics> sqs_port;
};

// Makes metrics of snapshots, each newer than the one before. From one thread.
class BrokerMetrics {
 public:
  // Throttles with series of their own: the first by name. The rest is summed as throttle="_other".
  static constexpr size_t kThrottlesMax = 200;
  // Schedules with their own series: the first by name.
  static constexpr size_t kSchedulesMax = 200;
  // Queues with series of their own.
  static constexpr size_t kQueuesMax = 200;

  // Of each partition; the first tells of the process, too. With several, the label partition keeps them apart.
  std::vector<prometheus::MetricFamily> Collect(const std::vector<MetricsSnapshot>& snapshots);
  // In Prometheus's format.
  std::string Text(const std::vector<MetricsSnapshot>& snapshots);

 private:
  std::vector<QueueSeries> series_;  // by partition
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_SERVER_BROKER_METRICS_H_
