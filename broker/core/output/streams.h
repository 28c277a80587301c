#ifndef PENSTOCK_BROKER_CORE_OUTPUT_STREAMS_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_STREAMS_H_

#include <cstdint>
#include <memory>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "broker/core/output/collector.h"
#include "broker/core/output/readers.h"
#include "broker/core/output/writer.h"
#include "broker/core/tasks/lifecycle.h"

namespace penstock::broker::output {

// The entry point of output streams; README.md describes the design.
class Streams {
 public:
  Streams(CoreContext& context, Lifecycle& lifecycle, Watchers& watchers, flows::Journals& journals)
      : context_(context), lifecycle_(lifecycle), journals_(journals), readers_(context, watchers) {}

  Collector& collector() { return collector_; }
  size_t reader_count() const { return readers_.size(); }

  absl::StatusOr<EmitReply> Emit(const EmitCommand& command);
  absl::StatusOr<FollowReply> Follow(Ticket ticket, TaskSnapshot snapshot);
  void Unfollow(Ticket ticket);
  // Makes the task's readers reconnect, which checks their permissions again.
  void QueueChanged(TaskId task);
  // FailedPrecondition if the task, which has no durable steps yet, has both output and a checkpoint.
  absl::Status CheckFirstStep(const Lease& lease);
  // Lets a repair detect the loss of items that no later run emits again.
  void StepApplied(TaskId task);

  // The following are for tasks with TaskRecord.has_output.
  void Delivered(Lease* lease);
  // For a checkpoint that did not come through the stream. False: a newer one is stored, or the task has steps.
  bool AcceptCheckpoint(Lease* lease);
  // Returns a warning for the task's log, or an empty string.
  std::string AttemptEnded(const Lease& lease, bool completed);
  void Deleted(TaskId task, Lifecycle::Forgetting why);
  // Gives a task the stream of the task that it replaces, which was deleted by the same command.
  void Inherit(TaskId task, Head head);

 private:
  // Creates the stream if the task has none.
  absl::StatusOr<Writer*> WriterOf(Lease* lease);
  // Empty for a task without a stored record.
  absl::StatusOr<records::TaskRecord> ReadRecord(const Lease& lease);
  // InvalidArgument if the task has durable steps, which cannot be combined with both output and a checkpoint.
  absl::Status CheckHasNoSteps(const Lease& lease);
  absl::Status CheckCheckpoint(const Lease& lease, const Writer& writer);
  absl::Status Apply(const QueueState* queue, const Batch& batch, EmitReply* reply);
  absl::Status ApplyWrites(Lease* lease, const Batch& batch, Writer* writer, EmitReply* reply);
  void ReportUnreadable(TaskId task, const absl::Status& status);

  CoreContext& context_;
  Lifecycle& lifecycle_;
  flows::Journals& journals_;
  Readers readers_;
  Collector collector_{context_};
  absl::flat_hash_map<TaskId, std::unique_ptr<Writer>> writers_;  // of running tasks, loaded on demand
  absl::flat_hash_map<TaskId, TaskId> held_streams_;              // of expired tasks that still have readers
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_STREAMS_H_
