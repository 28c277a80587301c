// AdminService: queues, their keys and dead tasks, and workers.

#include <type_traits>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "broker/api/access/shared_workers.h"
#include "broker/api/access/team_names.h"
#include "broker/api/access/withhold.h"
#include "broker/api/admin/convert_queue.h"
#include "broker/api/calls.h"
#include "broker/api/erasure/delete_calls.h"
#include "broker/api/fields.h"
#include "broker/api/groups/backlog.h"
#include "broker/api/page_token.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

void ShowQueueView(const Api& api, const QueueView& queue, v1::Queue* out) {
  ToProto(queue, api.rates.OfQueue(queue.id), api.context.WallNow(), out);
  api.show_sqs(queue, out);
}

template <class Response>
void ShowQueue(const Api& api, const QueueReply& reply, Response* response) {
  ShowQueueView(api, reply.queue, response->mutable_queue());
}

void GetQueue(Api& api, const v1::GetQueueRequest& request, v1::GetQueueResponse* response, Call& call) {
  AskThen<QueueReply>(api, call, request,
                      [&api, &call, response, with_groups = request.include_groups()](const QueueReply& reply) {
                        ShowQueue(api, reply, response);
                        if (!with_groups || reply.queue.counters.available == 0) return call.End(absl::OkStatus());
                        groups::ShowBacklogs(api, reply.queue.name, response, call);
                      });
}

void ShowQueues(const Api& api, const StatusReply& part, v1::ListQueuesResponse* response) {
  const size_t shown = FillPage(part.queues, response->mutable_queues(),
                                [&api](const QueueView& queue, v1::Queue* out) { ShowQueueView(api, queue, out); });
  if (part.more_queues || shown < part.queues.size()) response->set_next_page_token(part.queues[shown - 1].name);
}

void ShowWorkers(const StatusReply& part, const Pass* pass, v1::ListWorkersResponse* response) {
  std::vector<const WorkerView*> workers;
  for (const WorkerView& worker : part.workers) {
    if (MayReadWorker(worker, pass)) workers.push_back(&worker);
  }
  const size_t shown = FillPage(workers, response->mutable_workers(),
                                [pass](const WorkerView* worker, v1::Worker* out) { ShowWorker(*worker, pass, out); });
  if (!part.more_workers && shown == workers.size()) return;
  const WorkerView& last = shown == workers.size() ? part.workers.back() : *workers[shown - 1];
  response->set_next_page_token(PageToken{.phase = kWorkersPage, .place = {last.number.value()}}.ToString());
}

void ListWorkers(Api& api, const v1::ListWorkersRequest& request, v1::ListWorkersResponse* response, Call& call) {
  AskThen<StatusReply>(api, call, request, [response, &call](const StatusReply& part) {
    ShowWorkers(part, call.pass().get(), response);
    call.End(absl::OkStatus());
  });
}

template <class Response>
void ShowDeadTasks(const Api&, const DeadTasksReply& reply, Response* response) {
  if constexpr (std::is_same_v<Response, v1::PurgeDeadTasksResponse>) {
    response->set_purged(reply.changed);
  } else {
    response->set_redriven(reply.changed);
    response->set_superseded(reply.superseded);
    response->set_expired(reply.expired);
    for (const TaskId id : reply.compensated) response->add_compensated_workflow_ids(id.ToString());
  }
  response->set_remaining(reply.remaining);
  response->set_exhausted(reply.exhausted);
}

// The core knows keys by their hashes: what they are called stands with the tasks that hold them.
absl::Status FillKeys(const KeysReply& keys, TaskReader* reader, v1::ListKeysResponse* out) {
  for (const KeyView& key : keys.keys) {
    v1::Task task;
    const absl::Status status = reader->ReadStored(key.holder, {}, &task);
    if (absl::IsNotFound(status)) continue;  // finished meanwhile
    RETURN_IF_ERROR(status);
    v1::HeldKey* held = out->add_keys();
    held->set_key(task.spec().key());
    held->set_task_id(key.holder.ToString());
    held->set_state(static_cast<v1::TaskState>(key.state));
    if (key.due != 0) SetTimestamp(key.due, held->mutable_run_time());
    held->set_waiting(key.waiting);
    if (key.drained_in.known()) ToProto(key.drained_in, held->mutable_drained_in());
    if (!key.pause) continue;
    ToProto(*key.pause, held->mutable_pause());
    held->mutable_pause()->set_key(held->key());
  }
  if (keys.more) {
    out->set_next_page_token(PageToken{.phase = kKeysPage, .place = {keys.next_lane.value()}}.ToString());
  }
  return absl::OkStatus();
}

void ListKeys(Api& api, const v1::ListKeysRequest& request, v1::ListKeysResponse* response, Call& call) {
  AskThen<KeysReply>(api, call, request, [&api, response, &call](KeysReply keys) {
    ReadThenEnd(api, call,
                [response, keys = std::move(keys)](TaskReader* reader) { return FillKeys(keys, reader, response); });
  });
}

// --- scopes and routes ---

void ClaimEventQueue(const v1::Queue& queue, Claim* claim) {
  const v1::EventSettings& settings = queue.settings().events();
  if (!settings.queue().empty()) claim->extra.emplace(Right::kSubmit, settings.queue());
  if (settings.include_result()) claim->extra.emplace(Right::kReadPayloads, queue.name());
}

