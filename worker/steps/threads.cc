#include "worker/steps/threads.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <vector>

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

ThreadSample SampleSleeper(pid_t thread) {
  const std::string call = ReadThreadFile(thread, "syscall");
  if (call.starts_with("running") || call.starts_with("-1")) return {Activity::kRunning};
  if (call.empty() && !ThreadExists(thread)) return {Activity::kGone};
  long number = 0;
  unsigned long operation = 0;
  unsigned long value = 0;
  unsigned long timeout = 0;
  if (std::sscanf(call.c_str(), "%ld %*x %lx %lx %lx", &number, &operation, &value, &timeout) != 4) {
    return {Activity::kPaused};
  }
  const bool locks_mutex = operation == FUTEX_WAIT_PRIVATE && value == 2;
  if (number != SYS_futex || locks_mutex) return {Activity::kPaused};
  return {.activity = timeout == 0 ? Activity::kWaiting : Activity::kPaused, .timed = timeout != 0};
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
  if (status.empty()) return {ThreadExists(thread) ? Activity::kPaused : Activity::kGone};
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
