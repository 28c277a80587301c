// AdminService: queues, their keys and dead tasks, and workers.

#include <type_traits>
#include <utility>

#include "broker/api/admin/convert_queue.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"
#include "common/status.h"

namespace penstock::broker {
namespace {

void ShowQueueView(const Api& api, const QueueView& queue, v1::Queue* out) {
  ToProto(queue, api.rates.OfQueue(queue.id), api.context.WallNow(), out);
}

template <class Response>
void ShowQueue(const Api& api, const QueueReply& reply, Response* response) {
  ShowQueueView(api, reply.queue, response->mutable_queue());
}

void ShowQueues(const Api& api, const StatusReply& part, v1::ListQueuesResponse* response) {
  const size_t shown = FillPage(part.queues, response->mutable_queues(),
                                [&api](const QueueView& queue, v1::Queue* out) { ShowQueueView(api, queue, out); });
  if (part.more_queues || shown < part.queues.size()) response->set_next_page_token(part.queues[shown - 1].name);
}

void ShowWorkers(const Api&, const StatusReply& part, v1::ListWorkersResponse* response) {
  const size_t shown = FillPage(part.workers, response->mutable_workers(),
                                [](const WorkerView& worker, v1::Worker* out) { ToProto(worker, out); });
  if (!part.more_workers && shown == part.workers.size()) return;
  const uint64_t last = part.workers[shown - 1].number.value();
  response->set_next_page_token(PageToken{.phase = kWorkersPage, .place = {last}}.ToString());
}

template <class Response>
void ShowDeadTasks(const Api&, const DeadTasksReply& reply, Response* response) {
  if constexpr (std::is_same_v<Response, v1::PurgeDeadTasksResponse>) {
    response->set_purged(reply.changed);
  } else {
    response->set_redriven(reply.changed);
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

}  // namespace

std::vector<Method> QueueMethods() {
  return {
      ByCore<v1::CreateQueueRequest, v1::CreateQueueResponse, QueueReply>(kChanges, Right::kAdminister, ShowQueue),
      Shared(ByCore<v1::GetQueueRequest, v1::GetQueueResponse, QueueReply>(kAsks, Right::kRead, ShowQueue)),
      Shared(ByCore<v1::ListQueuesRequest, v1::ListQueuesResponse, StatusReply>(kAsks, Right::kRead, ShowQueues)),
      ByCore<v1::UpdateQueueRequest, v1::UpdateQueueResponse, QueueReply>(kChanges, Right::kAdminister, ShowQueue),
      ByCore<v1::PauseQueueRequest, v1::PauseQueueResponse>(kChanges, Right::kOperate),
      ByCore<v1::ResumeQueueRequest, v1::ResumeQueueResponse>(kChanges, Right::kOperate),
      ByCore<v1::DrainQueueRequest, v1::DrainQueueResponse>(kChanges, Right::kOperate),
      ByCore<v1::PurgeQueueRequest, v1::PurgeQueueResponse, QueueReply>(
          kChanges, Right::kAdminister, [](auto&, auto& reply, auto* out) { out->set_purged(reply.purged); }),
      ByCore<v1::DeleteQueueRequest, v1::DeleteQueueResponse>(kChanges, Right::kAdminister),
      Shared(ByCore<v1::ListWorkersRequest, v1::ListWorkersResponse, StatusReply>(kAsks, Right::kRead, ShowWorkers)),
      ByCore<v1::DrainWorkerRequest, v1::DrainWorkerResponse>(kChanges, Right::kOperate),
      ByCore<v1::RedriveDeadTasksRequest, v1::RedriveDeadTasksResponse, DeadTasksReply>(kChanges, Right::kOperate,
                                                                                        ShowDeadTasks),
      ByCore<v1::PurgeDeadTasksRequest, v1::PurgeDeadTasksResponse, DeadTasksReply>(kChanges, Right::kAdminister,
                                                                                    ShowDeadTasks),
      Shared(Unary<v1::ListKeysRequest, v1::ListKeysResponse>(kAsks, Right::kRead, ListKeys)),
      ByCore<v1::ReleaseKeyRequest, v1::ReleaseKeyResponse>(kChanges, Right::kOperate),
  };
}

}  // namespace penstock::broker
