#include "broker/routing/merging.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/numbers.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"
#include "penstock/v1/bulk_service.pb.h"
#include "penstock/v1/schedule_service.pb.h"
#include "penstock/v1/throttle_service.pb.h"

namespace penstock::broker {
namespace {

using google::protobuf::DynamicCastToGenerated;
using google::protobuf::Message;
using google::protobuf::RepeatedPtrField;
using Answers = std::vector<PartAnswer>;
using Lines = RepeatedPtrField<std::string>;

template <class Response>
Response& As(const PartAnswer& answer) {
  return static_cast<Response&>(*answer.response);
}

// A partition that is away is named; whatever else is wrong, all say alike.
absl::Status AllAnswered(const Answers& answers) {
  for (size_t partition = 0; partition < answers.size(); ++partition) {
    const absl::Status& status = answers[partition].status;
    RETURN_IF_ERROR(absl::IsUnavailable(status) ? Annotate(status, fmt::format("partition {}", partition)) : status);
  }
  return absl::OkStatus();
}

// For what is done wherever it is found.
absl::Status FoundSomewhere(Answers answers) {
  const bool found =
      std::any_of(answers.begin(), answers.end(), [](const PartAnswer& answer) { return answer.status.ok(); });
  const absl::Status first = answers.front().status;
  for (PartAnswer& answer : answers) {
    if (absl::IsNotFound(answer.status)) answer.status = absl::OkStatus();
  }
  RETURN_IF_ERROR(AllAnswered(answers));
  return found ? absl::OkStatus() : first;
}

// A line that all partitions have stands once, and the others behind their partition. Null: that one has not said.
Lines MergeLines(const std::vector<const Lines*>& of_partitions) {
  Lines merged;
  const auto has = [](const Lines& lines, const std::string& line) {
    return std::count(lines.begin(), lines.end(), line) > 0;
  };
  for (size_t partition = 0; partition < of_partitions.size(); ++partition) {
    if (of_partitions[partition] == nullptr) continue;
    for (const std::string& line : *of_partitions[partition]) {
      const bool of_all = std::all_of(of_partitions.begin(), of_partitions.end(),
                                      [&](const Lines* other) { return other != nullptr && has(*other, line); });
      if (!of_all || !has(merged, line))
        merged.Add(of_all ? std::string(line) : fmt::format("partition {}: {}", partition, line));
    }
  }
  return merged;
}

// --- lists ---

std::string TokenOf(const auto& named) { return named.name(); }

std::string TokenOf(const v1::Worker& worker) {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(worker.worker_id().substr(1), &number)) return "";
  return PageToken{.phase = kWorkersPage, .place = {number}}.ToString();
}

// Items are in the order of their tokens, and a page's token is that of the last item that it has looked at.
template <class Request, class Response, class Item>
absl::Status MergePages(const Request& request, const Answers& answers, const ApiLimits& limits,
                        RepeatedPtrField<Item>* (Response::*items)(), Message* response) {
  RETURN_IF_ERROR(AllAnswered(answers));
  ASSIGN_OR_RETURN(const uint32_t size, ToPageSize(request.page_size(), limits));
  std::string end;  // behind it some partition may have more than it has told; empty: none has
  for (const PartAnswer& answer : answers) {
    const std::string& next = As<Response>(answer).next_page_token();
    if (!next.empty() && (end.empty() || next < end)) end = next;
  }
  std::vector<Item*> all;
  for (const PartAnswer& answer : answers) {
    for (Item& item : *(As<Response>(answer).*items)()) {
      if (end.empty() || TokenOf(item) <= end) all.push_back(&item);
    }
  }
  std::sort(all.begin(), all.end(), [](const Item* a, const Item* b) { return TokenOf(*a) < TokenOf(*b); });
  const size_t found = all.size();
  all.resize(std::min<size_t>(found, size));
  auto& page = static_cast<Response&>(*response);
  const size_t shown = FillPage(all, (page.*items)(), [](const Item* item, Item* out) { *out = *item; });
  page.set_next_page_token(shown < found ? TokenOf(*all[shown - 1]) : end);
  return absl::OkStatus();
}

absl::Status MergeJobs(const Answers& answers, v1::ListBulkJobsResponse* out) {
  RETURN_IF_ERROR(AllAnswered(answers));
  for (const PartAnswer& answer : answers) out->MergeFrom(*answer.response);
  std::sort(out->mutable_jobs()->pointer_begin(), out->mutable_jobs()->pointer_end(),
            [](const v1::BulkJob* a, const v1::BulkJob* b) { return a->job_id() > b->job_id(); });
  return absl::OkStatus();
}

// Points are numbered by the wall clock. One that a partition has not made yet would be sent incomplete, and once only.
absl::Status MergeHistory(const Answers& answers, v1::GetQueueHistoryResponse* out) {
  RETURN_IF_ERROR(AllAnswered(answers));
  std::map<uint64_t, v1::QueuePoint> sums;
  std::map<uint64_t, size_t> counts;
  for (const PartAnswer& answer : answers) {
    for (const v1::QueuePoint& point : As<v1::GetQueueHistoryResponse>(answer).points()) {
      v1::QueuePoint& sum = sums[point.number()];
      ++counts[point.number()];
      sum.set_number(point.number());
      *sum.mutable_time() = point.time();
      sum.set_available(sum.available() + point.available());
      sum.set_oldest_seconds(std::max(sum.oldest_seconds(), point.oldest_seconds()));
      sum.set_enqueue_rate(sum.enqueue_rate() + point.enqueue_rate());
      sum.set_finish_rate(sum.finish_rate() + point.finish_rate());
      sum.set_fail_rate(sum.fail_rate() + point.fail_rate());
    }
  }
  if (!counts.empty() && counts.rbegin()->second < answers.size()) sums.erase(counts.rbegin()->first);
  for (const auto& [number, sum] : sums) *out->add_points() = sum;
  return absl::OkStatus();
}

// --- the cluster and the status ---

v1::Cluster MergeClusters(std::vector<v1::Cluster> partitions, const Placement& placement) {
  v1::Cluster all = partitions.front();
  std::vector<const Lines*> problems;
  for (size_t partition = 0; partition < partitions.size(); ++partition) {
    v1::Cluster& one = *all.add_partitions() = std::move(partitions[partition]);
    for (const std::string& pattern : placement.patterns(static_cast<uint8_t>(partition))) one.add_queues(pattern);
    problems.push_back(&one.problems());
  }
  *all.mutable_problems() = MergeLines(problems);
  return all;
}

// For a partition whose leader has not answered.
v1::Cluster OwnViewOf(const PartAnswer& answer) {
  v1::Cluster view = answer.own_view;
  if (view.problems().empty()) view.add_problems(std::string(answer.status.message()));
  return view;
}

bool IsAway(const absl::Status& status) { return absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status); }

