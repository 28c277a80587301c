#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SOURCE_TABLE_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SOURCE_TABLE_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "worker/relay/outbox/database.h"
#include "worker/relay/outbox/sql.h"

namespace penstock::relay::outbox {

// SourceCursor::task_count by queue.
using TaskCounts = std::map<std::string, uint64_t>;

struct QueueProgress {
  uint64_t tasks = 0;     // the cursor has had this task count
  uint64_t sequence = 0;  // orders the entries by age
};

struct SourceRow {
  std::string name;
  std::string identity;
  std::string owner;
  uint64_t batches = 0;
  std::map<std::string, QueueProgress> progress;  // of the most recently used queues
};

// The statements on an outbox's `_source` table, and its only row as last read.
//
// Tables of earlier releases lack the tracking columns `owner`, `batches` and `progress`. If the relay cannot add
// or write them, it claims nothing, numbers no batches, and keeps the progress in memory.
class SourceTable {
 public:
  SourceTable(Database& database, Dialect dialect, std::string name)
      : database_(database), dialect_(dialect), name_(std::move(name)) {}

  const std::string& name() const { return name_; }
  const SourceRow& row() const { return row_; }
  bool tracking() const { return has_columns_ && writable_; }
  // Tells the operator how to enable tracking. Empty if it is enabled.
  std::string Warning() const;

  // Reads the row. On first use, creates it with this source name and a random identity.
  absl::Status Load(const std::string& source);
  // Has no effect if the outbox has an owner.
  absl::Status Claim(const std::string& owner);
  // Increments `batches` and reads the row. Commits that earlier reads saw then survive a crash of the database.
  absl::Status CountBatch();
  absl::Status RaiseBatches(uint64_t batches);
  // Stores the counts in one transaction with `statements`. A count of zero removes the queue.
  absl::Status CommitProgress(const TaskCounts& counts, std::string statements = "");

 private:
  absl::Status Inspect();
  absl::Status AddColumns();
  absl::Status Parse(const SqlRows& rows);
  // Applies the counts to the row in memory, and returns the change as a JSON merge patch.
  std::string ApplyProgress(const TaskCounts& counts);
  std::string Select() const;
  // Has no effect if the row was replaced or taken over since it was read.
  std::string Update(const std::string& assignment) const;

  Database& database_;
  const Dialect dialect_;
  const std::string name_;
  SourceRow row_;
  bool has_columns_ = false;
  bool writable_ = false;
  bool tried_to_add_columns_ = false;
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SOURCE_TABLE_H_
