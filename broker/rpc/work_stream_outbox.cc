#include "broker/rpc/work_stream_outbox.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "absl/types/span.h"
#include "broker/api/workers/delivery_wire.h"

namespace penstock::broker {
namespace {

constexpr size_t kFrameBytesMax = 1 << 20;
// A worker needs its welcome to resume the session if a large write is cancelled.
constexpr size_t kBytesBesideWelcomeMax = 16 << 10;
constexpr size_t kDeliveryOverheadBytes = 64;

template <class T>
void Append(std::vector<T>& to, std::vector<T>& from) {
  to.insert(to.end(), std::make_move_iterator(from.begin()), std::make_move_iterator(from.end()));
}

}  // namespace

WorkStreamOutbox::Entry::Entry(SessionMessage from) : message(std::move(from)) {
  const std::vector<Delivery> deliveries = std::exchange(message.deliveries, {});
  for (absl::Span<const Delivery> rest = deliveries; !rest.empty();) {
    size_t count = 1;
    size_t size = rest[0].bytes();
    while (count < rest.size() && size + rest[count].bytes() + (count + 1) * kDeliveryOverheadBytes <= kFrameBytesMax) {
      size += rest[count++].bytes();
    }
    chunks.push_back({SerializeResponse(v1::WorkResponse(), rest.first(count)), size});
    bytes += size;
    rest.remove_prefix(count);
  }
  for (const DeadTask& dead : message.dead_tasks) {
    chunks.push_back({SerializeResponse(dead), dead.task.bytes()});
    bytes += dead.task.bytes();
  }
  message.dead_tasks.clear();
}

void WorkStreamOutbox::Add(Entry entry) {
  const SessionMessage& message = entry.message;
  if (message.welcome || !entry.chunks.empty() || !message.refusals.empty() || !message.cancelled_tasks.empty() ||
      message.drain || message.end) {
    pressing_ = true;
  } else {
    if (message.acknowledged_frame == 0) return;
    ++acknowledgements_;
    // Merged, so that they cannot pile up for a worker that does not read.
    if (!messages_.empty()) {
      uint64_t& acknowledged = messages_.back().message.acknowledged_frame;
      acknowledged = std::max(acknowledged, message.acknowledged_frame);
      return;
    }
  }
  refusals_ += message.refusals.size();
  delivery_bytes_ += entry.bytes;
  messages_.push_back(std::move(entry));
  if (!messages_.back().message.end) return;
  for (Entry& queued : messages_) queued.chunks.clear();
  delivery_bytes_ = 0;
}

void WorkStreamOutbox::AddInvalid(std::vector<v1::Refusal> refusals) {
  refusals_ += refusals.size();
  Append(invalid_, refusals);
}

void WorkStreamOutbox::Clear() {
  messages_.clear();
  invalid_.clear();
  delivery_bytes_ = 0;
  acknowledgements_ = 0;
  refusals_ = 0;
  pressing_ = false;
}

WorkStreamOutbox::Frame WorkStreamOutbox::Take() {
  Frame frame;
  SessionMessage& taken = frame.message;
  size_t wire_bytes = 0;
  while (!messages_.empty() && !taken.end) {
    SessionMessage& front = messages_.front().message;
    Chunks& chunks = messages_.front().chunks;
    // A worker reads a frame's deliveries before its cancellations: a later delivery must not overtake an earlier
    // cancellation.
    if (!taken.cancelled_tasks.empty() && !chunks.empty()) break;
    if (front.welcome) {
      taken.welcome = std::move(front.welcome);
      front.welcome.reset();
    }
    while (!chunks.empty() && (wire_bytes == 0 || wire_bytes + chunks.front().wire.size() <= kFrameBytesMax)) {
      if (taken.welcome && wire_bytes + chunks.front().wire.size() > kBytesBesideWelcomeMax) break;
      wire_bytes += chunks.front().wire.size();
      frame.bytes += chunks.front().bytes;
      frame.chunks.push_back(std::move(chunks.front()));
      chunks.erase(chunks.begin());
    }
    if (!chunks.empty()) break;
    taken.acknowledged_frame = std::max(taken.acknowledged_frame, front.acknowledged_frame);
    Append(taken.refusals, front.refusals);
    Append(taken.cancelled_tasks, front.cancelled_tasks);
    taken.drain |= front.drain;
    taken.end = std::move(front.end);
    messages_.pop_front();
  }
  delivery_bytes_ -= frame.bytes;
  acknowledgements_ = 0;
  frame.invalid = std::exchange(invalid_, {});
  refusals_ -= taken.refusals.size() + frame.invalid.size();
  pressing_ = !messages_.empty();
  return frame;
}

}  // namespace penstock::broker
