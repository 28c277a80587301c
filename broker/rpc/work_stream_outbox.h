#ifndef PENSTOCK_BROKER_RPC_WORK_STREAM_OUTBOX_H_
#define PENSTOCK_BROKER_RPC_WORK_STREAM_OUTBOX_H_

#include <cstddef>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "absl/container/inlined_vector.h"
#include "broker/core/effects.h"
#include "penstock/v1/worker_service.pb.h"

namespace penstock::broker {

// What waits to be sent to a worker. Frames are taken from its front: many things in one, cut at 1 MiB or one delivery.
// Its deliveries are bounded by the send budget, its refusals by the stream, which stops reading when full().
// Guarded by its stream.
class WorkStreamOutbox {
 public:
  // Serialized deliveries that fit into one frame. Unlike a Delivery, they keep no block in memory.
  struct Chunk {
    std::string wire;
    size_t bytes = 0;  // the sum of Delivery::bytes()
  };
  using Chunks = absl::InlinedVector<Chunk, 1>;

  // A message whose deliveries have been replaced with chunks.
  struct Entry {
    explicit Entry(SessionMessage from);

    SessionMessage message;
    Chunks chunks;
    size_t bytes = 0;
  };

  // A frame, before it is put into a message.
  struct Frame {
    SessionMessage message;
    Chunks chunks;
    size_t bytes = 0;
    std::vector<v1::Refusal> invalid;

    bool empty() const {
      return !message.welcome && chunks.empty() && message.acknowledged_frame == 0 && message.refusals.empty() &&
             message.cancelled_tasks.empty() && !message.drain && invalid.empty();
    }
  };

  // An end discards all deliveries, because the session no longer has their tasks.
  void Add(Entry entry);
  void AddInvalid(std::vector<v1::Refusal> refusals);
  void Clear();

  size_t delivery_bytes() const { return delivery_bytes_; }
  bool empty() const { return messages_.empty() && invalid_.empty(); }
  // There is nothing but acknowledgements, and few of them.
  bool may_wait() const { return !pressing_ && invalid_.empty() && acknowledgements_ < kAcknowledgementsMax; }
  // The worker sends, but does not take the answers.
  bool full() const { return refusals_ >= kRefusalsMax; }

  // The next frame. A frame with an end is the last; it may have nothing else.
  Frame Take();

 private:
  static constexpr size_t kRefusalsMax = 10'000;
  static constexpr size_t kAcknowledgementsMax = 16;

  std::deque<Entry> messages_;
  size_t delivery_bytes_ = 0;
  size_t acknowledgements_ = 0;  // added since the last frame
  std::vector<v1::Refusal> invalid_;
  size_t refusals_ = 0;
  bool pressing_ = false;  // a message has more than an acknowledgement
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_WORK_STREAM_OUTBOX_H_
