#ifndef PENSTOCK_WORKER_OUTPUT_SENDER_H_
#define PENSTOCK_WORKER_OUTPUT_SENDER_H_

#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <stop_token>
#include <string>

#include "common/mutex.h"
#include "worker/output/call_pool.h"
#include "worker/output/transport.h"

namespace penstock::worker_output {

class Writer;

// Sends the writes of all runs of a worker, with one request in flight per queue. Thread-safe.
class Sender {
 public:
  explicit Sender(Transport& transport) : transport_(transport) {}

  // As in CallPool.
  absl::Status Start() { return pool_.Start(); }
  void Stop() { pool_.Stop(); }

  // Gives a writer one turn: a call of Fill, and one of OnResult if that added a batch.
  void Schedule(const std::string& queue, std::shared_ptr<Writer> writer);
  // The bytes of a message that are left for batches.
  size_t message_room() const;

 private:
  using Turns = std::deque<std::shared_ptr<Writer>>;

  // Sends one request, and returns whether the queue needs another.
  bool SendNext(const std::string& queue, const std::stop_token& stop);
  // Moves the writers that get a batch from `waiting` to the result.
  Turns FillRequest(Turns& waiting, v1::EmitRequest* request) const;
  void Send(const v1::EmitRequest& request, const Turns& writers, const std::stop_token& stop);

  Transport& transport_;
  Mutex mu_;
  std::map<std::string, Turns> queues_ ABSL_GUARDED_BY(mu_);  // each has a job in the pool
  CallPool pool_;
};

}  // namespace penstock::worker_output

#endif  // PENSTOCK_WORKER_OUTPUT_SENDER_H_
