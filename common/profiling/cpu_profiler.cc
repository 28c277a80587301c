#include "common/profiling/cpu_profiler.h"

#include <signal.h>
#include <time.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <set>

#include "absl/strings/numbers.h"
#include "absl/time/clock.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "common/profiling/stack_sampler.h"
#include "common/random.h"
#include "common/status.h"

namespace penstock::profiling {
namespace {

constexpr absl::Duration kSamplePeriod = absl::Milliseconds(10);
// How often samples are collected and new threads are found.
constexpr absl::Duration kCollectInterval = absl::Milliseconds(50);

absl::StatusOr<std::set<pid_t>> ListThreads() {
  std::set<pid_t> threads;
  std::error_code error;
  for (std::filesystem::directory_iterator entry("/proc/self/task", error), end; !error && entry != end;
       entry.increment(error)) {
    if (pid_t id = 0; absl::SimpleAtoi(entry->path().filename().string(), &id)) threads.insert(id);
  }
  if (error) return absl::ErrnoToStatus(error.value(), "cannot list /proc/self/task");
  return threads;
}

// The kernel's encoding, as in pthread_getcpuclockid, which needs a pthread_t.
clockid_t CpuClockOf(pid_t thread) {
  constexpr unsigned kPerThreadSchedulerClock = 6;
  return static_cast<clockid_t>(~static_cast<unsigned>(thread) << 3 | kPerThreadSchedulerClock);
}

// Runs the timers while any profile is subscribed.
class CpuSampler {
 public:
  absl::Status Subscribe(Profile* profile) {
    MutexLock lock(mu_);
    RETURN_IF_ERROR(InstallStackSampler());
    CollectLocked();
    profiles_.insert(profile);
    return absl::OkStatus();
  }

  absl::Status Poll() {
    MutexLock lock(mu_);
    CollectLocked();
    ASSIGN_OR_RETURN(const std::set<pid_t> threads, ListThreads());
    KeepTimersLocked(threads);
    for (const pid_t thread : threads) {
      if (!timers_.contains(thread)) RETURN_IF_ERROR(StartTimerLocked(thread));
    }
    if (timers_.empty()) return absl::UnimplementedError("this system provides no per-thread CPU timers");
    return absl::OkStatus();
  }

  void Unsubscribe(Profile* profile) {
    MutexLock lock(mu_);
    CollectLocked();
    profiles_.erase(profile);
    if (profiles_.empty()) KeepTimersLocked({});
  }

 private:
  void CollectLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    DrainStackSamples([this](const Stack& stack, int64_t periods) ABSL_NO_THREAD_SAFETY_ANALYSIS {
      for (Profile* profile : profiles_) profile->Add(stack, periods, periods * profile->period);
    });
  }

  absl::Status StartTimerLocked(pid_t thread) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    sigevent event = {};
    event.sigev_notify = SIGEV_THREAD_ID;
    event.sigev_signo = SIGPROF;
    event._sigev_un._tid = thread;
    timer_t timer = {};
    if (timer_create(CpuClockOf(thread), &event, &timer) == 0) {
      timers_[thread] = timer;
      // A random phase gives mostly idle threads their share of the samples.
      const itimerspec schedule = {
          .it_interval = absl::ToTimespec(kSamplePeriod),
          .it_value = absl::ToTimespec(kSamplePeriod * RandomFraction() + absl::Nanoseconds(1))};
      if (timer_settime(timer, 0, &schedule, nullptr) == 0) return absl::OkStatus();
    }
    if (errno == EINVAL || errno == ESRCH) return absl::OkStatus();  // the thread has exited
    return absl::ErrnoToStatus(errno, "cannot start a CPU timer for each thread (check ulimit -i)");
  }

  void KeepTimersLocked(const std::set<pid_t>& threads) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    std::erase_if(timers_, [&threads](const auto& entry) {
      if (threads.contains(entry.first)) return false;
      timer_delete(entry.second);
      return true;
    });
  }

  Mutex mu_;
  std::set<Profile*> profiles_ ABSL_GUARDED_BY(mu_);
  std::map<pid_t, timer_t> timers_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

absl::StatusOr<Profile> RecordCpuProfile(absl::Duration duration, const std::function<bool()>& cancelled) {
  static CpuSampler& sampler = *new CpuSampler();  // never destroyed, because a plug-in may call exit
  Profile profile = {.sample_types = {{{"samples", "count"}, {"cpu", "nanoseconds"}}},
                     .period_type = {"cpu", "nanoseconds"},
                     .period = absl::ToInt64Nanoseconds(kSamplePeriod),
                     .start = WallNow()};
  RETURN_IF_ERROR(sampler.Subscribe(&profile));
  const absl::Duration start = ElapsedNow();
  absl::Status status;
  while (profile.duration < duration) {
    status = cancelled() ? absl::CancelledError("the profile was cancelled") : sampler.Poll();
    if (!status.ok()) break;
    absl::SleepFor(std::min(kCollectInterval, duration - profile.duration));
    profile.duration = ElapsedNow() - start;
  }
  sampler.Unsubscribe(&profile);
  RETURN_IF_ERROR(status);
  return profile;
}

}  // namespace penstock::profiling