constexpr auto kClaimQueueName = [](const auto& request, Claim* claim) { claim->queues = {request.name()}; };
constexpr auto kClaimQueueMessage = [](const auto& request, Claim* claim) {
  claim->queues = {request.queue().name()};
  ClaimDeadLetterQueue(request.queue().name(), request.queue().settings().dead_letter_queue(), claim);
  ClaimEventQueue(request.queue(), claim);
};

void FilterQueues(const Grant& grant, v1::ListQueuesResponse* response) {
  KeepItems(response->mutable_queues(),
            [&](const v1::Queue& queue) { return grant.Allows(Right::kRead, queue.name()); });
}

absl::Status MergeQueues(const v1::ListQueuesRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                         v1::ListQueuesResponse* out) {
  return MergePages(request, answers, limits, &v1::ListQueuesResponse::mutable_queues, kNameAsToken, out);
}

// Of all workers that DrainWorker might take the text for.
void FindQueuesOfWorker(Api& api, const std::string& id, absl::Duration, FoundQueues done) {
  api.status.Get([id, done = std::move(done)](const StatusFeed::Answer& status) {
    if (!status.ok()) return done(status.status());
    QueueNames queues;
    for (const WorkerView& worker : (*status)->workers) {
      if (fmt::format("w{}", worker.number.value()) == id) return done(worker.queues);
      if (worker.name != id) continue;
      queues.insert(queues.end(), worker.queues.begin(), worker.queues.end());
    }
    if (queues.empty()) return done(absl::NotFoundError("worker not found"));
    done(std::move(queues));
  });
}

constexpr ResourceType kWorkerResource = {"worker", FindQueuesOfWorker};

void ClaimDrainWorker(const v1::DrainWorkerRequest& request, Claim* claim) {
  claim->subject = {&kWorkerResource, request.worker()};
}

std::string WorkerPageToken(const v1::Worker& worker) {
  uint64_t number = 0;
  if (!absl::SimpleAtoi(worker.worker_id().substr(1), &number)) return "";
  return PageToken{.phase = kWorkersPage, .place = {number}}.ToString();
}

absl::Status MergeWorkers(const v1::ListWorkersRequest& request, const PartAnswers& answers, const ApiLimits& limits,
                          v1::ListWorkersResponse* out) {
  return MergePages(request, answers, limits, &v1::ListWorkersResponse::mutable_workers, WorkerPageToken, out);
}

}  // namespace

std::vector<Method> QueueMethods() {
  return {
      ByCore<v1::CreateQueueRequest, v1::CreateQueueResponse, QueueReply>(
          kChanges, Right::kAdminister, scope::Of<kClaimQueueMessage>(), route::ByQueue(), ShowQueue),
      Shared(Unary(kAsks, Right::kRead, scope::Of<kClaimQueueName>(), route::ByQueue(), GetQueue)),
      Shared(ByCore<v1::ListQueuesRequest, v1::ListQueuesResponse, StatusReply>(
          kAsks, Right::kRead, scope::AnyQueue<FilterQueues>(), route::FanOut<MergeQueues>(), ShowQueues)),
      ByCore<v1::UpdateQueueRequest, v1::UpdateQueueResponse, QueueReply>(
          kChanges, Right::kAdminister, scope::Of<kClaimQueueMessage>(), route::ByQueue(), ShowQueue),
      ByCore<v1::PauseQueueRequest, v1::PauseQueueResponse>(kChanges, Right::kOperate, scope::Of<kClaimQueueName>(),
                                                            route::ByQueue()),
      ByCore<v1::ResumeQueueRequest, v1::ResumeQueueResponse>(kChanges, Right::kOperate, scope::Of<kClaimQueueName>(),
                                                              route::ByQueue()),
      ByCore<v1::DrainQueueRequest, v1::DrainQueueResponse>(kChanges, Right::kOperate, scope::Of<kClaimQueueName>(),
                                                            route::ByQueue()),
      ByCore<v1::PurgeQueueRequest, v1::PurgeQueueResponse, QueueReply>(
          kChanges, Right::kAdminister, scope::Of<kClaimQueueName>(), route::ByQueue(),
          [](auto&, auto& reply, auto* out) { out->set_purged(reply.purged); }),
      Unary(kChanges, Right::kAdminister, scope::Of<kClaimQueueName>(), route::ByQueue(), erasure::DeleteQueue),
      Unary(kAsks, Right::kRead, scope::AnyQueueFilteredByHandler(), route::FanOut<MergeWorkers>(), ListWorkers),
      WithWorkerName(ByCore<v1::DrainWorkerRequest, v1::DrainWorkerResponse>(
          kChanges, Right::kOperate, scope::Of<ClaimDrainWorker>(), route::FanOut<MergeEmpty>())),
      ByCore<v1::RedriveDeadTasksRequest, v1::RedriveDeadTasksResponse, DeadTasksReply>(
          kChanges, Right::kOperate, scope::Queue(), route::ByQueue(), ShowDeadTasks),
      ByCore<v1::PurgeDeadTasksRequest, v1::PurgeDeadTasksResponse, DeadTasksReply>(
          kChanges, Right::kAdminister, scope::Queue(), route::ByQueue(), ShowDeadTasks),
      Shared(Unary<v1::ListKeysRequest, v1::ListKeysResponse>(kAsks, Right::kRead, scope::Queue(), route::ByQueue(),
                                                              ListKeys)),
      ByCore<v1::ReleaseKeyRequest, v1::ReleaseKeyResponse>(kChanges, Right::kOperate, scope::Queue(),
                                                            route::ByQueue()),
  };
}

}  // namespace penstock::broker
