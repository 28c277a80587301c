#ifndef PENSTOCK_WORKER_STEPS_SELECT_H_
#define PENSTOCK_WORKER_STEPS_SELECT_H_

#include <string>
#include <variant>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/task.h"
#include "worker/steps/codec.h"

namespace penstock {

// An event that can end TaskContext::Select: a signal, the end of a sleep, or the end of a child.
struct SelectCase {
  struct OnSignal {
    std::string signal;
  };
  struct After {
    absl::Duration duration;
  };

  std::string name;
  std::variant<OnSignal, After, NewTask> event;
};

struct SelectResult {
  std::string case_name = {};
  StepValue value = {};                            // of the signal or the child
  std::string sender = {};                         // of the signal
  steps::DecodeErrorHandler on_decode_error = {};  // for the runtime

  // Decodes the value. An error is handled as in WaitForSignal or Call.
  template <class T>
  absl::StatusOr<T> As() const {
    return steps::Decode<T>(value, on_decode_error);
  }
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_SELECT_H_
