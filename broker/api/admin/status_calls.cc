// AdminService: the broker as a whole.

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "broker/api/access/shared_workers.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/admin/merge_status.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/findings/findings.h"
#include "broker/api/findings/verdict.h"
#include "broker/api/page_token.h"
#include "broker/api/router.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/version.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

uint32_t CountReadableBulkJobs(const Api& api, const Pass* pass) {
  const auto running = static_cast<uint32_t>(api.bulk_jobs.figures().running);
  if (running == 0 || Allows(pass, Right::kRead, kAllQueues)) return running;
  const auto jobs = api.bulk_jobs.List();
  if (!jobs.ok()) return 0;  // the broker is stopping
  return static_cast<uint32_t>(std::ranges::count_if(*jobs, [pass](const v1::BulkJob& job) {
    return !job.has_end_time() && Allows(pass, Right::kRead, job.spec().filter().queue());
  }));
}

void FillBroker(const Api& api, const StatusReply& status, const Pass* pass, v1::BrokerStatus* out) {
  *out = api.facts.Read();
  SetTimestamp(api.context.WallNow(), out->mutable_time());
  out->set_epoch(status.epoch);
  for (const ThrottleLoad& load : status.throttles) {
    if (!findings::MayReadThrottle(load, pass)) continue;
    if (load.waiting > 0) out->set_throttles_waiting(out->throttles_waiting() + 1);
    out->set_open_circuits(out->open_circuits() + load.open_circuits);
  }
  out->set_bulk_jobs_running(CountReadableBulkJobs(api, pass));
  if (Allows(pass, Right::kRead, kAllQueues)) return out->set_cooled_waiting(status.cooled_waiting);
  for (const QueueView& queue : status.queues) {
    if (queue.counters.available == 0 || !Allows(pass, Right::kRead, queue.name)) continue;
    const auto cooled = static_cast<uint64_t>(std::ranges::count(queue.pauses, true, &PauseView::cooled));
    out->set_cooled_waiting(out->cooled_waiting() + cooled);
  }
}

void FillQueues(const Api& api, const StatusReply& status, size_t most, const Pass* pass,
                const findings::Verdict& verdict, v1::GetStatusResponse* out) {
  const Time now = api.context.WallNow();
  // Problems first, then the longest wait. The views are in the order of their names.
  using RankedQueue = std::tuple<bool, Time, const QueueView*>;
  std::vector<RankedQueue> queues;
  const bool reads_all = Allows(pass, Right::kRead, kAllQueues);
  Rates rates = reads_all ? api.rates.OfAll() : Rates();
  for (const QueueView& queue : status.queues) {
    if (!reads_all && !Allows(pass, Right::kRead, queue.name)) continue;
    queues.emplace_back(!verdict.queues_with_problems.contains(queue.id), queue.oldest_available, &queue);
    AddToTotals(queue, now, out->mutable_totals());
    if (reads_all) continue;
    const Rates own = api.rates.OfQueue(queue.id);
    rates = {rates.enqueue + own.enqueue, rates.finish + own.finish};
  }
  out->set_queue_count(static_cast<int32_t>(queues.size()));
  out->mutable_totals()->set_enqueue_rate(rates.enqueue);
  out->mutable_totals()->set_finish_rate(rates.finish);
  most = std::min(queues.size(), most);
  std::ranges::partial_sort(queues, queues.begin() + static_cast<ptrdiff_t>(most));
  queues.resize(most);
  FillPage(
      queues, out->mutable_queues(),
      [&](const RankedQueue& ranked, v1::Queue* view) {
        const QueueView* queue = std::get<const QueueView*>(ranked);
        ToProto(*queue, api.rates.OfQueue(queue->id), now, view);
        api.show_sqs(*queue, view);
      },
      kPageBytes / 2);
}

void FillWorkers(const StatusReply& status, size_t most, const Pass* pass, v1::GetStatusResponse* out) {
  std::vector<const WorkerView*> workers;
  for (const WorkerView& worker : status.workers) {
    if (MayReadWorker(worker, pass)) workers.push_back(&worker);
  }
  out->set_worker_count(static_cast<int32_t>(workers.size()));
  std::ranges::stable_partition(workers,
                                [pass](const WorkerView* worker) { return !VisibleStuckTasks(*worker, pass).empty(); });
  workers.resize(std::min(workers.size(), most));
  FillPage(
      workers, out->mutable_workers(),
      [pass](const WorkerView* worker, v1::Worker* view) { ShowWorker(*worker, pass, view); }, kPageBytes / 2);
}

