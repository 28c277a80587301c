#ifndef PENSTOCK_BROKER_CORE_OUTPUT_WRITER_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_WRITER_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "broker/core/output/outcomes.h"
#include "broker/core/output/readers.h"
#include "broker/core/output/records.h"

namespace penstock::broker::output {

// Appends to the stream of a running task. Changes are stored by Flush. A method that fails changes nothing.
class Writer {
 public:
  Writer(CoreContext& context, flows::Journals& journals, Readers& readers, const Lease& lease)
      : context_(context),
        journals_(journals),
        readers_(readers),
        task_(lease.task),
        token_(lease.token),
        attempt_(lease.attempt) {}

  // Call one of these first. Open appends the restart marker if the stream has not seen this lease.
  void Create(const records::TaskRecord& task);
  absl::Status Open(const records::TaskRecord& task);

  const Head& head() const { return head_; }
  Point kept() const { return {head_.kept().after_sequence(), head_.kept().ordinal()}; }
  bool IsReplay(const Write& item) const {
    return item.step.empty() && item.point.ordinal != 0 && item.point <= kept();
  }

  bool has_step_items() const { return !live_steps_.empty(); }
  // Whether this run has replayed other items than the kept ones.
  bool replay_changed() const { return replay_changed_; }

  // OutOfRange: the stream is full. The caller stores the data of a checkpoint.
  absl::Status Apply(const Write& write);
  void KeepForCheckpoint();
  void Flush();
  // Also brings the stored head up to date.
  void FlushHead();

 private:
  absl::Status BeginRun(const records::TaskRecord& task);
  // Gives up the kept items that the next run would not emit in the same way.
  void RollBack(const records::TaskRecord& task, const Outcomes& outcomes);
  void CompareReplay(const Write& item);
  void EndReplay();
  absl::Status AppendItem(const Write& item);
  absl::Status AddDependency(const Write& item);
  void AppendMarker(const std::vector<std::string>& steps);
  Chunk::Entry* AppendEntry(size_t bytes);
  void WriteChunk();
  std::string KeyOf(char kind, uint64_t position) const {
    return context_.keys.OutputPart(TaskId(head_.stream_id()), kind, position);
  }

  CoreContext& context_;
  flows::Journals& journals_;
  Readers& readers_;
  const TaskId task_;
  const FencingToken token_;
  const uint32_t attempt_;

  Head head_;
  bool head_changed_ = false;  // in a way that chunks do not show
  uint64_t stored_bytes_ = 0;  // according to the stored head
  Chunk chunk_;                // not yet written
  size_t chunk_bytes_ = 0;
  bool replay_changed_ = false;
  // The stored dependencies with their keys: by step, and the others in the order of their sequences.
  std::map<std::string, std::string> live_steps_;
  std::vector<std::pair<std::string, Dependency>> sequence_starts_;
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_WRITER_H_
