#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_TABLE_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_TABLE_H_

#include <cstdint>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "worker/relay/outbox/database.h"
#include "worker/relay/outbox/row.h"
#include "worker/relay/outbox/sql.h"

namespace penstock::relay::outbox {

struct RowSummary {
  int64_t id = 0;
  std::string queue;
  uint64_t bytes = 0;
};

struct Backlog {
  uint64_t pending = 0;
  uint64_t failed = 0;
  absl::Duration oldest_age;
  int64_t last_id = 0;  // of the rows that were counted
};

// Starts the error of a row that only waits for a rejected row.
inline constexpr char kWaitingPrefix[] = "waiting for rejected row";

struct FailedRows {
  std::vector<Row> rejected;  // those that may have a FIFO key, with only their id, queue and options
  std::set<std::string> waiting_errors;
};

// The statements on an outbox table. A row is pending if it has no error. Reads are ordered by id.
class Table {
 public:
  Table(Database& database, Dialect dialect, TableNames names, uint64_t max_row_size)
      : database_(database), dialect_(dialect), names_(std::move(names)), max_row_size_(max_row_size) {}

  absl::Status CheckPrimary() { return database_.CheckPrimary(); }
  // Returns a BlindError if reads may omit rows. The connection then remains usable.
  absl::Status CheckVisibility();

  absl::StatusOr<std::vector<RowSummary>> ListPending(const std::vector<std::string>& excluded_queues, size_t limit);
  // Omits rows that are no longer pending.
  absl::StatusOr<std::vector<Row>> Read(const std::vector<int64_t>& ids);
  // For SourceTable::CommitProgress.
  std::string DeleteStatements(std::vector<RowKey> keys) const;
  // An empty message makes the row pending.
  absl::Status SetErrors(std::vector<RowError> errors);
  // These two cover the rows up to `last_id`.
  absl::StatusOr<FailedRows> ReadFailed(int64_t last_id);
  absl::Status ClearError(const std::string& error, int64_t last_id);
  // Counts the first rows, and estimates the rest from their ids.
  absl::StatusOr<Backlog> Measure();

 private:
  // SQL expressions.
  std::string TextColumn(const char* name) const;
  std::string HasId(const std::vector<int64_t>& ids) const;
  std::string Matches(const RowKey& key) const;
  const char* RowBytes() const;
  const char* AgeSeconds() const;

  Database& database_;
  const Dialect dialect_;
  const TableNames names_;
  const uint64_t max_row_size_;
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_TABLE_H_
