#ifndef PENSTOCK_COMMON_MUTEX_H_
#define PENSTOCK_COMMON_MUTEX_H_

// std::mutex with the annotations that clang's -Wthread-safety checks. Not absl::Mutex: ThreadSanitizer reports correct
// uses of Debian's build of it as races.

#include <pthread.h>
#include <time.h>

#include <algorithm>
#include <mutex>

#include "absl/base/thread_annotations.h"
#include "absl/time/time.h"

namespace penstock {

class ABSL_LOCKABLE Mutex {
 public:
  void Lock() ABSL_EXCLUSIVE_LOCK_FUNCTION() { mutex_.lock(); }
  void Unlock() ABSL_UNLOCK_FUNCTION() { mutex_.unlock(); }

 private:
  friend class CondVar;
  std::mutex mutex_;
};

class ABSL_SCOPED_LOCKABLE MutexLock {
 public:
  explicit MutexLock(Mutex& mutex) ABSL_EXCLUSIVE_LOCK_FUNCTION(mutex) : mutex_(mutex) { mutex_.Lock(); }
  ~MutexLock() ABSL_UNLOCK_FUNCTION() { mutex_.Unlock(); }
  MutexLock(const MutexLock&) = delete;
  MutexLock& operator=(const MutexLock&) = delete;

 private:
  Mutex& mutex_;
};

// Waits are always in a loop over the condition: a wake-up may be spurious. Not std::condition_variable: its timed
// waits either go by the clock that people set, or call what ThreadSanitizer of clang 14 does not know.
class CondVar {
 public:
  CondVar() {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&condition_, &attributes);
    pthread_condattr_destroy(&attributes);
  }
  ~CondVar() { pthread_cond_destroy(&condition_); }
  CondVar(const CondVar&) = delete;
  CondVar& operator=(const CondVar&) = delete;

  void Wait(Mutex& mutex) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    pthread_cond_wait(&condition_, mutex.mutex_.native_handle());
  }
  // Waits for so long at most, and for an hour at most; setting the machine's clock changes nothing about it. The time
  // for which the machine is suspended does not count, unlike in ElapsedNow. Returns false if the time ran out.
  bool WaitFor(Mutex& mutex, absl::Duration timeout) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    timespec until;
    clock_gettime(CLOCK_MONOTONIC, &until);
    until =
        absl::ToTimespec(absl::DurationFromTimespec(until) + std::clamp(timeout, absl::ZeroDuration(), absl::Hours(1)));
    return pthread_cond_timedwait(&condition_, mutex.mutex_.native_handle(), &until) == 0;
  }
  void Signal() { pthread_cond_signal(&condition_); }
  void SignalAll() { pthread_cond_broadcast(&condition_); }

 private:
  pthread_cond_t condition_;
};

}  // namespace penstock

#endif  // PENSTOCK_COMMON_MUTEX_H_
