#include "worker/steps/threads.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <ctime>
#include <string>
#include <string_view>
#include <vector>

#include "common/clock.h"

namespace penstock::steps {
namespace {

// Empty if the file is unreadable.
std::string ReadThreadFile(pid_t thread, const char* name) {
  const std::string path = "/proc/self/task/" + std::to_string(thread) + "/" + name;
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return "";
  char bytes[8192];
  const ssize_t size = read(file, bytes, sizeof bytes);
  close(file);
  return {bytes, size > 0 ? static_cast<size_t>(size) : 0};
}

const char* TextAfter(const std::string& text, std::string_view label) {
  const size_t at = text.rfind(label);
  return at == std::string::npos ? "" : text.c_str() + at + label.size();
}

bool ThreadExists(pid_t thread) { return syscall(SYS_tgkill, getpid(), thread, 0) == 0 || errno != ESRCH; }

constexpr ThreadSample kOpaquePause = {.activity = Activity::kPaused, .waits = {.opaque = true}};

// Reads the timeout argument of a futex call through /proc, which is safe even if its thread has exited.
ThreadSample SampleTimedWait(unsigned long operation, unsigned long address) {
  if ((static_cast<int>(operation) & FUTEX_CMD_MASK) != FUTEX_WAIT_BITSET) return kOpaquePause;  // a relative timeout
  const int memory = open("/proc/self/mem", O_RDONLY | O_CLOEXEC);
  if (memory < 0) return kOpaquePause;
  timespec until = {};
  const ssize_t size = pread(memory, &until, sizeof until, static_cast<off_t>(address));
  close(memory);
  if (size != sizeof until) return kOpaquePause;
  timespec now = {};
  clock_gettime((operation & FUTEX_CLOCK_REALTIME) != 0 ? CLOCK_REALTIME : CLOCK_MONOTONIC, &now);
  const absl::Duration left = absl::DurationFromTimespec(until) - absl::DurationFromTimespec(now);
  return {.activity = Activity::kPaused, .waits = {.deadline = ElapsedNow() + left}};
}

ThreadSample SampleSleeper(pid_t thread) {
  const std::string call = ReadThreadFile(thread, "syscall");
  if (call.starts_with("running") || call.starts_with("-1")) return {Activity::kRunning};
  if (call.empty() && !ThreadExists(thread)) return {Activity::kGone};
  long number = 0;
  unsigned long operation = 0;
  unsigned long value = 0;
  unsigned long timeout = 0;
  if (std::sscanf(call.c_str(), "%ld %*x %lx %lx %lx", &number, &operation, &value, &timeout) != 4) {
    return kOpaquePause;
  }
  if (number != SYS_futex) return kOpaquePause;
  if (operation == FUTEX_WAIT_PRIVATE && value == 2) return {.activity = Activity::kPaused, .waits = {.locking = true}};
  if (timeout == 0) return {Activity::kWaiting};
  const ThreadSample sample = SampleTimedWait(operation, timeout);
  // The argument was valid only if the thread is still in the call.
  return ReadThreadFile(thread, "syscall") == call ? sample : ThreadSample{Activity::kRunning};
}

// Oldest first.
std::vector<pid_t> ListThreads() {
  std::vector<pid_t> threads;
  DIR* const directory = opendir("/proc/self/task");
  if (directory == nullptr) return threads;
  while (const dirent* entry = readdir(directory)) {
    if (const pid_t thread = std::atoi(entry->d_name)) threads.push_back(thread);
  }
  closedir(directory);
  return threads;
}

}  // namespace

pid_t CurrentThreadId() {
  thread_local const auto id = static_cast<pid_t>(syscall(SYS_gettid));
  return id;
}

ThreadSample SampleThread(pid_t thread) {
  const std::string status = ReadThreadFile(thread, "status");
  if (status.empty()) return ThreadExists(thread) ? kOpaquePause : ThreadSample{Activity::kGone};
  if (*TextAfter(status, "\nState:\t") != 'S') return {Activity::kRunning};
  const ThreadSample sample = SampleSleeper(thread);
  if (sample.activity != Activity::kWaiting) return sample;
  return {sample.activity, std::strtoull(TextAfter(status, "\nvoluntary_ctxt_switches:"), nullptr, 10)};
}

bool IsThreadStarting(absl::Duration since, absl::Duration until) {
  const absl::Duration tick = absl::Seconds(1) / sysconf(_SC_CLK_TCK);
  const std::vector<pid_t> threads = ListThreads();
  for (auto thread = threads.rbegin(); thread != threads.rend(); ++thread) {
    char state = 0;
    long user = 0;
    long system = 0;
    long long start = 0;
    if (std::sscanf(TextAfter(ReadThreadFile(*thread, "stat"), ") "),
                    "%c %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %ld %ld %*s %*s %*s %*s %*s %*s %lld", &state, &user,
                    &system, &start) != 4) {
      continue;
    }
    if ((start + 1) * tick < since) break;
    if (state != 'S' && start * tick <= until && user + system <= 1 && *thread != CurrentThreadId()) return true;
  }
  return false;
}

}  // namespace penstock::steps
