#include "broker/server/broker_metrics.h"

#include <algorithm>
#include <limits>
#include <map>
#include <set>
#include <sstream>
#include <utility>

#include "absl/strings/ascii.h"
#include "broker/api/cursors/source_status.h"
#include "broker/api/findings/findings.h"
#include "prometheus/metric_type.h"
#include "prometheus/text_serializer.h"

namespace penstock::broker {
namespace {

using prometheus::ClientMetric;
using prometheus::MetricFamily;
using prometheus::MetricType;
using Labels = std::vector<ClientMetric::Label>;

// Collects the families in order. One whose name ends with _total is a counter.
class Families {
 public:
  void Start(std::string name, std::string help) {
    const MetricType type = name.ends_with("_total") ? MetricType::Counter : MetricType::Gauge;
    families_.push_back({std::move(name), std::move(help), type, {}});
  }
  // A series of the family that was started last.
  template <class Number>
  void Add(Labels labels, Number value) {
    ClientMetric& metric = families_.back().metric.emplace_back();
    metric.label = std::move(labels);
    // Which of them counts is the family's to say.
    metric.counter.value = metric.gauge.value = static_cast<double>(value);
  }
  // A family of one series.
  template <class Number>
  void Set(std::string name, std::string help, Number value) {
    Start(std::move(name), std::move(help));
    Add({}, value);
  }

  // A series of a histogram, in microseconds. The last of `counts` has no bound.
  template <class Bounds, class Counts, class Number>
  void AddTimes(Labels labels, const Bounds& bounds, const Counts& counts, Number sum) {
    families_.back().type = MetricType::Histogram;
    ClientMetric& metric = families_.back().metric.emplace_back();
    metric.label = std::move(labels);
    ClientMetric::Histogram& histogram = metric.histogram;
    for (size_t i = 0; i < counts.size(); ++i) {
      histogram.sample_count += counts[i];
      histogram.bucket.push_back({histogram.sample_count, i < bounds.size() ? static_cast<double>(bounds[i]) / 1e6
                                                                            : std::numeric_limits<double>::infinity()});
    }
    histogram.sample_sum = static_cast<double>(sum) / 1e6;
  }
  std::vector<MetricFamily> Take() { return std::move(families_); }

