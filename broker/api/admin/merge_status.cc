#include "broker/api/admin/merge_status.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/findings/findings.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

using Lines = google::protobuf::RepeatedPtrField<std::string>;

// A line that all partitions have stands once, and the others behind their partition.
Lines MergeLines(const std::vector<const Lines*>& of_partitions) {
  Lines merged;
  const auto has = [](const Lines& lines, const std::string& line) {
    return std::count(lines.begin(), lines.end(), line) > 0;
  };
  for (size_t partition = 0; partition < of_partitions.size(); ++partition) {
    for (const std::string& line : *of_partitions[partition]) {
      const bool of_all = std::all_of(of_partitions.begin(), of_partitions.end(),
                                      [&](const Lines* other) { return has(*other, line); });
      if (!of_all || !has(merged, line))
        merged.Add(of_all ? std::string(line) : fmt::format("partition {}: {}", partition, line));
    }
  }
  return merged;
}

// All partitions share etcd and the brokers' settings, but the view of partition 0 may lack them.
void AddShared(const v1::Cluster& partition, v1::Cluster* all) {
  if (all->etcd_members().empty()) *all->mutable_etcd_members() = partition.etcd_members();
  for (const v1::SettingDifference& difference : partition.differences()) {
    const auto is_same = [&](const v1::SettingDifference& other) { return other.setting() == difference.setting(); };
    if (std::none_of(all->differences().begin(), all->differences().end(), is_same))
      *all->add_differences() = difference;
  }
}

void KeepWeakest(const v1::Cluster& partition, v1::Cluster* all) {
  if (!partition.has_fault_tolerance() || !all->has_fault_tolerance()) return all->clear_fault_tolerance();
  const auto rank = [](const v1::FaultTolerance& one) {
    return std::tuple(one.brokers(), one.zone_loss(), one.etcd_members());
  };
  if (rank(partition.fault_tolerance()) < rank(all->fault_tolerance()))
    *all->mutable_fault_tolerance() = partition.fault_tolerance();
}

v1::Cluster MergeClusters(std::vector<v1::Cluster> partitions, const Placement& placement) {
  v1::Cluster all = partitions.front();
  std::vector<const Lines*> problems;
  std::vector<const Lines*> notices;
  for (size_t partition = 0; partition < partitions.size(); ++partition) {
    v1::Cluster& one = *all.add_partitions() = std::move(partitions[partition]);
    for (const std::string& pattern : placement.patterns(static_cast<uint8_t>(partition))) one.add_queues(pattern);
    problems.push_back(&one.problems());
    notices.push_back(&one.notices());
    AddShared(one, &all);
    KeepWeakest(one, &all);
  }
  *all.mutable_problems() = MergeLines(problems);
  *all.mutable_notices() = MergeLines(notices);
  return all;
}

// For a partition whose leader has not answered.
v1::Cluster OwnViewOf(const PartAnswer& answer) {
  v1::Cluster view = answer.own_view;
  if (view.problems().empty()) view.add_problems(std::string(answer.status.message()));
  return view;
}

bool IsAway(const absl::Status& status) { return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status); }

template <class Stats>
void AddCountFields(const Stats& stats, Stats* sum) {
  const google::protobuf::Descriptor& type = *Stats::descriptor();
  const google::protobuf::Reflection& fields = *Stats::GetReflection();
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = type.field(i);
    if (field->cpp_type() != google::protobuf::FieldDescriptor::CPPTYPE_UINT64) continue;
    fields.SetUInt64(sum, field, fields.GetUInt64(*sum, field) + fields.GetUInt64(stats, field));
  }
}

void AddStats(const v1::QueueStats& stats, v1::QueueStats* sum) {
  AddCountFields(stats, sum);
  if (stats.has_cache()) AddCountFields(stats.cache(), sum->mutable_cache());
  if (stats.stored_bytes_incomplete()) sum->set_stored_bytes_incomplete(true);
  sum->set_enqueue_rate(sum->enqueue_rate() + stats.enqueue_rate());
  sum->set_finish_rate(sum->finish_rate() + stats.finish_rate());
  if (stats.oldest_age() > sum->oldest_age()) *sum->mutable_oldest_age() = stats.oldest_age();
}

// What is a machine's stays that of the first partition's leader.
void AddBroker(const v1::BrokerStatus& one, v1::BrokerStatus* sum) {
  sum->set_enqueues_refused(sum->enqueues_refused() || one.enqueues_refused());
  sum->set_data_bytes(sum->data_bytes() + one.data_bytes());
  sum->set_commit_count(sum->commit_count() + one.commit_count());
  sum->set_sync_count(sum->sync_count() + one.sync_count());
  sum->set_mailbox_bytes(sum->mailbox_bytes() + one.mailbox_bytes());
  sum->set_throttles_waiting(sum->throttles_waiting() + one.throttles_waiting());
  sum->set_open_circuits(sum->open_circuits() + one.open_circuits());
  sum->set_cooled_waiting(sum->cooled_waiting() + one.cooled_waiting());
  sum->set_bulk_jobs_running(sum->bulk_jobs_running() + one.bulk_jobs_running());
  if (one.commit_latency_p50() > sum->commit_latency_p50())
    *sum->mutable_commit_latency_p50() = one.commit_latency_p50();
  if (one.commit_latency_p99() > sum->commit_latency_p99())
    *sum->mutable_commit_latency_p99() = one.commit_latency_p99();
}

