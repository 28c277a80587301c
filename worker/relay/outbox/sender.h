#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SENDER_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SENDER_H_

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "worker/relay/outbox/row.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {

// Rows of one queue, in order.
struct Batch {
  std::string queue;
  uint64_t cursor_version = 0;
  std::vector<RowKey> keys;
  std::vector<NewTask> tasks;
  uint64_t number = 0;  // see DescribeCursor
};

// Rows that are neither enqueued nor rejected stay pending.
struct SendResult {
  std::string queue;
  std::vector<RowKey> enqueued;
  uint64_t cursor_version = 0;  // the new version, if rows were enqueued
  std::vector<RowError> rejected;
  absl::Status pressure;        // why the broker did not accept the whole batch
  bool cursor_unknown = false;  // another relay or a lost request may have advanced it
};

// Enqueues as many of each batch's first rows as the broker accepts, and advances its queue's cursor once. Batches are
// sent concurrently, so that they share the broker's disk syncs. Returns one result per batch.
std::vector<SendResult> SendBatches(SourceContext& context, const std::string& identity, std::vector<Batch> batches);

// Reads the queues' cursors concurrently, and rejects their pending seeks.
std::vector<absl::StatusOr<SourceCursor>> ReadCursors(SourceContext& context, std::span<const std::string> queues);

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SENDER_H_
