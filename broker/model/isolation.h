#ifndef PENSTOCK_BROKER_MODEL_ISOLATION_H_
#define PENSTOCK_BROKER_MODEL_ISOLATION_H_

// Tasks that are suspected of crashing workers are dispatched as a type of their own, so that they get separate lanes
// and block no other task. The two highest bits of their TypeId say how they are isolated, in memory and on disk.

#include <cstdint>

#include "broker/model/types.h"

namespace penstock::broker {

enum class Isolation : uint8_t {
  kNone = 0,
  kSuspect = 1,  // its worker holds no other suspect
  kAlone = 2,    // its worker holds no other task
};

inline constexpr int kIsolationShift = 30;

inline Isolation IsolationOf(TypeId type) { return static_cast<Isolation>(type.value() >> kIsolationShift); }
inline bool IsSuspect(TypeId type) { return IsolationOf(type) != Isolation::kNone; }
inline TypeId WithoutIsolation(TypeId type) { return TypeId(type.value() & ((1u << kIsolationShift) - 1)); }
inline TypeId WithIsolation(TypeId type, Isolation isolation) {
  return TypeId(WithoutIsolation(type).value() | static_cast<uint32_t>(isolation) << kIsolationShift);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_ISOLATION_H_
