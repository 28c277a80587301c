#ifndef PENSTOCK_WORKER_FOLLOW_UPS_H_
#define PENSTOCK_WORKER_FOLLOW_UPS_H_

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "common/mutex.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock {

// Limits of what one completion enqueues. As many tasks as the API takes; and as many bytes as fit, together with a
// result of 1 MiB and the frame's other parts, into a message of 4 MiB (the broker's limits.message).
inline constexpr size_t kFollowUpsMax = 1'000;
inline constexpr size_t kFollowUpBytesMax = 2 << 20;
// Of the tasks that a checkpoint or a step stores.
inline constexpr size_t kStoredFollowUpBytesMax = 1 << 20;

inline constexpr char kFollowUpLimitPayload[] = "penstock.dev/FollowUpLimit";

// A ResourceExhausted status that rejects the task, because a retry would repeat its work and exceed the limit again.
inline absl::Status FollowUpLimitError(const std::string& message) {
  absl::Status status = absl::ResourceExhaustedError(message);
  status.SetPayload(kFollowUpLimitPayload, absl::Cord());
  return status;
}

// Tasks that a handler enqueues with its completion, as they go on the wire. The list only grows. Not thread-safe,
// except that a FollowUpPrefix can be read meanwhile.
struct FollowUps {
  std::vector<v1::TaskSpec> tasks;
  size_t bytes = 0;      // of all tasks, encoded
  size_t inherited = 0;  // how many of the first tasks an earlier run has stored with its checkpoint
  mutable Mutex growth_mu;
  // Until a run has read its checkpoint, it may repeat the inherited tasks in their order.
  size_t repeated = 0;
  std::atomic<bool> may_repeat = true;

  void EndRepeats() { may_repeat = false; }  // thread-safe

  // Precedes Add.
  void Inherit(v1::TaskSpec task) {
    bytes += task.ByteSizeLong();
    tasks.push_back(std::move(task));
    ++inherited;
  }

  // ResourceExhausted says which limit the task would go over; then it is not added.
  absl::Status Add(v1::TaskSpec task) {
    if (repeated < inherited && may_repeat) {
      const auto identity = [](const v1::TaskSpec& spec) {
        return std::tie(spec.queue(), spec.type(), spec.payload(), spec.key(), spec.group(), spec.unique_key().key());
      };
      // A repeated upload has another ID.
      const auto same_file = [](const v1::TaskFile& a, const v1::TaskFile& b) {
        return a.name() == b.name() && a.sha256() == b.sha256();
      };
      const v1::TaskSpec& stored = tasks[repeated++];
      if (identity(task) == identity(stored) && std::equal(task.files().begin(), task.files().end(),
                                                           stored.files().begin(), stored.files().end(), same_file)) {
        return absl::OkStatus();
      }
      EndRepeats();
    }
    if (tasks.size() >= kFollowUpsMax) {
      return FollowUpLimitError(fmt::format(
          "a handler can enqueue at most {} tasks; use context.Map, or a client's EnqueueAll", kFollowUpsMax));
    }
    const size_t size = task.ByteSizeLong();
    if (bytes + size > kFollowUpBytesMax) {
      return FollowUpLimitError(fmt::format(
          "a handler can enqueue at most {} bytes of tasks, would enqueue {}; pass large data in files, or use "
          "context.Map or a client's EnqueueAll",
          kFollowUpBytesMax, bytes + size));
    }
    bytes += size;
    MutexLock lock(growth_mu);
    tasks.push_back(std::move(task));
    return absl::OkStatus();
  }
};

// The first follow-up tasks of a run, which a checkpoint stores.
struct FollowUpPrefix {
  std::shared_ptr<const FollowUps> list = {};  // may be null if `count` is 0
  size_t count = 0;
  size_t bytes = 0;  // of these tasks, encoded

  // An upper bound of their size as a repeated field.
  size_t FieldBytes() const {
    constexpr size_t kTagAndLength = 5;
    return bytes + kTagAndLength * count;
  }
  void CopyTo(google::protobuf::RepeatedPtrField<v1::TaskSpec>* field) const {
    if (count == 0) return;
    MutexLock lock(list->growth_mu);
    for (size_t i = 0; i < count; ++i) *field->Add() = list->tasks[i];
  }
};

struct SavedCheckpoint {
  std::string data;
  FollowUpPrefix follow_ups;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_FOLLOW_UPS_H_