absl::Status MergeCluster(const Answers& answers, const Placement& placement, v1::GetClusterResponse* out) {
  std::vector<v1::Cluster> partitions;
  for (const PartAnswer& answer : answers) {
    if (!answer.status.ok() && !IsAway(answer.status)) return answer.status;
    partitions.push_back(answer.status.ok() ? As<v1::GetClusterResponse>(answer).cluster() : OwnViewOf(answer));
  }
  *out->mutable_cluster() = MergeClusters(std::move(partitions), placement);
  return absl::OkStatus();
}

void AddStats(const v1::QueueStats& stats, v1::QueueStats* sum) {
  const google::protobuf::Descriptor& type = *v1::QueueStats::descriptor();
  const google::protobuf::Reflection& fields = *v1::QueueStats::GetReflection();
  for (int i = 0; i < type.field_count(); ++i) {
    const google::protobuf::FieldDescriptor* const field = type.field(i);
    if (field->cpp_type() != google::protobuf::FieldDescriptor::CPPTYPE_UINT64) continue;
    fields.SetUInt64(sum, field, fields.GetUInt64(*sum, field) + fields.GetUInt64(stats, field));
  }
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
  sum->set_cooled_waiting(sum->cooled_waiting() + one.cooled_waiting());
  sum->set_bulk_jobs_running(sum->bulk_jobs_running() + one.bulk_jobs_running());
  if (one.commit_latency_p50() > sum->commit_latency_p50())
    *sum->mutable_commit_latency_p50() = one.commit_latency_p50();
  if (one.commit_latency_p99() > sum->commit_latency_p99())
    *sum->mutable_commit_latency_p99() = one.commit_latency_p99();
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
    const v1::QueueStats& first = a->stats();
    const v1::QueueStats& second = b->stats();
    if (first.unhandled_types().empty() != second.unhandled_types().empty()) return second.unhandled_types().empty();
    return first.oldest_age() != second.oldest_age() ? first.oldest_age() > second.oldest_age() : a->name() < b->name();
  });
  keep(status->mutable_workers(), most.workers, [](const v1::Worker* a, const v1::Worker* b) {
    return !a->stuck_task_ids().empty() && b->stuck_task_ids().empty();
  });
}

