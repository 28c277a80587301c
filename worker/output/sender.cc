#include "worker/output/sender.h"

#include <algorithm>
#include <utility>

#include "worker/output/writer.h"

namespace penstock::worker_output {
namespace {

// A single write may be larger.
constexpr size_t kRequestBytes = 1 << 20;
constexpr int kBatchesMax = 10'000;
// For the name of the queue, and the fields of the last batch.
constexpr size_t kEnvelopeBytes = 512;

}  // namespace

size_t Sender::message_room() const { return transport_.message_bytes_max() - kEnvelopeBytes; }

void Sender::Schedule(const std::string& queue, std::shared_ptr<Writer> writer) {
  MutexLock lock(mu_);
  const auto [entry, is_new] = queues_.try_emplace(queue);
  entry->second.push_back(std::move(writer));
  if (is_new) pool_.Post([this, queue](const std::stop_token& stop) { return SendNext(queue, stop); });
}

bool Sender::SendNext(const std::string& queue, const std::stop_token& stop) {
  Turns waiting;
  {
    MutexLock lock(mu_);
    waiting.swap(queues_.at(queue));
  }
  v1::EmitRequest request;
  request.set_queue(queue);
  const Turns writers = FillRequest(waiting, &request);
  if (!writers.empty()) Send(request, writers, stop);

  MutexLock lock(mu_);
  Turns& turns = queues_.at(queue);
  turns.insert(turns.begin(), waiting.begin(), waiting.end());
  if (!turns.empty()) return true;
  queues_.erase(queue);
  return false;
}

Sender::Turns Sender::FillRequest(Turns& waiting, v1::EmitRequest* request) const {
  Turns writers;
  size_t room = std::min(kRequestBytes, message_room());
  for (; !waiting.empty() && request->batches_size() < kBatchesMax; waiting.pop_front()) {
    const Writer::Filled filled = waiting.front()->Fill(&room, request);
    if (filled == Writer::Filled::kNoRoom) break;
    if (filled == Writer::Filled::kBatch) writers.push_back(std::move(waiting.front()));
  }
  return writers;
}

void Sender::Send(const v1::EmitRequest& request, const Turns& writers, const std::stop_token& stop) {
  absl::StatusOr<v1::EmitResponse> response = transport_.Emit(request, stop);
  if (response.ok() && response->results_size() != request.batches_size()) {
    response = absl::InternalError("the broker returned the wrong number of results");
  }
  int index = 0;
  for (const std::shared_ptr<Writer>& writer : writers) {
    if (response.ok()) {
      writer->OnResult(response->results(index++));
    } else if (absl::IsResourceExhausted(response.status())) {
      writer->OnResult(v1::OutputBatchResult());  // nothing was applied, and the next request is smaller
    } else {
      writer->OnCallFailed(response.status());
    }
  }
}

}  // namespace penstock::worker_output