 private:
  std::vector<MetricFamily> families_;
};

void AddResultCaches(const std::vector<QueueView>& queues, Families* out) {
  out->Start("penstock_cache_lookups_total", "Enqueues with a cache policy, by what they found.");
  for (const QueueView& queue : queues) {
    if (!queue.times.uses_cache()) continue;
    out->Add({{"queue", queue.name}, {"outcome", "hit"}}, queue.times.cache_hits);
    out->Add({{"queue", queue.name}, {"outcome", "stale"}}, queue.times.cache_stale);
    out->Add({{"queue", queue.name}, {"outcome", "joined"}}, queue.times.cache_joined);
    out->Add({{"queue", queue.name}, {"outcome", "miss"}}, queue.times.cache_misses);
  }
  out->Start("penstock_cache_invalidations_total", "Invalidations of one or all cached results.");
  for (const QueueView& queue : queues) {
    if (queue.times.uses_cache()) out->Add({{"queue", queue.name}}, queue.times.cache_invalidations);
  }
}

void AddQueues(const std::vector<QueueView>& queues, Time now, Families* out) {
  const auto family = [&](std::string name, std::string help, auto value) {
    out->Start(std::move(name), std::move(help));
    for (const QueueView& queue : queues) out->Add({{"queue", queue.name}}, value(queue));
  };
  using Counter = uint64_t QueueCounters::*;
  const auto divided = [&](std::string name, std::string help, const char* label,
                           const std::vector<std::pair<const char*, Counter>>& counters) {
    out->Start(std::move(name), std::move(help));
    for (const QueueView& queue : queues) {
      for (const auto& [word, counter] : counters) {
        out->Add({{"queue", queue.name}, {label, word}}, queue.counters.*counter);
      }
    }
  };
  const auto times = [&](std::string name, std::string help, TimeCounts QueueTimes::*which) {
    out->Start(std::move(name), std::move(help));
    for (const QueueView& queue : queues) {
      const TimeCounts& counts = queue.times.*which;
      out->AddTimes({{"queue", queue.name}}, kTimeBounds, counts.counts, static_cast<uint64_t>(counts.sum));
    }
  };
  family("penstock_tasks_enqueued_total", "Tasks enqueued.", [](auto& queue) { return queue.counters.enqueued_total; });
  divided("penstock_tasks_finished_total", "Tasks finished, by outcome.", "outcome",
          {{"completed", &QueueCounters::completed_total},
           {"cancelled", &QueueCounters::cancelled_total},
           {"dead", &QueueCounters::dead_total}});
  family("penstock_attempts_failed_total", "Failed attempts, including lost ones.",
         [](auto& queue) { return queue.counters.failed_total; });
  family("penstock_attempts_lost_total", "Attempts lost because the worker disconnected or its lease expired.",
         [](auto& queue) { return queue.times.attempts_lost; });
  family("penstock_tasks_refused_total", "Tasks rejected because the queue was full.",
         [](auto& queue) { return queue.times.refused; });
  family("penstock_tasks_dropped_total", "Tasks dropped from a full queue to make room. They also count as dead.",
         [](auto& queue) { return queue.times.dropped; });
  family("penstock_tasks_quarantined_total",
         "Tasks quarantined for repeatedly crashing workers. They also count as dead.",
         [](auto& queue) { return queue.times.quarantined; });
  family("penstock_queue_suspects", "Tasks suspected of crashing workers.", [](auto& queue) { return queue.suspects; });
  family("penstock_queue_stored_bytes", "Uncompressed size of the queue's unfinished and retained tasks.",
         [](auto& queue) { return queue.stored_bytes; });
  out->Start("penstock_queue_max_stored_bytes", "Stored bytes at which the queue rejects enqueues.");
  for (const QueueView& queue : queues) {
    if (queue.settings.max_stored_bytes != 0) out->Add({{"queue", queue.name}}, queue.settings.max_stored_bytes);
  }
  divided("penstock_queue_tasks", "Queue depth: tasks in the queue, by state.", "state",
          {{"scheduled", &QueueCounters::scheduled},
           {"available", &QueueCounters::available},
           {"running", &QueueCounters::running},
           {"retryable", &QueueCounters::retryable},
           {"blocked", &QueueCounters::blocked},
           {"dead", &QueueCounters::dead}});
  family("penstock_queue_oldest_age_seconds", "Age of the oldest available task.",
         [now](auto& queue) { return static_cast<double>(std::max<Span>(now - queue.oldest_available, 0)) / 1e6; });
  family("penstock_queue_unhandled_types", "Task types that have waiting tasks but no connected worker, up to 10.",
         [](auto& queue) { return queue.unhandled_types.size(); });
  family("penstock_queue_dead_lettered", "Available tasks that were dead-lettered from other queues.",
         [](auto& queue) { return queue.dead_lettered; });
  times("penstock_task_wait_seconds", "Histogram of the time from becoming available to starting.", &QueueTimes::wait);
  times("penstock_task_run_seconds", "Histogram of the run time of attempts, as measured by workers.",
        &QueueTimes::run);
  AddResultCaches(queues, out);
}

void AddCoreCounts(const StatusReply& status, Families* out) {
  out->Set("penstock_queues", "Number of queues.", status.queues.size());
  out->Set("penstock_lanes", "Lanes with tasks: one per FIFO key, or per queue, type, priority and group.",
           status.lane_count);
  out->Set("penstock_sessions", "Workers that are connected or within their grace period.", status.workers.size());
  out->Set("penstock_cooled_waiting", "Queues, types, groups and keys that are in a cooldown and have waiting tasks.",
           status.cooled_waiting);
}

// Worker slots and pauses. `shown` is the result of QueueSeries::Take.
void AddCapacity(const StatusReply& status, const std::vector<QueueView>& shown, Families* out) {
  struct Capacity {
    uint64_t paused = 0;
    uint64_t slots = 0;
  };
  std::map<std::string, Capacity> by_label;
  for (const QueueView& queue : shown) by_label.try_emplace(queue.name);
  std::map<std::string_view, Capacity*> by_queue;
  for (const QueueView& queue : status.queues) {
    Capacity& capacity = by_label[by_label.contains(queue.name) ? queue.name : kOther];
    if (queue.paused) ++capacity.paused;
    by_queue[queue.name] = &capacity;
  }
  uint64_t slots = 0;
  uint64_t busy = 0;
  for (const WorkerView& worker : status.workers) {
    if (!worker.connected || worker.draining) continue;
    slots += worker.concurrency;
    busy += std::min(worker.started, worker.concurrency);
    std::set<Capacity*> served;
    for (const std::string& queue : worker.queues) {
      if (const auto found = by_queue.find(queue); found != by_queue.end()) served.insert(found->second);
    }
    for (Capacity* capacity : served) capacity->slots += worker.concurrency;
  }
  out->Set("penstock_session_slots", "Slots of the workers that are connected and not draining.", slots);
  out->Set("penstock_session_busy_slots", "Slots in use on the workers that are connected and not draining.", busy);
  out->Start("penstock_queue_paused", "1 while the whole queue is paused.");
  for (const auto& [queue, capacity] : by_label) out->Add({{"queue", queue}}, capacity.paused);
  out->Start("penstock_queue_slots", "Slots of the queue's workers that are connected and not draining.");
  for (const auto& [queue, capacity] : by_label) out->Add({{"queue", queue}}, capacity.slots);
}

void AddTypes(stats::TypeTotals::Entries types, const StatusReply& status, Families* out) {
  using Totals = stats::TypeTotals::Totals;
  std::set<std::string_view> existing = {stats::TypeTotals::kOverflow};
  for (const QueueView& queue : status.queues) existing.insert(queue.name);
  std::erase_if(types, [&](const auto& entry) { return !existing.contains(entry.first.first); });

  out->Start("penstock_type_tasks_finished_total", "Tasks finished, by task type and outcome.");
  for (const auto& [key, totals] : types) {
    for (const auto& [outcome, count] : {std::pair("completed", totals.completed),
                                         std::pair("cancelled", totals.cancelled), std::pair("dead", totals.dead)}) {
      out->Add({{"queue", key.first}, {"type", key.second}, {"outcome", outcome}}, count);
    }
  }
  out->Start("penstock_type_attempts_failed_total", "Failed attempts, including lost ones, by task type.");
  for (const auto& [key, totals] : types) out->Add({{"queue", key.first}, {"type", key.second}}, totals.failed);
  const auto times = [&](std::string name, std::string help, stats::TypeTotals::Histogram Totals::*which) {
    out->Start(std::move(name), std::move(help));
    for (const auto& [key, totals] : types) {
      out->AddTimes({{"queue", key.first}, {"type", key.second}}, kTimeBounds, (totals.*which).buckets,
                    (totals.*which).sum);
    }
  };
  times("penstock_type_wait_seconds", "Histogram of the time from becoming available to starting, by task type.",
        &Totals::wait);
  times("penstock_type_run_seconds", "Histogram of the run time of attempts, by task type.", &Totals::run);
}

void AddSchedules(const std::vector<ScheduleView>& schedules, Time now, Families* out) {
  struct Gauges {
    Span late = 0;
    uint64_t failing = 0;
  };
  std::map<std::string, Gauges> by_label;
  size_t left = BrokerMetrics::kSchedulesMax;
  out->Start("penstock_schedule_ticks_total", "Ticks of the schedule, by outcome.");
  for (const ScheduleView& schedule : schedules) {
    const bool named = left > 0 && schedule.name != kOther;
    Gauges& gauges = by_label[named ? schedule.name : kOther];
    gauges.late = std::max(gauges.late, now - schedule.next);
    if (!schedule.paused && !schedule.error.empty()) ++gauges.failing;
    // A sum of the other schedules' counters would drop whenever one of them is deleted.
    if (!named) continue;
    --left;
    for (const auto& [outcome, count] :
         {std::pair("fired", schedule.fired_total), std::pair("skipped", schedule.skipped_total),
          std::pair("missed", schedule.missed_total), std::pair("failed", schedule.failed_total)}) {
      out->Add({{"schedule", schedule.name}, {"outcome", outcome}}, count);
    }
  }
  out->Start("penstock_schedule_late_seconds", "Time by which the schedule's next tick is overdue.");
  for (const auto& [name, gauges] : by_label) out->Add({{"schedule", name}}, static_cast<double>(gauges.late) / 1e6);
  out->Start("penstock_schedule_failing", "1 if the schedule has stalled or its last tick failed to enqueue a task.");
  for (const auto& [name, gauges] : by_label) out->Add({{"schedule", name}}, gauges.failing);
}

void AddStorage(const Store::Health& storage, Families* out) {
  out->Set("penstock_storage_write_stalled", "1 while RocksDB delays or stops writes.", storage.stalled);
  out->Set("penstock_storage_write_stall_seconds_total",
           "Time that writes have waited for RocksDB's flushes and compactions.",
           static_cast<double>(storage.stall_micros) / 1e6);
  out->Set("penstock_storage_compaction_pending_bytes",
           "Compaction debt: RocksDB's estimate of the bytes that it has to rewrite.",
           storage.compaction_pending_bytes);
}

void AddThrottles(const StatusReply& status, Families* out) {
  out->Start("penstock_throttle_waiting", "Queues, types, groups or keys currently held back by a throttle.");
  std::map<std::string, uint64_t> throttles;
  for (const ThrottleLoad& throttle : status.throttles) throttles[throttle.name] = throttle.waiting;
  size_t left = BrokerMetrics::kThrottlesMax;
  std::optional<uint64_t> other;
  for (const auto& [name, waiting] : throttles) {
    if (left == 0 || name == kOther) {
      other = other.value_or(0) + waiting;
      continue;
    }
    --left;
    out->Add({{"throttle", name}}, waiting);
  }
  if (other) out->Add({{"throttle", kOther}}, *other);
}

void AddCircuits(const StatusReply& status, Families* out) {
  std::map<std::string, const ThrottleLoad*> breakers;
  for (const ThrottleLoad& throttle : status.throttles) {
    if (throttle.has_breaker) breakers[throttle.name] = &throttle;
  }
  std::map<std::string, uint64_t> open;
  size_t left = BrokerMetrics::kThrottlesMax;
  out->Start("penstock_circuits_opened_total", "Times that a circuit of the throttle opened, including failed probes.");
  for (const auto& [name, throttle] : breakers) {
    const bool named = left > 0 && name != kOther;
    open[named ? name : kOther] += throttle->open_circuits;
    if (!named) continue;
    --left;
    out->Add({{"throttle", name}}, throttle->circuits_opened);
  }
  out->Start("penstock_circuits_open", "Circuits of the throttle that are open or half-open.");
  for (const auto& [name, count] : open) out->Add({{"throttle", name}}, count);
}

void AddQuotas(const std::vector<quota::View>& quotas, Families* out) {
  if (quotas.empty()) return;
  const auto family = [&](const char* name, const char* help, auto value) {
    out->Start(name, help);
    for (const quota::View& view : quotas) out->Add({{"quota", view.quota.name}}, value(view));
  };
  family("penstock_quota_stored_bytes", "Stored bytes of the quota's queues.",
         [](auto& view) { return view.stored_bytes; });
  family("penstock_quota_max_stored_bytes", "The quota's limit for stored bytes; 0 means no limit.",
         [](auto& view) { return view.quota.stored_bytes; });
  family("penstock_quota_enqueued_total", "Tasks that counted toward the quota's enqueue rate.",
         [](auto& view) { return view.enqueued_total; });
  family("penstock_quota_max_enqueue_rate", "The quota's limit for tasks per second; 0 means no limit.",
         [](auto& view) { return view.quota.enqueue_rate; });
  family("penstock_quota_rejected_total", "Tasks that the quota rejected, including retries.",
         [](auto& view) { return view.rejected_total; });
}

void AddSources(const StatusReply& status, Families* out) {
  constexpr size_t kSourcesMax = 1'000;
  std::vector<const cursors::Source*> sources;
  sources.reserve(status.sources.size());
  for (const cursors::Source& source : status.sources) sources.push_back(&source);
  // The limit must not hide a failure.
  std::stable_partition(sources.begin(), sources.end(), [](const cursors::Source* source) {
    return source->state != cursors::SourceState::kUp || !source->gaps.empty();
  });
  sources.resize(std::min(sources.size(), kSourcesMax));
  out->Start("penstock_source_up", "1 if the source's new messages arrive.");
  for (const cursors::Source* source : sources) {
    out->Add({{"source", source->name}, {"queue", source->queue}}, source->state == cursors::SourceState::kUp);
  }
  out->Start("penstock_source_state", "1 for the source's current state: starting, up, down, blind or contested.");
  for (const cursors::Source* source : sources) {
    out->Add({{"source", source->name}, {"queue", source->queue}, {"state", SourceStateName(source->state)}}, 1);
  }
  out->Start("penstock_source_gap", "1 if the source has an unacknowledged gap.");
  for (const cursors::Source* source : sources) {
    out->Add({{"source", source->name}, {"queue", source->queue}}, !source->gaps.empty());
  }
}

void AddBulk(const BulkJobs::Figures& bulk, Families* out) {
  out->Set("penstock_bulk_jobs_running", "Bulk jobs currently running.", bulk.running);
  out->Start("penstock_bulk_jobs_ended_total", "Bulk jobs ended, by outcome.");
  out->Add({{"outcome", "done"}}, bulk.done);
  out->Add({{"outcome", "failed"}}, bulk.failed);
  out->Add({{"outcome", "stopped"}}, bulk.stopped);
  out->Start("penstock_bulk_tasks_total", "Tasks changed or skipped by bulk jobs.");
  // All that there may be, so that a first one is a change from 0.
  for (const auto& [action, word] :
       {std::pair(v1::BULK_ACTION_CANCEL, "cancel"), std::pair(v1::BULK_ACTION_DELETE, "delete"),
        std::pair(v1::BULK_ACTION_MOVE, "move"), std::pair(v1::BULK_ACTION_RERUN, "rerun"),
        std::pair(v1::BULK_ACTION_RETRY, "retry"), std::pair(v1::BULK_ACTION_SET_RELEASE, "set_release")}) {
    const auto found = bulk.tasks.find(action);
    const BulkJobs::Figures::Tasks tasks = found == bulk.tasks.end() ? BulkJobs::Figures::Tasks() : found->second;
    out->Add({{"action", word}, {"outcome", "changed"}}, tasks.changed);
    out->Add({{"action", word}, {"outcome", "skipped"}}, tasks.skipped);
  }
}

void AddBackup(const BackupFigures& backup, absl::Duration now, Families* out) {
  if (backup.last_success != -absl::InfiniteDuration()) {
    out->Set("penstock_backup_age_seconds", "Time since the last successful backup.",
             absl::ToDoubleSeconds(now - backup.last_success));
    out->Set("penstock_backup_bytes", "Size of the last successful backup.", backup.last_bytes);
  }
  out->Set("penstock_backup_duration_seconds", "Duration of the last backup since the broker started.",
           absl::ToDoubleSeconds(backup.last_duration));
  out->Start("penstock_backups_total", "Backups attempted, by outcome.");
  out->Add({{"outcome", "succeeded"}}, backup.succeeded);
  out->Add({{"outcome", "failed"}}, backup.failed);
  out->Set("penstock_backup_failed", "1 if the last backup failed or backups cannot be created.",
           !backup.failure.empty() || !backup.obstacle.empty());
  out->Set("penstock_backup_running", "1 while a backup is running.", backup.running);
  if (backup.freshness.offsite != 0) {
    out->Set("penstock_backup_offsite_age_seconds", "Age of the newest backup that has an off-site copy.",
             absl::ToDoubleSeconds(backup.freshness.OffsiteAge()));
  }
  if (backup.freshness.offsite_max_age != absl::ZeroDuration()) {
    out->Set("penstock_backup_offsite_stale", "1 if the off-site copy is missing or too old.",
             !backup.freshness.OffsiteProblem().empty());
  }
}

void AddScrub(const ScrubFigures& scrub, absl::Duration now, Families* out) {
  if (scrub.scrubs > 0) {
    out->Set("penstock_scrub_age_seconds", "Time since the last scrub finished.",
             absl::ToDoubleSeconds(now - scrub.last_end));
    out->Set("penstock_scrub_duration_seconds", "Duration of the last scrub.",
             absl::ToDoubleSeconds(scrub.last_duration));
    out->Set("penstock_scrub_bytes", "Bytes read by the last scrub.", scrub.last_bytes);
    out->Set("penstock_scrub_damaged_files", "Corrupt files found by the last scrub.", scrub.damage.size());
  }
  out->Set("penstock_scrubs_total", "Scrubs (checks of all stored files) finished.", scrub.scrubs);
  out->Set("penstock_scrub_running", "1 while a scrub is running.", scrub.running);
}

void AddConnections(const ListenerFigures& connections, Families* out) {
  out->Set("penstock_connections", "Open gRPC connections.", connections.open);
  out->Set("penstock_connections_accepted_total", "gRPC connections accepted.", connections.accepted);
  out->Start("penstock_connections_refused_total", "gRPC connections rejected, by the limit that was reached.");
  for (const auto& [reason, count] : connections.refused) out->Add({{"reason", reason}}, count);
  out->Set("penstock_connections_shut_total", "gRPC connections closed because the client reset too many calls.",
           connections.shut);
}

void AddProbe(const SelfProbeFigures& probe, Families* out) {
  out->Set("penstock_self_probe_failing", "1 while the broker does not respond on its own port.",
           !probe.failure.empty());
  out->Start("penstock_self_probes_total", "Health checks of the broker's own port, by outcome.");
  out->Add({{"outcome", "succeeded"}}, probe.probes - probe.failed);
  out->Add({{"outcome", "failed"}}, probe.failed);
}

void AddClusterHealth(const v1::Cluster& cluster, Families* out) {
  out->Set("penstock_cluster_notices", "Notices reported by penstock cluster status.", cluster.notices_size());
  out->Start("penstock_cluster_corrupt", "1 if the broker's store is known to be corrupt.");
  for (const v1::ClusterBroker& broker : cluster.brokers()) {
    if (cluster.has_lead_time() || broker.name() == cluster.seen_by())
      out->Add({{"broker", broker.name()}}, broker.corrupt());
  }
  out->Start("penstock_cluster_setting_differs", "1 for each setting that differs between brokers. Leader only.");
  for (const v1::SettingDifference& one : cluster.differences()) out->Add({{"setting", one.setting()}}, 1);
  const auto labels_of = [](const v1::EtcdMember& member) {
    return Labels{{"address", member.address()}, {"id", member.id()}};
  };
  out->Start("penstock_cluster_etcd_member_healthy", "1 if this broker can use the etcd member.");
  for (const v1::EtcdMember& member : cluster.etcd_members()) out->Add(labels_of(member), member.healthy());
  out->Start("penstock_cluster_etcd_database_bytes", "Database size of the etcd member.");
  for (const v1::EtcdMember& member : cluster.etcd_members()) {
    if (member.database_bytes() > 0) out->Add(labels_of(member), member.database_bytes());
  }
  out->Start("penstock_cluster_etcd_alarms", "Active alarms of the etcd member.");
  for (const v1::EtcdMember& member : cluster.etcd_members()) out->Add(labels_of(member), member.alarms_size());
}

void AddCluster(const ClusterKeeper::Figures& figures, Families* out) {
  using Broker = v1::ClusterBroker;
  const Broker::Role role = figures.view == nullptr ? Broker::ROLE_WAITS : figures.view->role;
  out->Start("penstock_cluster_role", "1 for this broker's current role.");
  for (const auto& [one, word] : {std::pair(Broker::ROLE_LEADS, "leads"), std::pair(Broker::ROLE_FOLLOWS, "follows"),
                                  std::pair(Broker::ROLE_COPIES, "copies"), std::pair(Broker::ROLE_WAITS, "waits")}) {
    out->Add({{"role", word}}, one == role);
  }
  out->Set("penstock_cluster_takeovers_total", "Times this broker became the leader.", figures.takeovers);
  out->Set("penstock_cluster_repairs_total", "Times this broker replaced its corrupt store.", figures.repairs);
  out->Set("penstock_cluster_problems", "Problems reported by penstock cluster status.",
           figures.view == nullptr ? 1 : figures.view->cluster.problems_size());
  if (figures.view == nullptr) return;
  const v1::Cluster& cluster = figures.view->cluster;
  out->Set("penstock_cluster_epoch", "Increases with each leader change.", cluster.epoch());
  out->Set("penstock_cluster_copies", "Replicas that must sync a write before it is acknowledged.", cluster.copies());
  AddClusterHealth(cluster, out);
  const auto of_followers = [&](std::string name, std::string help, auto value) {
    out->Start(std::move(name), std::move(help));
    for (const Broker& broker : cluster.brokers()) {
      if (role == Broker::ROLE_LEADS && broker.role() != role) out->Add({{"broker", broker.name()}}, value(broker));
    }
  };
  of_followers("penstock_cluster_away", "1 if the follower is unreachable. Leader only.",
               [](const Broker& broker) { return broker.role() == Broker::ROLE_AWAY; });
  of_followers("penstock_cluster_behind_commits",
               "Replication lag: commits that the follower has not acknowledged. Leader only.",
               [](const Broker& broker) { return broker.behind_commits(); });
  of_followers("penstock_cluster_behind_seconds",
               "Replication lag: age of the oldest unacknowledged commit. Leader only.", [](const Broker& broker) {
                 return static_cast<double>(broker.behind().seconds()) + broker.behind().nanos() / 1e9;
               });
  const EtcdFigures& etcd = figures.view->etcd;
  out->Start("penstock_cluster_record_seconds", "Histogram of etcd request latency.");
  out->AddTimes({}, kEtcdLatencyBounds, etcd.latency_counts, etcd.latency_micros_sum);
  out->Set("penstock_cluster_record_retries_total", "Requests to an etcd member that failed or timed out.",
           etcd.retries);
}

void AddProcess(const ProcessUsage& process, Families* out) {
  out->Set("process_cpu_seconds_total", "User and system CPU time.", absl::ToDoubleSeconds(process.cpu));
  out->Set("process_resident_memory_bytes", "Resident memory size.", process.resident_bytes);
  out->Set("process_written_bytes_total", "Bytes written to disk, including logs and table files.",
           process.written_bytes);
  out->Set("process_open_fds", "Open file descriptors.", process.open_fds);
  out->Set("process_max_fds", "Maximum number of open file descriptors.", process.max_fds);
}

// "SEVERITY_PROBLEM" becomes "problem".
std::string LabelOfEnum(const std::string& name) { return absl::AsciiStrToLower(name.substr(name.find('_') + 1)); }

void AddFindings(const std::vector<v1::Finding>& all, Families* out) {
  // Several findings may have the same labels, for example two problems of a cluster.
  std::map<Labels, int> counts;
  size_t seen = 0;
  for (const v1::Finding& finding : all) {
    const bool has_own_series = ++seen <= findings::kFindingsShown;
    ++counts[{{"code", finding.code()},
              {"severity", LabelOfEnum(v1::Finding::Severity_Name(finding.severity()))},
              {"kind", LabelOfEnum(v1::Finding::Kind_Name(finding.kind()))},
              {"subject", has_own_series ? finding.subject() : "_other"},
              {"type", has_own_series ? finding.type() : ""}}];
  }
  out->Start("penstock_finding", "Current problems and notices, as in penstock status.");
  for (const auto& [labels, count] : counts) out->Add(labels, count);
}

std::vector<MetricFamily> OfPartition(const MetricsSnapshot& snapshot, QueueSeries& series) {
  const v1::BrokerStatus& broker = snapshot.broker;
  Families out;
  out.Set("penstock_epoch", "Increases each time the data directory is opened.", snapshot.epoch);
  out.Set("penstock_scrape_incomplete", "1 if this scrape lacks series because the broker could not read them in time.",
          snapshot.incomplete);
  AddFindings(snapshot.findings, &out);
  if (snapshot.follower) AddCoreCounts(StatusReply(), &out);
  if (snapshot.status != nullptr) {
    const StatusReply& status = *snapshot.status;
    const std::vector<QueueView> queues = series.Take(status.queues, snapshot.tenant_of);
    AddCoreCounts(status, &out);
    AddCapacity(status, queues, &out);
    AddQueues(queues, snapshot.wall, &out);
    AddThrottles(status, &out);
    AddCircuits(status, &out);
    AddSources(status, &out);
    AddQuotas(status.quotas, &out);
    AddSchedules(snapshot.schedules, snapshot.schedules_time, &out);
    AddTypes(snapshot.types, status, &out);
  }
  AddBulk(snapshot.bulk, &out);
  out.Set("penstock_output_items_total", "Items appended to output streams.", snapshot.streams.items);
  out.Set("penstock_output_bytes_total", "Size of the items appended to output streams.", snapshot.streams.bytes);
  out.Set("penstock_output_readers", "Open readers of output streams.", snapshot.streams.readers);
  out.Start("penstock_rejects_total", "Commands rejected before processing, by reason.");
  for (const auto& [reason, count] : snapshot.rejects) out.Add({{"reason", reason}}, count);
  out.Set("penstock_commits_total", "Commits written.", snapshot.commits.commits);
  out.Set("penstock_syncs_total", "Commits that waited for fsync.", snapshot.commits.syncs);
  out.Start("penstock_commit_seconds", "Histogram of commit latency, including fsync.");
  out.AddTimes({}, kCommitLatencyBounds, snapshot.commits.latency_counts, snapshot.commits.latency_micros_sum);
  out.Set("penstock_commit_bytes_total", "Bytes written by commits.", snapshot.commits.bytes);
  out.Set("penstock_mailbox_bytes", "Size of the commands waiting to be processed.", broker.mailbox_bytes());
  AddStorage(snapshot.storage, &out);
  out.Set("penstock_disk_free_bytes", "Free space on the disk of the data directory.", broker.disk_free_bytes());
  out.Set("penstock_disk_watermark_bytes", "Free space below which enqueues are rejected.",
          broker.disk_watermark_bytes());
  out.Set("penstock_disk_ballast_bytes",
          "Space reserved for recovering from a full disk. 0 if released or not allocated.", snapshot.ballast_bytes);
  out.Set("penstock_data_bytes", "Size of the data directory, excluding the ballast file.", broker.data_bytes());
  out.Set("penstock_enqueues_refused", "1 while enqueues are rejected for lack of disk space.",
          broker.enqueues_refused());
  out.Set("penstock_clock_set_total", "System clock changes detected by the broker.", snapshot.clock_set);
  if (snapshot.cluster) AddCluster(*snapshot.cluster, &out);
  if (snapshot.backup) AddBackup(*snapshot.backup, snapshot.elapsed, &out);
  if (snapshot.scrub) AddScrub(*snapshot.scrub, snapshot.elapsed, &out);
  return out.Take();
}

void AddAccess(const AccessFigures& access, Families* out) {
  out->Set("penstock_access_file_valid", "1 if the access file is in effect, 0 if its latest version is invalid.",
           access.file_valid);
  out->Start("penstock_access_denied_total", "Calls rejected by access control.");
  for (const auto& [key, total] : access.refusals)
    out->Add({{"principal", key.principal}, {"reason", key.reason}}, total);
  out->Start("penstock_access_token_left_seconds",
             "Time until the principal's last token expires; negative after that.");
  for (const auto& [who, left] : access.token_left) out->Add({{"principal", who}}, absl::ToDoubleSeconds(left));
  if (!access.issuers.empty()) {
    out->Start("penstock_access_issuer_up", "0 if the last attempt to fetch the issuer's keys failed, otherwise 1.");
    for (const auto& [issuer, fetched] : access.issuers) out->Add({{"issuer", issuer}}, fetched.ok() ? 1 : 0);
  }
}

void AddWebPort(const web::Metrics& metrics, Families* out) {
  out->Start("penstock_web_requests_total", "Requests to the web port, by route and HTTP status code.");
  for (const auto& [key, count] : metrics.responses) {
    out->Add({{"route", std::string(key.first)}, {"code", std::to_string(key.second)}}, count);
  }
  out->Set("penstock_web_connections", "Open connections on the web port.", metrics.connections);
  out->Set("penstock_web_connections_rejected_total", "Connections that the web port rejected because of a limit.",
           metrics.connections_rejected);
}

void AddSqsPort(const web::Metrics& metrics, Families* out) {
  out->Start("penstock_sqs_requests_total", "Requests to the SQS port, by action and HTTP status code.");
  for (const auto& [key, count] : metrics.responses) {
    out->Add({{"action", std::string(key.first)}, {"code", std::to_string(key.second)}}, count);
  }
  out->Set("penstock_sqs_connections", "Open connections on the SQS port.", metrics.connections);
  out->Set("penstock_sqs_connections_rejected_total", "Connections that the SQS port rejected because of a limit.",
           metrics.connections_rejected);
}

std::vector<MetricFamily> OfProcess(const MetricsSnapshot& snapshot) {
  const v1::BrokerStatus& broker = snapshot.broker;
  Families out;
  out.Start("penstock_build_info", "Always 1. The label holds the broker version.");
  out.Add({{"version", broker.version()}}, 1);
  out.Set("penstock_uptime_seconds", "Time since the broker started.",
          static_cast<double>(broker.uptime().seconds()) + broker.uptime().nanos() / 1e9);
  AddConnections(snapshot.connections, &out);
  if (snapshot.certificate_left) {
    out.Set("penstock_tls_certificate_left_seconds",
            "Time until the first certificate in the broker's chain expires. Negative after expiry.",
            absl::ToDoubleSeconds(*snapshot.certificate_left));
  }
  if (snapshot.access) AddAccess(*snapshot.access, &out);
  if (snapshot.web_port) AddWebPort(*snapshot.web_port, &out);
  if (snapshot.sqs_port) AddSqsPort(*snapshot.sqs_port, &out);
  if (snapshot.probe) AddProbe(*snapshot.probe, &out);
  AddProcess(snapshot.process, &out);
  out.Start("penstock_calls_total", "API calls finished, by method, status code and transport.");
  for (const auto& [transport, rows] : snapshot.calls) {
    for (const CallTotals::Row& row : rows) {
      out.Add(
          {{"method", std::string(row.method)}, {"code", absl::StatusCodeToString(row.code)}, {"transport", transport}},
          row.calls);
    }
  }
  return out.Take();
}

// Scrapers with a series limit drop the end of a scrape, so families that grow with usage come last.
int ScrapeRank(const MetricFamily& family) {
  const Labels& labels = family.metric.front().label;
  const auto has = [&labels](std::string_view name) {
    return std::any_of(labels.begin(), labels.end(), [name](const auto& label) { return label.name == name; });
  };
  if (has("queue") && family.type == MetricType::Histogram) return 3;
  if (has("queue") || has("throttle") || has("schedule")) return 2;
  return has("method") || has("principal") ? 1 : 0;
}

}  // namespace

std::vector<MetricFamily> BrokerMetrics::Collect(const std::vector<MetricsSnapshot>& snapshots) {
  std::vector<MetricFamily> families = OfProcess(snapshots.front());
  for (size_t partition = 0; partition < snapshots.size(); ++partition) {
    if (series_.size() == partition) series_.emplace_back(kQueuesMax);
    for (MetricFamily& family : OfPartition(snapshots[partition], series_[partition])) {
      if (snapshots.size() > 1) {
        for (ClientMetric& metric : family.metric) metric.label.push_back({"partition", std::to_string(partition)});
      }
      const auto same = std::find_if(families.begin(), families.end(),
                                     [&](const MetricFamily& other) { return other.name == family.name; });
      if (same == families.end()) {
        families.push_back(std::move(family));
      } else {
        std::move(family.metric.begin(), family.metric.end(), std::back_inserter(same->metric));
      }
    }
  }
  // A family without series would be a heading over nothing.
  std::erase_if(families, [](const MetricFamily& family) { return family.metric.empty(); });
  std::stable_sort(families.begin(), families.end(),
                   [](const MetricFamily& a, const MetricFamily& b) { return ScrapeRank(a) < ScrapeRank(b); });
  return families;
}

std::string BrokerMetrics::Text(const std::vector<MetricsSnapshot>& snapshots) {
  std::ostringstream text;
  prometheus::TextSerializer().Serialize(text, Collect(snapshots));
  return text.str();
}

}  // namespace penstock::broker