// A finding that all partitions report appears once. Other findings about a broker name their partition.
// Null: that partition has not answered.
void MergeFindings(const std::vector<const v1::GetStatusResponse*>& parts, std::vector<v1::Finding> merged,
                   v1::GetStatusResponse* out) {
  std::map<std::string, size_t> reports;
  for (const v1::GetStatusResponse* part : parts) {
    if (part == nullptr) continue;
    for (const v1::Finding& finding : part->findings()) ++reports[finding.SerializeAsString()];
  }
  uint32_t omitted_problems = 0;
  uint32_t omitted_notices = 0;
  std::set<std::string> seen;
  for (size_t partition = 0; partition < parts.size(); ++partition) {
    if (parts[partition] == nullptr) continue;
    omitted_problems += parts[partition]->problem_count();
    omitted_notices += parts[partition]->notice_count();
    for (v1::Finding finding : parts[partition]->findings()) {
      --(finding.severity() == v1::Finding::SEVERITY_PROBLEM ? omitted_problems : omitted_notices);
      if (finding.subject().empty() && reports[finding.SerializeAsString()] < parts.size()) {
        finding.set_cause(fmt::format("partition {}: {}", partition, finding.cause()));
      }
      if (seen.insert(finding.SerializeAsString()).second) merged.push_back(std::move(finding));
    }
  }
  findings::ShowFindings(std::move(merged), out);
  out->set_problem_count(out->problem_count() + omitted_problems);
  out->set_notice_count(out->notice_count() + omitted_notices);
}

bool HasProblem(const v1::Queue& queue) {
  return !queue.findings().empty() && queue.findings(0).severity() == v1::Finding::SEVERITY_PROBLEM;
}

// As in a partition's status, what is wrong comes first.
void KeepWorst(const StatusSizes& most, v1::GetStatusResponse* status) {
  const auto keep = [](auto* items, size_t count, auto is_worse) {
    std::stable_sort(items->pointer_begin(), items->pointer_end(), is_worse);
    size_t bytes = 0;
    for (int i = 0; i < items->size(); ++i) {
      bytes += items->Get(i).ByteSizeLong();
      if (i > 0 && (static_cast<size_t>(i) >= count || bytes > kPageBytes / 2))
        items->DeleteSubrange(i, items->size() - i);
    }
  };
  keep(status->mutable_queues(), most.queues, [](const v1::Queue* a, const v1::Queue* b) {
    if (HasProblem(*a) != HasProblem(*b)) return HasProblem(*a);
    const v1::QueueStats& first = a->stats();
    const v1::QueueStats& second = b->stats();
    return first.oldest_age() != second.oldest_age() ? first.oldest_age() > second.oldest_age() : a->name() < b->name();
  });
  keep(status->mutable_workers(), most.workers, [](const v1::Worker* a, const v1::Worker* b) {
    return !a->stuck_task_ids().empty() && b->stuck_task_ids().empty();
  });
}

}  // namespace

absl::Status MergeStatus(const v1::GetStatusRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                         v1::GetStatusResponse* out) {
  std::vector<v1::Cluster> partitions;
  std::vector<const v1::GetStatusResponse*> parts;
  findings::Findings missing(nullptr);
  for (size_t partition = 0; partition < answers.size(); ++partition) {
    const PartAnswer& answer = answers[partition];
    if (!answer.status.ok()) {
      if (!IsAway(answer.status)) return answer.status;
      missing.Problem("partition-unavailable", {v1::Finding::KIND_CLUSTER},
                      fmt::format("partition {}: its queues and workers are not shown: {}", partition,
                                  ToStd(answer.status.message())),
                      "penstock cluster status");
      partitions.push_back(OwnViewOf(answer));
      parts.push_back(nullptr);
      continue;
    }
    const auto& one = ResponseOf<v1::GetStatusResponse>(answer);
    partitions.push_back(one.broker().cluster());
    parts.push_back(&one);
    out->has_broker() ? AddBroker(one.broker(), out->mutable_broker()) : out->mutable_broker()->CopyFrom(one.broker());
    out->mutable_queues()->MergeFrom(one.queues());
    out->mutable_workers()->MergeFrom(one.workers());
    out->set_queue_count(out->queue_count() + one.queue_count());
    out->set_worker_count(out->worker_count() + one.worker_count());
    AddStats(one.totals(), out->mutable_totals());
  }
  if (!out->has_broker()) return answers.front().status;
  v1::BrokerStatus& broker = *out->mutable_broker();
  MergeFindings(parts, missing.Take(), out);
  *broker.mutable_cluster() = MergeClusters(std::move(partitions), limits.placement);
  ASSIGN_OR_RETURN(const StatusSizes most, ToStatusSizes(request, limits));
  KeepWorst(most, out);
  return absl::OkStatus();
}

absl::Status MergeCluster(const v1::GetClusterRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                          v1::GetClusterResponse* out) {
  // A cluster is begun by what the brokers say of their own data, so nothing of that may be missing.
  if (request.own_view()) RETURN_IF_ERROR(AllAnswered(answers));
  std::vector<v1::Cluster> partitions;
  for (const PartAnswer& answer : answers) {
    if (!answer.status.ok() && !IsAway(answer.status)) return answer.status;
    partitions.push_back(answer.status.ok() ? ResponseOf<v1::GetClusterResponse>(answer).cluster() : OwnViewOf(answer));
  }
  *out->mutable_cluster() = MergeClusters(std::move(partitions), limits.placement);
  return absl::OkStatus();
}

}  // namespace penstock::broker
