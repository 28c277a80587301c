#ifndef PENSTOCK_BROKER_MODEL_PRECEDENCE_H_
#define PENSTOCK_BROKER_MODEL_PRECEDENCE_H_

// Within a priority and group, the tasks of started workflows overtake tasks of a lower precedence. Bits 24 to 27 of a
// task's TypeId hold its precedence, in memory and on disk, so each precedence has separate lanes.
//
// A producer's task has precedence 0. The first steps of a graph inherit the precedence with which the graph was
// enqueued. Every other child gets one more than its parent was enqueued with.

#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker {

inline constexpr int kPrecedenceShift = 24;
// The precedence of a started workflow itself, which no child reaches.
inline constexpr uint32_t kStartedPrecedence = 15;
// How many tasks may overtake the oldest task, which prevents starvation.
inline constexpr uint32_t kMaxOvertakes = 15;

// Started handlers have flows::kStepsLabel instead of these bits; CoreState::PrecedenceOf considers both.
inline uint32_t PrecedenceBits(TypeId type) { return type.value() >> kPrecedenceShift & kStartedPrecedence; }
inline TypeId WithPrecedence(TypeId type, uint32_t precedence) {
  return TypeId((type.value() & ~(kStartedPrecedence << kPrecedenceShift)) | precedence << kPrecedenceShift);
}
// Bit 28 marks a workflow whose steps take from rate limits with a unit. Its runs pass those limits, so it needs
// separate lanes too.
inline constexpr uint32_t kStepCostsBit = 1U << 28;
inline bool HasStepCosts(TypeId type) { return (type.value() & kStepCostsBit) != 0; }
inline TypeId WithStepCosts(TypeId type, bool has) {
  return TypeId(has ? type.value() | kStepCostsBit : type.value() & ~kStepCostsBit);
}
// The id of the TypeRecord, without these bits and isolation.
inline TypeId RegisteredType(TypeId type) { return TypeId(type.value() & ((1U << kPrecedenceShift) - 1)); }

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_PRECEDENCE_H_
