// AdminService: the broker as a whole.

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/convert.h"
#include "broker/api/convert_queue.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"

namespace penstock::broker {
namespace {

void FillBroker(const Api& api, const StatusReply& status, v1::BrokerStatus* out) {
  *out = api.facts.Read();
  out->set_epoch(status.epoch);
  out->set_throttles_waiting(static_cast<uint32_t>(std::count_if(status.throttles.begin(), status.throttles.end(),
                                                                 [](const ThrottleLoad& t) { return t.waiting > 0; })));
  out->set_cooled_waiting(status.cooled_waiting);
  out->set_bulk_jobs_running(static_cast<uint32_t>(api.bulk_jobs.figures().running));
}

void FillStatus(const Api& api, const StatusReply& status, const StatusSizes& most, v1::GetStatusResponse* out) {
  const Time now = api.context.WallNow();
  FillBroker(api, status, out->mutable_broker());
  std::vector<const QueueView*> queues;
  for (const QueueView& queue : status.queues) {
    queues.push_back(&queue);
    AddToTotals(queue, now, out->mutable_totals());
  }
  const Rates rates = api.rates.OfAll();
  out->mutable_totals()->set_enqueue_rate(rates.enqueue);
  out->mutable_totals()->set_finish_rate(rates.finish);
  // What is wrong comes first, or a few of many might look healthy. Stable: queues without waiting tasks stay in the
  // order of their names.
  const auto queue_order = [](const QueueView* queue) {
    return std::pair(queue->unhandled_types.empty(), queue->oldest_available);
  };
  std::stable_sort(queues.begin(), queues.end(),
                   [&](const QueueView* a, const QueueView* b) { return queue_order(a) < queue_order(b); });
  queues.resize(std::min(queues.size(), most.queues));
  FillPage(
      queues, out->mutable_queues(),
      [&](const QueueView* queue, v1::Queue* view) { ToProto(*queue, api.rates.OfQueue(queue->id), now, view); },
      kPageBytes / 2);
  out->set_queue_count(static_cast<int32_t>(status.queues.size()));
  std::vector<const WorkerView*> workers;
  for (const WorkerView& worker : status.workers) workers.push_back(&worker);
  std::stable_partition(workers.begin(), workers.end(),
                        [](const WorkerView* worker) { return !worker->stuck_tasks.empty(); });
  workers.resize(std::min(workers.size(), most.workers));
  FillPage(
      workers, out->mutable_workers(), [](const WorkerView* worker, v1::Worker* view) { ToProto(*worker, view); },
      kPageBytes / 2);
  out->set_worker_count(static_cast<int32_t>(status.workers.size()));
}

void GetStatus(Api& api, const v1::GetStatusRequest& request, v1::GetStatusResponse* response, Call& call) {
  const auto most = ToStatusSizes(request, api.context.limits);
  if (!most.ok()) return call.End(most.status());
  api.status.Get([&api, response, &call, most = *most](const StatusFeed::Answer& answer) {
    if (answer.ok()) FillStatus(api, **answer, most, response);
    call.End(answer.status());
  });
}

void GetLimits(Api& api, const v1::GetLimitsRequest&, v1::GetLimitsResponse* response, Call& call) {
  *response = api.limits_shown;
  call.End(absl::OkStatus());
}

}  // namespace

std::vector<Method> StatusMethods() {
  return {
      Unary<v1::GetStatusRequest, v1::GetStatusResponse>(kAsks, Right::kRead, GetStatus),
      Unary<v1::GetLimitsRequest, v1::GetLimitsResponse>(kAsks, Right::kRead, GetLimits),
  };
}

}  // namespace penstock::broker
