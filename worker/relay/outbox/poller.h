#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_POLLER_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_POLLER_H_

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "worker/relay/outbox/backpressure.h"
#include "worker/relay/outbox/blocked_keys.h"
#include "worker/relay/outbox/sender.h"
#include "worker/relay/outbox/server_watch.h"
#include "worker/relay/outbox/source_table.h"
#include "worker/relay/outbox/table.h"
#include "worker/relay/outbox/tracker.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {

// Moves an outbox's rows to the broker exactly once. One thread uses it, for the lifetime of one database connection.
//
// Each queue has a cursor that lists the rows of its last batch. The invariant is this order:
//   1. Learn the cursor's version.
//   2. Durably delete the rows that this version lists.
//   3. Read rows, and wait until what was read is durable.
//   4. Enqueue them and store their keys, if the cursor still has this version.
// A row that was enqueued before step 1 is gone by step 3, and any later enqueue makes step 4 fail. Relays therefore
// need no lock, and may crash or stall anywhere.
class Poller {
 public:
  Poller(Table& table, SourceTable& source, ServerWatch& watch, SourceContext& context)
      : table_(table), source_(source), watch_(watch), context_(context), tracker_(source, context) {}

  // Returns when the relay stops, the database fails or moves, or the outbox or a cursor belongs to another source.
  absl::Status Run(absl::Duration poll_interval);

 private:
  enum class Progress { kIdle, kCaughtUp, kMore };
  struct KnownCursor {
    uint64_t version = 0;
    uint64_t task_count = 0;
    std::optional<RowKey> first_row = {};  // detects deletes that have no effect
  };

  absl::Status Monitor();
  void RejectSeeks(const std::vector<SourceCursor>& cursors);
  absl::StatusOr<Progress> Poll();
  // Steps 1 and 2. Returns the ids to read.
  absl::StatusOr<std::vector<int64_t>> Prepare(const std::vector<RowSummary>& pending);
  absl::Status LoadCursors(std::span<const std::string> queues);
  // Step 3.
  absl::StatusOr<std::vector<Batch>> ReadBatches(const std::vector<int64_t>& ids);
  // Step 4.
  absl::Status Send(std::vector<Batch> batches);
  absl::Status UpdateTable();
  // `queue` is empty for rows with an invalid one.
  absl::Status Reject(const std::string& queue, std::vector<RowError> rows);
  void Pause(const std::string& queue, const absl::Status& cause, bool made_progress);

  Table& table_;
  SourceTable& source_;
  ServerWatch& watch_;
  SourceContext& context_;
  Tracker tracker_;
  std::map<std::string, KnownCursor> cursors_;  // by queue; between polls, step 2 is done for each
  Backpressure backpressure_;
  BlockedKeys blocked_keys_{table_};
  size_t list_limit_ = kBatchRowsMax;

  // Written to the database by UpdateTable.
  std::vector<RowKey> enqueued_;
  TaskCounts task_counts_;
  std::vector<RowError> rejected_;
  std::vector<RowError> waiting_;  // for a rejected row

  absl::Duration monitor_at_ = -absl::InfiniteDuration();
  std::map<std::string, KnownCursor> listed_;  // as of the last RejectSeeks
  bool owner_checked_ = false;
  bool healthy_ = false;
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_POLLER_H_
