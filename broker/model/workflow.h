#ifndef PENSTOCK_BROKER_MODEL_WORKFLOW_H_
#define PENSTOCK_BROKER_MODEL_WORKFLOW_H_

// Limits and value types of workflows, shared by the API and the core.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "broker/model/types.h"

namespace penstock::broker::flows {

inline constexpr int kMaxSteps = 1'000;
inline constexpr size_t kMaxGraphBytes = 1 << 20;
inline constexpr uint32_t kMaxChildren = 1'000'000;  // of one fan-out
inline constexpr uint32_t kPageChildren = 1'000;
inline constexpr size_t kPageBytes = 2 << 20;
inline constexpr uint8_t kMaxDepth = 16;
inline constexpr int kMaxUnreadSignals = 100;
inline constexpr size_t kMaxSignalBytes = 64 << 10;
inline constexpr int kMaxListedCompensated = 100;  // by one bulk retry

// Reserved lines of a LabelText. Users cannot write them, because "~" is invalid in a label.
// The only label of a graph's type. No worker has it, so the core takes these tasks.
inline constexpr std::string_view kGraphLabel = "~graph=yes";
// Required by a task whose handler has stored a step, and given to sessions with Hello.durable_steps.
inline constexpr std::string_view kStepsLabel = "~durable-steps=yes";

// The due time of a task that is blocked without a deadline. It is in the year 6536, and unlike kNever it is valid for
// a timer and for the holder of a FIFO key.
inline constexpr Time kIndefinite = Time{1} << 57;

// The numbers are stored and equal penstock.v1.StopReason.
enum class StopReason : uint8_t { kNone = 0, kMismatch = 1, kInvalidStep = 2 };
inline constexpr size_t kMaxStopStepBytes = 256;
inline constexpr size_t kMaxStopMessageBytes = 1 << 10;

// Where a child reports its end.
struct ParentLink {
  uint64_t task = 0;  // 0: the task has no parent
  uint32_t step = 0;  // StepRecord.id
  uint32_t index = 0;

  friend bool operator==(const ParentLink&, const ParentLink&) = default;
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_MODEL_WORKFLOW_H_
