#ifndef PENSTOCK_WORKER_STOP_SIGNALS_H_
#define PENSTOCK_WORKER_STOP_SIGNALS_H_

#include <signal.h>

#include <array>

#include "absl/status/status.h"

namespace penstock {

// Catches SIGTERM and SIGINT for Worker::Run, from Install until it is destroyed.
class StopSignals {
 public:
  StopSignals() = default;
  ~StopSignals();
  StopSignals(const StopSignals&) = delete;
  StopSignals& operator=(const StopSignals&) = delete;

  // FailedPrecondition: another instance is installed.
  absl::Status Install(bool exit_on_second);
  // Waits for the next signal and returns its number, or 0 after Wake.
  int Next() const;
  void Wake() const;

 private:
  std::array<int, 2> pipe_ = {-1, -1};
  bool installed_ = false;
  struct sigaction previous_term_ = {};
  struct sigaction previous_int_ = {};
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_STOP_SIGNALS_H_
