#ifndef PENSTOCK_WORKER_STEPS_THREADS_H_
#define PENSTOCK_WORKER_STEPS_THREADS_H_

// What the threads of this process are doing, according to /proc.

#include <sys/types.h>

#include <cstdint>

#include "absl/time/time.h"

namespace penstock::steps {

enum class Activity {
  kGone,
  kWaiting,  // for another thread, without a timeout
  kPaused,   // in I/O, a timed wait or a contended mutex; also if /proc does not tell
  kRunning,
};

struct ThreadSample {
  Activity activity = Activity::kRunning;
  uint64_t switches = 0;  // of a waiting thread; changes whenever it has run
  bool timed = false;     // it waits for another thread, with a timeout
  bool operator==(const ThreadSample&) const = default;
};

pid_t CurrentThreadId();
ThreadSample SampleThread(pid_t thread);
// Whether another thread was created in this interval of ElapsedNow, is runnable, and has hardly run yet.
bool IsThreadStarting(absl::Duration since, absl::Duration until);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_THREADS_H_
