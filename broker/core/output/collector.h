#ifndef PENSTOCK_BROKER_CORE_OUTPUT_COLLECTOR_H_
#define PENSTOCK_BROKER_CORE_OUTPUT_COLLECTOR_H_

#include <cstddef>
#include <string>
#include <utility>

#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::output {

// Deletes the streams of deleted tasks, with bounded work per step.
class Collector {
 public:
  explicit Collector(CoreContext& context) : context_(context) {}

  absl::Status Restore();
  void Add(TaskId stream, Time due);
  // Has no effect unless the stream is waiting to be deleted.
  void Reschedule(TaskId stream, Time due);
  void Remove(TaskId stream);
  // Makes all streams due.
  void Hurry();
  // Lets the next step delete more, so that deletions keep up with writes.
  void AddCredit(size_t keys) { credit_ += next_due_ <= context_.now.wall ? keys : 0; }

  Time next_due() const { return next_due_; }
  bool idle() const { return next_due_ == kNever; }
  void Tick();

 private:
  struct Garbage {
    Time due = 0;
    std::string next_key;  // so that no scan passes over deleted keys
  };

  // Returns whether the stream is gone.
  absl::StatusOr<bool> DeleteParts(TaskId stream, size_t* budget);
  void Schedule(TaskId stream, Time due);

  CoreContext& context_;
  absl::flat_hash_map<TaskId, Garbage> garbage_;
  absl::btree_set<std::pair<Time, TaskId>> by_due_;
  Time next_due_ = kNever;
  size_t credit_ = 0;
};

}  // namespace penstock::broker::output

#endif  // PENSTOCK_BROKER_CORE_OUTPUT_COLLECTOR_H_
