#ifndef PENSTOCK_BROKER_API_TASKS_TASK_READER_H_
#define PENSTOCK_BROKER_API_TASKS_TASK_READER_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "broker/api/fields.h"
#include "broker/core/effects.h"
#include "broker/storage/block_outline.h"
#include "broker/storage/history.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "broker/storage/store.h"
#include "broker/storage/task_block.h"
#include "penstock/v1/task.pb.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::broker {

// When a dead letter is shown as the dead task that it is for its callers, instead of as it is in its dead-letter
// queue.
enum class AsFailed : uint8_t { kNo, kOnceCompleted, kAlways };

// Which costly parts of a task to read.
struct TaskParts {
  bool payload = false;
  bool attempts = false;
  bool result = false;
  AsFailed as_failed = AsFailed::kNo;
  bool files = false;  // the lists of inputs and outputs, which `result` includes
  // In place of `payload`: its size, and at least its first kPayloadPreviewBytes.
  bool preview = false;
};
inline constexpr TaskParts kOutcomeParts = {.attempts = true, .result = true, .as_failed = AsFailed::kAlways};

// When something is read: in partition time, as the store has it, which is shown with `wall_offset` added.
struct ReadingTime {
  // Implicit: a time alone has no offset. NOLINTNEXTLINE(google-explicit-constructor)
  ReadingTime(Time partition_now, Span offset = 0) : now(partition_now), wall_offset(offset) {}
  Time now;
  Span wall_offset;
};

// Puts tasks together from what the core said of them and one snapshot of the store, taken after the core's answer was
// committed. Made for one job, used by one thread of the read pool. Nothing here changes anything.
class TaskReader {
 public:
  // REQUIRES: store is not null.
  TaskReader(std::unique_ptr<StoreReader> store, uint8_t partition, ReadingTime time)
      : store_(std::move(store)), keys_(partition), time_(time) {}

  // NotFound: no such task, or it is finished and forgotten. DataLoss names the task.
  absl::Status Read(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out);
  // A task of which only the store knows.
  absl::Status ReadStored(TaskId task, const TaskParts& parts, v1::Task* out);
  // The task as its block has it, without later changes. False: the block or the task's queue is gone.
  absl::StatusOr<bool> ReadAsEnqueued(TaskId task, const TaskParts& parts, v1::Task* out);
  // A finished task out of a history record, `bucket` being the record's.
  absl::Status ReadFinished(const FinishedTask& finished, uint32_t bucket, const TaskParts& parts, v1::Task* out);

  // Whether the task's spec was updated, moved or replaced since its enqueue.
  absl::StatusOr<bool> IsChanged(TaskId task) const;
  // The last of its attempts that have ended; none: none has.
  absl::StatusOr<std::optional<records::AttemptRecord>> LastAttempt(TaskId task) const;
  // In partition time. 0: the task is not stopped.
  absl::StatusOr<Time> LastStopTime(TaskId task) const;
  // Sets Task.last_error, if that attempt failed or was lost.
  absl::Status ReadLastError(TaskId task, v1::Task* out) const;

  // Log lines after a position. A task without any has none.
  absl::Status ReadLog(TaskId task, uint64_t after_position, v1::ListTaskLogLinesResponse* out);

  // The block, or its outline if that is enough. Valid until the next read. NotFound: all its tasks are finished.
  absl::StatusOr<const BlockOutline*> Block(BlockId block, bool with_payloads);
  // For tasks in no particular order: keeps the blocks that are read from now on, up to a limit.
  void KeepBlocks() { room_for_blocks_ = kept_blocks_.empty() ? kKeptBlockBytesMax : room_for_blocks_; }
  // Saves reading a block that the caller has from this snapshot.
  void UseBlock(std::shared_ptr<const TaskBlock> block) { last_block_ = {std::move(block)}; }

  // Whether tasks of this type are the roots of graphs.
  absl::StatusOr<bool> IsGraph(TypeId type);
  absl::StatusOr<bool> HasName(TypeId type, std::string_view name);

  const StoreReader& store() const { return *store_; }
  const Keys& keys() const { return keys_; }
  Time now() const { return time_.now; }
  Time wall_now() const { return ToWall(time_.now); }
  Time ToWall(Time stored) const { return stored + time_.wall_offset; }

 private:
  absl::Status ReadParts(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out);
  // False: there is no record.
  absl::StatusOr<bool> FillFromRecord(TaskId task, const TaskParts& parts, v1::Task* out);
  // All but its result.
  absl::Status ShowRecord(TaskId task, const records::TaskRecord& record, const TaskParts& parts, v1::Task* out);
  absl::Status ShowDeadLetter(const records::TaskRecord& record, const TaskParts& parts, v1::Task* out);
  absl::StatusOr<bool> FillFromBlock(TaskId task, const TaskParts& parts, v1::Task* out);
  // Of a task that was changed since its enqueue.
  absl::Status FillFromChange(TaskId task, const records::TaskRecord& record, const TaskParts& parts, v1::Task* out);
  static absl::Status FillSpec(std::string_view spec, const TaskParts& parts, v1::Task* out);
  absl::StatusOr<bool> FillFromHistory(TaskId task, const std::vector<HistoryAddress>& addresses,
                                       const TaskParts& parts, v1::Task* out);
  void Show(Time stored, google::protobuf::Timestamp* out) const { SetTimestamp(ToWall(stored), out); }
  void ShowAttempt(const records::AttemptRecord& record, v1::Attempt* out) const;
  void ShowProgress(const records::TaskRecord::Progress& progress, v1::Task* out) const;
  void FillRunning(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out);
  void FillEnd(const TaskSnapshot& snapshot, const TaskParts& parts, v1::Task* out);
  absl::Status FillNames(QueueId queue, TypeId type, uint32_t priority, v1::Task* out);
  // The tasks of a deleted queue are hidden until the core has removed them.
  absl::Status CheckQueueExists(TaskId task, QueueId queue);
  // Lives as long as this.
  absl::StatusOr<const records::QueueRecord*> Queue(QueueId queue);
  // Valid until the next call.
  absl::StatusOr<const records::TypeRecord*> Type(TypeId type);

  const std::unique_ptr<StoreReader> store_;
  const Keys keys_;
  const ReadingTime time_;
  BlockOutline core_block_;  // TaskSnapshot::block
  // A list meets the same few again and again.
  BlockOutline last_block_;
  static constexpr size_t kKeptBlockBytesMax = 8 << 20;
  size_t room_for_blocks_ = 0;
  absl::flat_hash_map<BlockId, std::shared_ptr<const TaskBlock>> kept_blocks_;
  absl::flat_hash_map<QueueId, std::unique_ptr<records::QueueRecord>> queues_;
  absl::flat_hash_map<TypeId, records::TypeRecord> types_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_TASK_READER_H_
