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

// What paused threads wait for.
struct NativeWaits {
  absl::Duration deadline = absl::InfiniteDuration();  // of the earliest timed wait, by ElapsedNow
  bool opaque = false;                                 // a sleep, I/O or a computation, whose end is unknown
  bool locking = false;                                // a contended mutex

  bool timed() const { return deadline != absl::InfiniteDuration(); }
  // Whether a thread can continue without an outcome.
  bool racing() const { return timed() || opaque; }
};

struct ThreadSample {
  Activity activity = Activity::kRunning;
  uint64_t switches = 0;  // of a waiting thread; changes whenever it has run
  NativeWaits waits = {};
  bool operator==(const ThreadSample& other) const { return activity == other.activity && switches == other.switches; }
};

pid_t CurrentThreadId();
ThreadSample SampleThread(pid_t thread);
// Whether another thread was created in this interval of ElapsedNow, is runnable, and has hardly run yet.
bool IsThreadStarting(absl::Duration since, absl::Duration until);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_THREADS_H_
