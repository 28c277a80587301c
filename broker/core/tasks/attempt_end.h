#ifndef PENSTOCK_BROKER_CORE_TASKS_ATTEMPT_END_H_
#define PENSTOCK_BROKER_CORE_TASKS_ATTEMPT_END_H_

// How an attempt can end. The table in ../README.md shows what each way means for the features.

#include <cstdint>
#include <string_view>

#include "broker/core/command.h"

namespace penstock::broker {

struct AttemptEnd {
  enum Kind : uint8_t {
    kCompleted,
    kFailed,  // also a rejection, and an expired pull lease
    kSnoozed,
    kSuspended,  // on steps or a callback
    kStopped,
    kStoppedAgain,  // in the same way as before
    kReleased,
    kRecalled,  // the delivery is undone
    kCancelled,
    kLost,
    kLostWithoutRetry,  // the task may start only once
    kGraphFailed,
  };

  Kind kind;
  std::string_view worker = {};
  ErrorText error = {};
  // The lease's holder has reported this end, and may repeat the report. Otherwise the broker has decided it.
  bool reported = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_TASKS_ATTEMPT_END_H_
