#include "worker/relay/outbox/poller.h"

#include <algorithm>
#include <cstdio>
#include <utility>

#include "client/call_status.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/relay/outbox/cursor_value.h"

namespace penstock::relay::outbox {
namespace {

// A larger row is read alone.
constexpr uint64_t kPollBytesMax = 2 << 20;
constexpr size_t kKnownCursorsMax = 10'000;

// Whether the broker's response to a single task is that task's fault, so that waiting would block its queue.
bool IsTaskError(const absl::Status& status, const NewTask& task) {
  if (task.workflow != nullptr && absl::IsPermissionDenied(status)) return true;  // for the queue of a step
  return absl::IsInvalidArgument(status) || CanNeverFit(status) || LimitOf(status) == "limits.types";
}

// The task, among the first `count`, that caused the error.
std::optional<size_t> FindInvalidTask(const absl::Status& status, const std::vector<NewTask>& tasks, size_t count) {
  size_t index = 0;
  if (std::sscanf(FieldOf(status).c_str(), "tasks[%zu]", &index) == 1 && index < count) return index;
  if (count == 1 && IsTaskError(status, tasks.front())) return 0;
  return std::nullopt;
}

bool SmallerBatchMayPass(const absl::Status& status) {
  return absl::IsResourceExhausted(status) || absl::IsInvalidArgument(status) || absl::IsPermissionDenied(status);
}

}  // namespace

absl::Status Poller::Run(absl::Duration poll_interval) {
  // Lets rows accumulate, because each batch costs a commit in both the broker and the database.
  const absl::Duration linger = std::min(absl::Milliseconds(5), poll_interval);
  absl::Duration wait = absl::ZeroDuration();
  while (context_.Sleep(wait)) {
    if (ElapsedNow() >= monitor_at_) RETURN_IF_ERROR(Monitor());
    ASSIGN_OR_RETURN(const Progress progress, Poll());
    context_.SetPaused(backpressure_.active());
    if (broker_up_) context_.ReportUp();
    if (progress == Progress::kIdle) {
      wait = std::clamp(wait * 2, linger, poll_interval);
    } else {
      wait = progress == Progress::kMore ? absl::ZeroDuration() : linger;
    }
  }
  return absl::OkStatus();
}

absl::Status Poller::Monitor() {
  const absl::Duration start = ElapsedNow();
  ASSIGN_OR_RETURN(const std::string identity, table_.Register(context_.name()));
  if (std::exchange(identity_, identity) != identity) cursors_.clear();
  ASSIGN_OR_RETURN(const Backlog backlog, table_.Measure());
  context_.SetLag(backlog.pending, backlog.oldest_age);
  context_.SetFailedRows(backlog.failed);
  // Polling continues after an error, because other partitions may be available.
  const absl::Status broker = context_.client().ListCursors(context_.name()).status();
  broker_up_ = broker.ok();
  if (!broker_up_) context_.ReportError(broker);
  monitor_at_ = ElapsedNow() + std::clamp((ElapsedNow() - start) * 20, absl::Seconds(1), absl::Seconds(15));
  return absl::OkStatus();
}

absl::StatusOr<Poller::Progress> Poller::Poll() {
  const size_t limit = list_limit_;
  ASSIGN_OR_RETURN(const auto pending, table_.ListPending(backpressure_.BeginPoll(ElapsedNow()), limit));
  if (pending.empty()) return Progress::kIdle;
  ASSIGN_OR_RETURN(const std::vector<int64_t> ids, Prepare(pending));
  ASSIGN_OR_RETURN(auto batches, ReadBatches(ids));
  for (auto& [queue, batch] : batches) Send(queue, std::move(batch));
  RETURN_IF_ERROR(table_.Delete(std::exchange(enqueued_, {})));
  if (const size_t count = rejected_.size(); count > 0) {
    const int64_t id = rejected_.front().key.id;
    RETURN_IF_ERROR(table_.SetErrors(std::exchange(rejected_, {})));
    context_.CountRejected(count);
    // The errors may quote a row's headers.
    LogFor("relay").warn("rejected outbox rows; see their error column source={} rows={} id={}", context_.name(), count,
                         id);
  }
  return pending.size() == limit || ids.size() < pending.size() ? Progress::kMore : Progress::kCaughtUp;
}

absl::StatusOr<std::vector<int64_t>> Poller::Prepare(const std::vector<RowSummary>& pending) {
  if (cursors_.size() > kKnownCursorsMax) cursors_.clear();
  std::map<std::string, size_t> room;  // rows, by queue
  std::vector<int64_t> ids;
  uint64_t bytes = 0;
  list_limit_ = std::min(2 * list_limit_, kBatchRowsMax);
  for (const RowSummary& row : pending) {
    const auto [entry, is_new] = room.try_emplace(row.queue, kBatchRowsMax);
    if (is_new && ProblemOfName(row.queue).empty()) {
      if (!cursors_.contains(row.queue) && !context_.stopping()) RETURN_IF_ERROR(LoadCursor(row.queue));
      entry->second = cursors_.contains(row.queue) ? backpressure_.BatchRows(row.queue) : 0;
    }
    if (entry->second == 0) continue;
    bytes += row.bytes;
    if (bytes > kPollBytesMax && !ids.empty()) {
      list_limit_ = std::min(2 * ids.size(), kBatchRowsMax);  // MySQL reads each listed payload to find its size
      break;
    }
    --entry->second;
    ids.push_back(row.id);
  }
  return ids;
}

absl::Status Poller::LoadCursor(const std::string& queue) {
  const absl::StatusOr<SourceCursor> cursor = context_.client().GetCursor(queue, context_.name());
  if (!cursor.ok()) {
    Pause(queue, cursor.status());
    return absl::OkStatus();
  }
  const std::optional<std::vector<RowKey>> keys = DecodeCursorValue(identity_, cursor->value);
  if (!keys) {
    return absl::FailedPreconditionError(
        fmt::format("cursor {0} of queue {1} belongs to another source; give each outbox its own name, or run "
                    "`penstock source reset {0} --queue {1}` if the database was recreated",
                    context_.name(), queue));
  }
  RETURN_IF_ERROR(table_.Delete(*keys));
  KnownCursor& known = cursors_[queue];
  known.version = cursor->version;
  if (!keys->empty()) known.first_row = keys->front();
  return absl::OkStatus();
}

absl::StatusOr<std::map<std::string, Poller::Batch>> Poller::ReadBatches(const std::vector<int64_t>& ids) {
  ASSIGN_OR_RETURN(std::vector<Row> rows, table_.Read(ids));
  std::map<std::string, Batch> batches;
  for (Row& row : rows) {
    absl::StatusOr<NewTask> task = TaskFromRow(row);
    if (!task.ok()) {
      Reject(row.key, task.status());
      continue;
    }
    const auto cursor = cursors_.find(row.queue);
    if (cursor == cursors_.end()) continue;  // the row has changed since it was listed
    if (cursor->second.first_row == row.key) {
      return absl::FailedPreconditionError(fmt::format(
          "row {} is still visible after its deletion; check for triggers, row-level security and reads from a replica",
          row.key.id));
    }
    Batch& batch = batches[row.queue];
    batch.keys.push_back(std::move(row.key));
    batch.tasks.push_back(*std::move(task));
  }
  return batches;
}

void Poller::Send(const std::string& queue, Batch batch) {
  absl::Status pressure;
  size_t count = batch.keys.size();
  while (count > 0 && !context_.stopping()) {
    const absl::Status status = Advance(queue, batch, count);
    if (status.ok()) break;
    if (const std::optional<size_t> index = FindInvalidTask(status, batch.tasks, count)) {
      Reject(batch.keys[*index], status);
      batch.keys.erase(batch.keys.begin() + static_cast<ptrdiff_t>(*index));
      batch.tasks.erase(batch.tasks.begin() + static_cast<ptrdiff_t>(*index));
      --count;
    } else if (count > 1 && SmallerBatchMayPass(status)) {
      if (absl::IsResourceExhausted(status) && !MessageMaxIn(status)) pressure = status;
      count /= 2;
    } else {
      cursors_.erase(queue);
      if (!absl::IsAborted(status)) pressure = status;  // Aborted: another relay was faster
      break;
    }
  }
  if (!pressure.ok()) Pause(queue, pressure);
}

absl::Status Poller::Advance(const std::string& queue, const Batch& batch, size_t count) {
  KnownCursor& known = cursors_.at(queue);
  std::vector<RowKey> keys(batch.keys.data(), batch.keys.data() + count);
  SourceCursor cursor = {.queue = queue, .name = context_.name(), .version = known.version};
  cursor.value = EncodeCursorValue(identity_, &keys);
  cursor.description = fmt::format("outbox row {}", keys.back().id);
  std::vector<NewTask> tasks(batch.tasks.data(), batch.tasks.data() + keys.size());
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context_.client().AdvanceCursor(cursor, std::move(tasks)));
  known = {advanced.version, keys.front()};
  enqueued_.insert(enqueued_.end(), keys.begin(), keys.end());
  context_.CountEnqueued(keys.size());
  backpressure_.OnAccepted(queue, keys.size());
  return absl::OkStatus();
}

void Poller::Reject(const RowKey& key, const absl::Status& error) {
  std::string message(error.message());
  if (message.starts_with("tasks[")) message.replace(0, message.find(']') + 1, "task");
  rejected_.push_back({key, std::move(message)});
}

void Poller::Pause(const std::string& queue, const absl::Status& cause) {
  if (!backpressure_.Pause(queue, ElapsedNow())) return;
  LogFor("relay").warn("outbox rows are waiting for the broker source={} queue={} error={}", context_.name(), queue,
                       ToStd(cause.message()));
}

}  // namespace penstock::relay::outbox
