#ifndef PENSTOCK_BROKER_CORE_SUMMARIES_SUMMARIES_H_
#define PENSTOCK_BROKER_CORE_SUMMARIES_SUMMARIES_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "broker/storage/block_summary.h"
#include "broker/storage/task_block.h"

namespace penstock::broker {

struct CoreContext;

// Writes, updates and deletes block summaries. The newest is in memory until it is full or due. A crash loses it,
// which leaves its blocks without a summary.
class BlockSummaries {
 public:
  explicit BlockSummaries(CoreContext& context) : context_(context) {}

  // REQUIRES: the block follows the previous one.
  void Add(const TaskBlock& block);
  // The task is in this queue from now on.
  void NoteMove(TaskId task, QueueId queue);
  // The summary that is not stored yet. Empty: there is none.
  std::string EncodeOpen() const { return open_.count == 0 ? "" : open_.Encode(); }
  // When to call StoreOpen.
  Time next_due() const;
  void StoreOpen();
  // The broker is about to stop.
  void StopLingering() { linger_ = 0; }

  // Deletes some summaries of which no task remains. Returns false if it should be called again at once.
  bool Sweep();

 private:
  absl::Status UpdateStored(uint64_t block, QueueId queue);
  // Adds what it has read to `bytes`.
  absl::StatusOr<bool> HasTasks(const BlockSummary& summary, size_t* bytes) const;

  CoreContext& context_;
  BlockSummary open_;
  Span linger_ = kSecond;
  std::pair<uint64_t, QueueId> last_move_;
  std::string sweep_cursor_;
  size_t owed_checks_ = 0;  // keeps the sweep faster than new summaries
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_SUMMARIES_SUMMARIES_H_
