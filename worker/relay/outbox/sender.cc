#include "worker/relay/outbox/sender.h"

#include <algorithm>
#include <atomic>
#include <cstdio>
#include <optional>
#include <thread>
#include <utility>

#include "absl/functional/function_ref.h"
#include "client/call_status.h"
#include "common/status.h"
#include "common/status_details.h"
#include "worker/relay/outbox/cursor_value.h"

namespace penstock::relay::outbox {
namespace {

constexpr size_t kRequestsInFlightMax = 16;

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

// Also takes the later rows of its FIFO key out of the batch. They stay pending.
RowError TakeInvalidRow(size_t index, const absl::Status& error, Batch* batch) {
  RowError row = {batch->keys[index], std::string(error.message()), batch->queue};
  if (row.message.starts_with("tasks[")) row.message.replace(0, row.message.find(']') + 1, "task");
  if (row.message.empty()) row.message = error.ToString();
  const std::string key = batch->tasks[index].options.key;
  size_t kept = index;
  for (size_t i = index + 1; i < batch->keys.size(); ++i) {
    if (!key.empty() && batch->tasks[i].options.key == key) continue;
    batch->keys[kept] = std::move(batch->keys[i]);
    batch->tasks[kept++] = std::move(batch->tasks[i]);
  }
  batch->keys.resize(kept);
  batch->tasks.resize(kept);
  return row;
}

absl::Status EnqueueFirstRows(SourceContext& context, const std::string& identity, const Batch& batch, size_t count,
                              SendResult* result) {
  std::vector<RowKey> keys(batch.keys.data(), batch.keys.data() + count);
  SourceCursor cursor = {.queue = batch.queue, .name = context.name(), .version = batch.cursor_version};
  cursor.value = EncodeCursorValue(identity, &keys);
  cursor.description = DescribeCursor(keys.back().id, batch.number);
  std::vector<NewTask> tasks(batch.tasks.data(), batch.tasks.data() + keys.size());
  for (const NewTask& task : tasks) cursor.uids.push_back(task.options.tags.back());  // see RowConverter
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context.client().AdvanceCursor(cursor, std::move(tasks)));
  context.CountEnqueued(keys.size());
  result->cursor_version = advanced.version;
  result->enqueued = std::move(keys);
  return absl::OkStatus();
}

SendResult SendBatch(SourceContext& context, const std::string& identity, Batch batch) {
  SendResult result;
  result.queue = batch.queue;
  size_t count = batch.keys.size();
  while (count > 0 && !context.stopping()) {
    const absl::Status status = EnqueueFirstRows(context, identity, batch, count, &result);
    if (status.ok()) break;
    if (const std::optional<size_t> index = FindInvalidTask(status, batch.tasks, count)) {
      result.rejected.push_back(TakeInvalidRow(*index, status, &batch));
      count = std::min(count - 1, batch.keys.size());
    } else if (count > 1 && SmallerBatchMayPass(status)) {
      if (absl::IsResourceExhausted(status) && !MessageMaxIn(status)) result.pressure = status;
      count /= 2;
    } else {
      result.cursor_unknown = true;
      if (!absl::IsAborted(status)) result.pressure = status;  // Aborted: another relay was faster
      break;
    }
  }
  return result;
}

absl::StatusOr<SourceCursor> ReadCursorWithoutSeek(SourceContext& context, const std::string& queue) {
  if (context.stopping()) return absl::CancelledError("the relay is stopping");
  ASSIGN_OR_RETURN(SourceCursor cursor, context.ReadCursor(queue));
  if (!cursor.seek) return cursor;
  cursor.seek_error =
      "an outbox has no position, because relayed rows are deleted; delete rows to skip them, or insert them again to "
      "repeat them";
  ASSIGN_OR_RETURN(const AdvancedCursor advanced, context.client().AdvanceCursor(cursor, {}));
  cursor.version = advanced.version;
  return cursor;
}

void RunConcurrently(size_t count, absl::FunctionRef<void(size_t)> request) {
  std::atomic<size_t> next = 0;
  const auto run = [&] {
    for (size_t i = next++; i < count; i = next++) request(i);
  };
  std::vector<std::thread> threads;
  while (threads.size() + 1 < std::min(count, kRequestsInFlightMax)) threads.emplace_back(run);
  run();
  for (std::thread& thread : threads) thread.join();
}

}  // namespace

std::vector<SendResult> SendBatches(SourceContext& context, const std::string& identity, std::vector<Batch> batches) {
  std::vector<SendResult> results(batches.size());
  RunConcurrently(batches.size(), [&](size_t i) { results[i] = SendBatch(context, identity, std::move(batches[i])); });
  return results;
}

std::vector<absl::StatusOr<SourceCursor>> ReadCursors(SourceContext& context, std::span<const std::string> queues) {
  std::vector<absl::StatusOr<SourceCursor>> cursors(queues.size());
  RunConcurrently(queues.size(), [&](size_t i) { cursors[i] = ReadCursorWithoutSeek(context, queues[i]); });
  return cursors;
}

}  // namespace penstock::relay::outbox
