#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_TRACKER_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_TRACKER_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "worker/relay/outbox/source_table.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {

// Checks that an outbox and a broker belong together, and reports a gap if either has gone back in time.
//
// Each side stores a number that was already durable on the other. A cursor's description has the database's batch
// number, and the database has the cursor's task count. A side that later shows a lower number has lost commits. Other
// relays raise both numbers at any time, so the suspected side is always read last.
//
// After an error, discard this object and the connection.
class Tracker {
 public:
  Tracker(SourceTable& table, SourceContext& context) : table_(table), context_(context) {}

  // Rereads the source row, and claims it if it has no owner. An empty `owner` neither claims nor checks ownership.
  absl::Status Refresh(const std::string& owner);
  // Checks the source row again, and takes the next batch number.
  absl::Status BeginBatch();
  // `cursors` are all of this source's cursors, listed after the last Refresh.
  absl::Status CheckAll(const std::vector<SourceCursor>& cursors);
  // Call before a cursor of this outbox is first advanced, which would hide a difference.
  absl::Status Check(const SourceCursor& cursor);
  // Whether the database has seen a higher task count.
  bool IsBehind(const std::string& queue, uint64_t task_count) const;

 private:
  absl::Status CheckRow();
  // Reports a gap if the row, as last read, has a lower batch number.
  absl::Status RequireBatches(uint64_t batches);
  absl::Status CheckDatabase(const std::vector<SourceCursor>& cursors);
  absl::Status CheckBroker(const std::vector<std::string>& queues);

  SourceTable& table_;
  SourceContext& context_;
  std::string owner_;
  std::string identity_;
  bool compared_all_ = false;
  std::map<std::string, uint64_t> foreign_versions_;  // of the cursors of another database, by queue
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_TRACKER_H_
