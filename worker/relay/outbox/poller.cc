#include "worker/relay/outbox/poller.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/clock.h"
#include "common/logging.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/relay/outbox/cursor_value.h"
#include "worker/relay/outbox/rejections.h"

namespace penstock::relay::outbox {
namespace {

// A larger row is read alone.
constexpr uint64_t kPollBytesMax = 2 << 20;
constexpr size_t kKnownCursorsMax = 10'000;
// Bounds the memory for their values.
constexpr size_t kCursorsPerLoad = 64;

// Monitor reports an unavailable broker.
bool NeedsOperator(const absl::Status& cause) {
  return !IsBackPressure(cause) && !absl::IsUnavailable(cause) && !absl::IsDeadlineExceeded(cause);
}

// A reset releases the cursor of another database. For this database, it must not repeat the last batch.
std::optional<std::vector<RowKey>> LastBatch(std::string_view identity, const SourceCursor& cursor) {
  if (!cursor.value.empty()) return DecodeCursorValue(identity, cursor.value);
  return DecodeCursorValue(identity, cursor.value_before_reset).value_or(std::vector<RowKey>());
}

}  // namespace

absl::Status Poller::Run(absl::Duration poll_interval) {
  // Lets rows accumulate, because each batch costs a commit in both the broker and the database.
  const absl::Duration linger = std::min(absl::Milliseconds(5), poll_interval);
  absl::Duration wait = absl::ZeroDuration();
  while (context_.Sleep(wait)) {
    if (watch_.ShouldReconnect()) {
      LogFor("relay").info("the database has moved; reconnecting source={}", context_.name());
      break;
    }
    if (ElapsedNow() >= monitor_at_) RETURN_IF_ERROR(Monitor());
    ASSIGN_OR_RETURN(const Progress progress, Poll());
    context_.SetPaused(backpressure_.active() || !owner_checked_);
    context_.SetBlockage(backpressure_.Blockage());
    if (healthy_) context_.ReportUp();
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
  RETURN_IF_ERROR(table_.CheckPrimary());
  // Polling continues after the errors in `health`, because some rows may be visible and some partitions available.
  absl::Status health = table_.CheckVisibility();
  if (!IsBlind(health)) RETURN_IF_ERROR(health);
  const absl::StatusOr<std::string> owner = context_.Owner();
  health.Update(owner.status());
  owner_checked_ = owner.ok();
  if (owner.ok()) {
    RETURN_IF_ERROR(tracker_.Refresh(*owner));
    context_.SetWarning(watch_.warning().empty() ? source_.Warning() : watch_.warning());
    const auto cursors = context_.client().ListCursors(context_.name());
    health.Update(cursors.status());
    if (cursors.ok()) {
      RETURN_IF_ERROR(tracker_.CheckAll(*cursors));
      RejectSeeks(*cursors);
    }
  }
  ASSIGN_OR_RETURN(const Backlog backlog, table_.Measure());
  if (backlog.failed > 0 && owner_checked_) RETURN_IF_ERROR(blocked_keys_.Refresh(backlog.last_id).status());
  context_.SetLag(backlog.pending, backlog.oldest_age);
  context_.SetFailedRows(backlog.failed);
  healthy_ = health.ok();
  if (!healthy_) context_.ReportError(health);
  monitor_at_ = ElapsedNow() + std::clamp((ElapsedNow() - start) * 20, absl::Seconds(1), absl::Seconds(15));
  return absl::OkStatus();
}

// A list does not show seeks, but a seek changes a cursor's version without adding tasks.
void Poller::RejectSeeks(const std::vector<SourceCursor>& cursors) {
  std::map<std::string, KnownCursor> before = std::exchange(listed_, {});
  std::vector<std::string> queues;
  for (const SourceCursor& cursor : cursors) {
    const KnownCursor& known = before[cursor.queue];
    if (known.version == cursor.version) {
      listed_[cursor.queue] = known;
    } else if (known.task_count != cursor.task_count || queues.size() == kCursorsPerLoad) {
      listed_[cursor.queue] = {.task_count = cursor.task_count};  // read once it is idle
    } else {
      queues.push_back(cursor.queue);
    }
  }
  for (const absl::StatusOr<SourceCursor>& cursor : ReadCursors(context_, queues)) {
    if (cursor.ok()) listed_[cursor->queue] = {cursor->version, cursor->task_count};  // otherwise it is read again
  }
}

absl::StatusOr<Poller::Progress> Poller::Poll() {
  if (!owner_checked_) return Progress::kIdle;
  const size_t limit = list_limit_;
  ASSIGN_OR_RETURN(const auto pending, table_.ListPending(backpressure_.BeginPoll(ElapsedNow()), limit));
  if (pending.empty()) return Progress::kIdle;
  ASSIGN_OR_RETURN(const std::vector<int64_t> ids, Prepare(pending));
  ASSIGN_OR_RETURN(auto batches, ReadBatches(ids));
  if (!batches.empty()) RETURN_IF_ERROR(Send(std::move(batches)));
  RETURN_IF_ERROR(UpdateTable());
  return pending.size() == limit || ids.size() < pending.size() ? Progress::kMore : Progress::kCaughtUp;
}

absl::StatusOr<std::vector<int64_t>> Poller::Prepare(const std::vector<RowSummary>& pending) {
  if (cursors_.size() > kKnownCursorsMax) cursors_.clear();
  std::set<std::string> unknown;
  for (const RowSummary& row : pending) {
    if (!cursors_.contains(row.queue) && ProblemOfName(row.queue).empty()) unknown.insert(row.queue);
  }
  const std::vector<std::string> queues(unknown.begin(), unknown.end());
  for (size_t i = 0; i < queues.size(); i += kCursorsPerLoad) {
    RETURN_IF_ERROR(LoadCursors(std::span(queues).subspan(i, std::min(kCursorsPerLoad, queues.size() - i))));
  }

  std::map<std::string, size_t> room;  // rows, by queue
  std::vector<int64_t> ids;
  uint64_t bytes = 0;
  list_limit_ = std::min(2 * list_limit_, kBatchRowsMax);
  for (const RowSummary& row : pending) {
    const auto [entry, is_new] = room.try_emplace(row.queue, kBatchRowsMax);
    if (is_new && ProblemOfName(row.queue).empty()) {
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

absl::Status Poller::LoadCursors(std::span<const std::string> queues) {
  const std::vector<absl::StatusOr<SourceCursor>> cursors = ReadCursors(context_, queues);
  for (size_t i = 0; i < queues.size() && !context_.stopping(); ++i) {
    const std::string& queue = queues[i];
    const absl::StatusOr<SourceCursor>& cursor = cursors[i];
    if (!cursor.ok()) {
      Pause(queue, cursor.status(), /*made_progress=*/false);
      continue;
    }
    const std::optional<std::vector<RowKey>> keys = LastBatch(source_.row().identity, *cursor);
    if (!keys) {
      return absl::FailedPreconditionError(
          fmt::format("cursor {0} of queue {1} belongs to another source; give each outbox its own name, or run "
                      "`penstock source reset {0} --queue {1}` if the database was recreated",
                      context_.name(), queue));
    }
    RETURN_IF_ERROR(tracker_.Check(*cursor));
    if (enqueued_.size() + keys->size() > kBatchRowsMax) RETURN_IF_ERROR(UpdateTable());
    enqueued_.insert(enqueued_.end(), keys->begin(), keys->end());
    if (!tracker_.IsBehind(queue, cursor->task_count)) task_counts_[queue] = cursor->task_count;
    KnownCursor& known = cursors_[queue];
    known = {cursor->version, cursor->task_count};
    if (!keys->empty()) known.first_row = keys->front();
  }
  return UpdateTable();
}

absl::StatusOr<std::vector<Batch>> Poller::ReadBatches(const std::vector<int64_t>& ids) {
  ASSIGN_OR_RETURN(std::vector<Row> rows, table_.Read(ids));
  std::vector<Batch> batches;
  if (std::ranges::any_of(rows, MayHaveFifoKey)) {
    ASSIGN_OR_RETURN(const bool outdated, blocked_keys_.Refresh(rows.back().key.id));
    if (outdated) return batches;
  }
  std::map<std::string, size_t> batch_of_queue;
  std::set<std::string> interrupted;  // queues whose later rows need the next poll's blocked keys
  RowConverter converter;
  for (Row& row : rows) {
    absl::StatusOr<NewTask> task = converter.ToTask(row);
    if (!task.ok()) {
      rejected_.push_back({row.key, std::string(task.status().message()), row.queue});
      if (MayHaveFifoKey(row)) interrupted.insert(row.queue);
      continue;
    }
    if (interrupted.contains(row.queue)) continue;
    if (std::optional<std::string> reason = blocked_keys_.ReasonToWait(row, task->options.key)) {
      waiting_.push_back({row.key, *std::move(reason)});
      continue;
    }
    const auto cursor = cursors_.find(row.queue);
    if (cursor == cursors_.end()) continue;  // the row has changed since it was listed
    if (cursor->second.first_row == row.key) {
      return absl::FailedPreconditionError(fmt::format(
          "row {} is still visible after its deletion; check for triggers, row-level security and reads from a replica",
          row.key.id));
    }
    const auto [entry, is_new] = batch_of_queue.try_emplace(row.queue, batches.size());
    if (is_new) batches.push_back({row.queue, cursor->second.version, {}, {}});
    Batch& batch = batches[entry->second];
    batch.keys.push_back(std::move(row.key));
    batch.tasks.push_back(*std::move(task));
  }
  return batches;
}

absl::Status Poller::Send(std::vector<Batch> batches) {
  RETURN_IF_ERROR(tracker_.BeginBatch());
  for (Batch& batch : batches) {
    batch.number = source_.row().batches;
    // Another relay has advanced this cursor. A restored broker could still accept the old version.
    if (tracker_.IsBehind(batch.queue, cursors_.at(batch.queue).task_count)) cursors_.erase(batch.queue);
  }
  std::erase_if(batches, [this](const Batch& batch) { return !cursors_.contains(batch.queue); });

  for (const SendResult& result : SendBatches(context_, source_.row().identity, std::move(batches))) {
    if (!result.enqueued.empty()) {
      KnownCursor& known = cursors_.at(result.queue);
      known = {result.cursor_version, known.task_count + result.enqueued.size(), result.enqueued.front()};
      task_counts_[result.queue] = known.task_count;
      backpressure_.OnAccepted(result.queue, result.enqueued.size());
    }
    if (result.cursor_unknown) cursors_.erase(result.queue);
    if (!result.pressure.ok()) Pause(result.queue, result.pressure, /*made_progress=*/!result.cursor_unknown);
    enqueued_.insert(enqueued_.end(), result.enqueued.begin(), result.enqueued.end());
    rejected_.insert(rejected_.end(), result.rejected.begin(), result.rejected.end());
  }
  return absl::OkStatus();
}

absl::Status Poller::UpdateTable() {
  RETURN_IF_ERROR(
      source_.CommitProgress(std::exchange(task_counts_, {}), table_.DeleteStatements(std::exchange(enqueued_, {}))));
  RETURN_IF_ERROR(table_.SetErrors(std::exchange(waiting_, {})));
  std::map<std::string, std::vector<RowError>> by_queue;  // empty: invalid names
  for (RowError& row : std::exchange(rejected_, {})) {
    const std::string queue = ProblemOfName(row.queue).empty() ? row.queue : "";
    by_queue[queue].push_back(std::move(row));
  }
  for (auto& [queue, rows] : by_queue) RETURN_IF_ERROR(Reject(queue, std::move(rows)));
  return absl::OkStatus();
}

// The broker is told first. Until its error is set, a row stays pending and is rejected again, also after a crash.
absl::Status Poller::Reject(const std::string& queue, std::vector<RowError> rows) {
  if (absl::Status reported = ReportRejections(context_.client(), rows); !reported.ok()) {
    if (queue.empty()) return reported;
    Pause(queue, reported, /*made_progress=*/false);
    return absl::OkStatus();
  }
  const size_t count = rows.size();
  const int64_t id = rows.front().key.id;
  RETURN_IF_ERROR(table_.SetErrors(std::move(rows)));
  context_.CountRejected(count);
  // The errors may quote a row's headers.
  LogFor("relay").warn("rejected outbox rows; see their error column source={} rows={} id={}", context_.name(), count,
                       id);
  return absl::OkStatus();
}

void Poller::Pause(const std::string& queue, const absl::Status& cause, bool made_progress) {
  std::string blockage;
  if (!made_progress && NeedsOperator(cause)) {
    blockage = fmt::format("the broker does not accept the rows of queue {}: {}", queue, ToStd(cause.message()));
  }
  if (!backpressure_.Pause(queue, ElapsedNow(), std::move(blockage))) return;
  LogFor("relay").warn("outbox rows are waiting for the broker source={} queue={} error={}", context_.name(), queue,
                       ToStd(cause.message()));
}

}  // namespace penstock::relay::outbox