absl::Status MergeStatus(const v1::GetStatusRequest& request, const Answers& answers, const ApiLimits& limits,
                         v1::GetStatusResponse* out) {
  std::vector<v1::Cluster> partitions;
  std::vector<const Lines*> problems;
  std::vector<const Lines*> notices;
  std::vector<Lines> missing(answers.size());
  for (size_t partition = 0; partition < answers.size(); ++partition) {
    const PartAnswer& answer = answers[partition];
    if (!answer.status.ok()) {
      if (!IsAway(answer.status)) return answer.status;
      missing[partition].Add(
          fmt::format("its queues and workers are missing here: {}", ToStd(answer.status.message())));
      partitions.push_back(OwnViewOf(answer));
      problems.push_back(&missing[partition]);
      notices.push_back(nullptr);
      continue;
    }
    const auto& one = As<v1::GetStatusResponse>(answer);
    partitions.push_back(one.broker().cluster());
    problems.push_back(&one.broker().problems());
    notices.push_back(&one.broker().notices());
    out->has_broker() ? AddBroker(one.broker(), out->mutable_broker()) : out->mutable_broker()->CopyFrom(one.broker());
    out->mutable_queues()->MergeFrom(one.queues());
    out->mutable_workers()->MergeFrom(one.workers());
    out->set_queue_count(out->queue_count() + one.queue_count());
    out->set_worker_count(out->worker_count() + one.worker_count());
    AddStats(one.totals(), out->mutable_totals());
  }
  if (!out->has_broker()) return answers.front().status;
  v1::BrokerStatus& broker = *out->mutable_broker();
  *broker.mutable_problems() = MergeLines(problems);
  *broker.mutable_notices() = MergeLines(notices);
  *broker.mutable_cluster() = MergeClusters(std::move(partitions), limits.placement);
  ASSIGN_OR_RETURN(const StatusSizes most, ToStatusSizes(request, limits));
  KeepWorst(most, out);
  return absl::OkStatus();
}

}  // namespace

absl::Status Merge(const Message& request, std::vector<PartAnswer> answers, const ApiLimits& limits,
                   Message* response) {
  if (const auto* status = DynamicCastToGenerated<v1::GetStatusRequest>(&request)) {
    return MergeStatus(*status, answers, limits, static_cast<v1::GetStatusResponse*>(response));
  }
  if (const auto* list = DynamicCastToGenerated<v1::ListQueuesRequest>(&request)) {
    return MergePages(*list, answers, limits, &v1::ListQueuesResponse::mutable_queues, response);
  }
  if (const auto* list = DynamicCastToGenerated<v1::ListWorkersRequest>(&request)) {
    return MergePages(*list, answers, limits, &v1::ListWorkersResponse::mutable_workers, response);
  }
  if (const auto* list = DynamicCastToGenerated<v1::ListSchedulesRequest>(&request)) {
    return MergePages(*list, answers, limits, &v1::ListSchedulesResponse::mutable_schedules, response);
  }
  if (const auto* list = DynamicCastToGenerated<v1::ListThrottlesRequest>(&request)) {
    return MergePages(*list, answers, limits, &v1::ListThrottlesResponse::mutable_throttles, response);
  }
  if (auto* jobs = DynamicCastToGenerated<v1::ListBulkJobsResponse>(response)) return MergeJobs(answers, jobs);
  if (auto* history = DynamicCastToGenerated<v1::GetQueueHistoryResponse>(response))
    return MergeHistory(answers, history);
  if (auto* cluster = DynamicCastToGenerated<v1::GetClusterResponse>(response)) {
    // A cluster is begun by what the brokers say of their own data, so nothing of that may be missing.
    if (static_cast<const v1::GetClusterRequest&>(request).own_view()) RETURN_IF_ERROR(AllAnswered(answers));
    return MergeCluster(answers, limits.placement, cluster);
  }
  // The others answer with nothing but their status.
  return FoundSomewhere(std::move(answers));
}

}  // namespace penstock::broker