void FillStatus(const Api& api, const StatusReply& status, const StatusSizes& most, const Pass* pass,
                v1::GetStatusResponse* out) {
  findings::Verdict verdict = findings::Judge(api, &status, pass);
  FillBroker(api, status, pass, out->mutable_broker());
  FillQueues(api, status, most.queues, pass, verdict, out);
  FillWorkers(status, most.workers, pass, out);
  findings::ShowFindings(std::move(verdict.findings), out);
}

void GetStatus(Api& api, const v1::GetStatusRequest& request, v1::GetStatusResponse* response, Call& call) {
  const auto most = ToStatusSizes(request, api.context.limits);
  if (!most.ok()) return call.End(most.status());
  Span max_age = 0;
  const absl::Status read =
      ReadSpan(FieldPath("max_age"), request.has_max_age(), request.max_age(), 0, kMinute, &max_age);
  if (!read.ok()) return call.End(read);
  const auto show = [&api, response, &call, most = *most](const StatusFeed::Answer& answer) {
    if (answer.ok()) FillStatus(api, **answer, most, call.pass().get(), response);
    call.End(answer.status());
  };
  max_age == 0 ? api.status.Get(show) : api.status.GetRecent(ToDuration(max_age), ElapsedNow(), show);
}

void GetLimits(Api& api, const v1::GetLimitsRequest&, v1::GetLimitsResponse* response, Call& call) {
  *response = api.limits_shown;
  call.End(absl::OkStatus());
}

// Asks no leader, so that a partition that is down does not keep clients from the others.
absl::StatusOr<uint32_t> ClusterProtocol(const Router& router) {
  using Version = ClusterDoor::Version;
  constexpr uint32_t kPreviousProtocol = 1;
  bool is_known = false;
  absl::Status undecided;
  for (size_t partition = 0; partition < router.placement().partitions(); ++partition) {
    const ClusterDoor& cluster = *router.api(static_cast<uint8_t>(partition)).cluster;
    const Version version = cluster.leader().version;
    if (version == Version::kOlder) return kPreviousProtocol;
    is_known |= version == Version::kCurrent;
    if (version != Version::kUndecided) continue;
    undecided = NotLeader(fmt::format("partition {} has no known leader, and is not upgraded yet", partition), "");
  }
  RETURN_IF_ERROR(undecided);
  if (!is_known) RETURN_IF_ERROR(router.api(0).cluster->Refusal());
  return kProtocol;
}

void GetProtocol(Api& api, const v1::GetProtocolRequest&, v1::GetProtocolResponse* response, Call& call) {
  const absl::StatusOr<uint32_t> protocol = api.router == nullptr ? kProtocol : ClusterProtocol(*api.router);
  if (protocol.ok()) response->set_protocol(*protocol);
  call.End(protocol.status());
}

// --- scopes and routes ---

void ClaimNoRights(const v1::GetProtocolRequest&, Claim* claim) { claim->rights.clear(); }

Method ProtocolMethod() {
  Method method = Unary<v1::GetProtocolRequest, v1::GetProtocolResponse>(
      kAsks, Right::kRead, scope::Of<ClaimNoRights, ScopeRule::Visibility::kNoQueueData>(), route::ThisBroker(),
      GetProtocol);
  method.of_leader = false;
  return method;
}

}  // namespace

std::vector<Method> StatusMethods() {
  return {
      Unary<v1::GetStatusRequest, v1::GetStatusResponse>(kAsks, Right::kRead, scope::AnyQueueFilteredByHandler(),
                                                         route::StatusFanOut<MergeStatus>(), GetStatus),
      Unary<v1::GetLimitsRequest, v1::GetLimitsResponse>(kAsks, Right::kRead, scope::AnyQueueUnfiltered(),
                                                         route::AnyPartition(), GetLimits),
      ProtocolMethod(),
  };
}

}  // namespace penstock::broker
