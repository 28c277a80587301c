#ifndef PENSTOCK_BROKER_MODEL_TASK_CHECKPOINT_H_
#define PENSTOCK_BROKER_MODEL_TASK_CHECKPOINT_H_

#include <cstddef>
#include <string>

namespace penstock::broker {

// The limit for the follow-up tasks that are stored with one checkpoint or step.
inline constexpr size_t kStoredFollowUpBytes = 1 << 20;

// What a handler has saved for its next run. The core reads neither field.
struct TaskCheckpoint {
  std::string data;
  std::string follow_ups = {};  // a serialized v1::Delivery with only that field

  size_t bytes() const { return data.size() + follow_ups.size(); }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_TASK_CHECKPOINT_H_
