#include "worker/relay/outbox/tracker.h"

#include <algorithm>
#include <utility>

#include "common/status.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/relay/outbox/cursor_value.h"

namespace penstock::relay::outbox {
namespace {

std::string DescribeLoss(const std::string& queue, uint64_t rows, const SourceCursor& cursor) {
  if (cursor.version == 0) return fmt::format("{} of queue {}, which has no cursor", rows, queue);
  return fmt::format("{} of queue {}, relayed after {}", rows, queue,
                     absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", cursor.update_time, absl::UTCTimeZone()));
}

}  // namespace

absl::Status Tracker::Refresh(const std::string& owner) {
  owner_ = owner;
  const uint64_t batches = table_.row().batches;
  RETURN_IF_ERROR(table_.Load(context_.name()));
  if (!owner_.empty() && table_.row().name == context_.name()) RETURN_IF_ERROR(table_.Claim(owner_));
  RETURN_IF_ERROR(CheckRow());
  return RequireBatches(batches);
}

absl::Status Tracker::BeginBatch() {
  const uint64_t batches = table_.row().batches;
  const std::string owner = table_.row().owner;
  RETURN_IF_ERROR(table_.CountBatch());
  RETURN_IF_ERROR(CheckRow());
  if (table_.row().owner != owner) return absl::UnavailableError("the outbox's owner has changed");
  return RequireBatches(batches + 1);
}

absl::Status Tracker::CheckAll(const std::vector<SourceCursor>& cursors) {
  compared_all_ = true;
  TaskCounts listed;
  for (const SourceCursor& cursor : cursors) listed[cursor.queue] = cursor.task_count;
  std::vector<std::string> behind;
  TaskCounts ahead;  // relays of earlier releases store no progress, and a stalled relay stores an old one
  for (const auto& [queue, entry] : table_.row().progress) {
    if (listed[queue] < entry.tasks) behind.push_back(queue);
    if (listed[queue] > entry.tasks) ahead[queue] = listed[queue];
  }
  RETURN_IF_ERROR(table_.CommitProgress(ahead));
  RETURN_IF_ERROR(CheckDatabase(cursors));
  return CheckBroker(behind);
}

absl::Status Tracker::Check(const SourceCursor& cursor) {
  if (!std::exchange(compared_all_, true) || IsBehind(cursor.queue, cursor.task_count)) {
    // The list fails while any partition is down.
    if (const auto all = context_.client().ListCursors(context_.name()); all.ok()) RETURN_IF_ERROR(CheckAll(*all));
  }
  if (IsBehind(cursor.queue, cursor.task_count)) RETURN_IF_ERROR(CheckBroker({cursor.queue}));
  return CheckDatabase({cursor});
}

bool Tracker::IsBehind(const std::string& queue, uint64_t task_count) const {
  const auto found = table_.row().progress.find(queue);
  return found != table_.row().progress.end() && task_count < found->second.tasks;
}

absl::Status Tracker::CheckRow() {
  const SourceRow& row = table_.row();
  // The separate cursors of another name would enqueue rows twice.
  if (row.name != context_.name()) {
    return ContestedError(fmt::format(
        "the outbox belongs to the source '{}'; use that name in every relay, or let the outbox drain, stop its relays "
        "and delete the row in {}",
        row.name, table_.name()));
  }
  if (!owner_.empty() && !row.owner.empty() && row.owner != owner_) {
    return ContestedError(fmt::format(
        "the outbox belongs to another Penstock installation; check this relay's database and broker. To take over, "
        "stop the other installation's relays and run: UPDATE {} SET owner = '{}', progress = NULL WHERE id = 1;",
        table_.name(), owner_));
  }
  if (identity_.empty()) identity_ = row.identity;
  if (row.identity == identity_) return absl::OkStatus();
  return absl::UnavailableError(fmt::format("the row in {} was replaced", table_.name()));
}

absl::Status Tracker::RequireBatches(uint64_t batches) {
  if (!table_.tracking() || table_.row().batches >= batches) return absl::OkStatus();
  context_.ReportGap(fmt::format(
      "the database went back from batch {} to {}, as after a restore or a failover to a lagging replica. Tasks may "
      "exist for transactions that it lost, and rows that reappeared may be enqueued again. Relaying continues; check "
      "the recent tasks, then run `penstock source ack {}`",
      batches, table_.row().batches, context_.name()));
  RETURN_IF_ERROR(context_.FlushGaps());
  RETURN_IF_ERROR(table_.RaiseBatches(batches));
  // The rows that the cursors list must be deleted again.
  return absl::UnavailableError("the database has lost commits; reconnecting");
}

absl::Status Tracker::CheckDatabase(const std::vector<SourceCursor>& cursors) {
  const auto is_ahead = [this](const SourceCursor& cursor) {
    return BatchOf(cursor.description) > table_.row().batches;
  };
  if (!table_.tracking() || std::none_of(cursors.begin(), cursors.end(), is_ahead)) return absl::OkStatus();
  RETURN_IF_ERROR(Refresh(owner_));
  uint64_t batches = 0;
  for (const SourceCursor& listed : cursors) {
    if (!is_ahead(listed) || BatchOf(listed.description) <= batches) continue;
    if (foreign_versions_[listed.queue] == listed.version) continue;
    // A list omits the value, which names the database that the batch number is from.
    ASSIGN_OR_RETURN(const SourceCursor cursor, context_.ReadCursor(listed.queue));
    if (!DecodeCursorValue(identity_, cursor.value)) {
      foreign_versions_[listed.queue] = listed.version;
    } else if (!cursor.value.empty()) {
      batches = BatchOf(listed.description);
    }
  }
  return RequireBatches(batches);
}

absl::Status Tracker::CheckBroker(const std::vector<std::string>& queues) {
  if (queues.empty()) return absl::OkStatus();
  RETURN_IF_ERROR(Refresh(owner_));  // another relay may have reported the gap
  TaskCounts counts;
  std::vector<std::string> losses;
  uint64_t total = 0;
  for (const std::string& queue : queues) {
    const absl::StatusOr<SourceCursor> cursor = context_.ReadCursor(queue);
    if (absl::IsPermissionDenied(cursor.status())) continue;  // which is why the list lacks it
    RETURN_IF_ERROR(cursor.status());
    if (!IsBehind(queue, cursor->task_count)) continue;
    const uint64_t rows = table_.row().progress.at(queue).tasks - cursor->task_count;
    total += rows;
    counts[queue] = cursor->task_count;
    losses.push_back(DescribeLoss(queue, rows, *cursor));
  }
  if (counts.empty()) return absl::OkStatus();
  context_.ReportGap(fmt::format(
      "the broker has no record of at least {} relayed rows, as after a restore or the deletion of a cursor. Relaying "
      "continues; reinsert the rows whose tasks did not run, then run `penstock source ack {}`. Rows: {}",
      total, context_.name(), fmt::join(losses, "; ")));
  RETURN_IF_ERROR(context_.FlushGaps());
  return table_.CommitProgress(counts);
}

}  // namespace penstock::relay::outbox
