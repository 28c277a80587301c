#include "worker/stop_signals.h"

#include <fcntl.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>

namespace penstock {
namespace {

// Signals reach Run through a pipe, whichever thread they hit: the program may have made threads before, with any
// signal mask, and programs that handlers start must not inherit a changed one.
std::atomic<int> signal_pipe = -1;
std::atomic<int> signal_count = 0;
std::atomic<bool> second_signal_exits = false;
std::atomic<pid_t> signal_owner = 0;

void OnSignal(int number) {
  if (getpid() != signal_owner) {
    // A handler has forked. The child's signal must end the child, not drain the worker through the shared pipe.
    signal(number, SIG_DFL);
    raise(number);
    return;
  }
  const int saved = errno;
  if (signal_count.fetch_add(1) > 0 && second_signal_exits) _exit(128 + number);
  const char byte = static_cast<char>(number);
  [[maybe_unused]] const ssize_t written = write(signal_pipe.load(), &byte, 1);
  errno = saved;
}

}  // namespace

absl::Status StopSignals::Install(bool exit_on_second) {
  if (pipe2(pipe_.data(), O_CLOEXEC) != 0) return absl::ErrnoToStatus(errno, "cannot create the signal pipe");
  int none = -1;
  if (!signal_pipe.compare_exchange_strong(none, pipe_[1])) {
    return absl::FailedPreconditionError("another worker of this process is in Run; use Start, Wait and Stop");
  }
  signal_count = 0;
  second_signal_exits = exit_on_second;
  signal_owner = getpid();
  struct sigaction action = {};
  action.sa_handler = OnSignal;
  sigemptyset(&action.sa_mask);
  action.sa_flags = SA_RESTART;
  sigaction(SIGTERM, &action, &previous_term_);
  sigaction(SIGINT, &action, &previous_int_);
  installed_ = true;
  return absl::OkStatus();
}

StopSignals::~StopSignals() {
  if (installed_) {
    sigaction(SIGTERM, &previous_term_, nullptr);
    sigaction(SIGINT, &previous_int_, nullptr);
    signal_pipe = -1;
  }
  for (const int end : pipe_) {
    if (end >= 0) close(end);
  }
}

int StopSignals::Next() const {
  unsigned char byte = 0;
  while (read(pipe_[0], &byte, 1) < 0 && errno == EINTR) {
  }
  return byte;
}

void StopSignals::Wake() const {
  const char byte = 0;
  [[maybe_unused]] const ssize_t written = write(pipe_[1], &byte, 1);
}

}  // namespace penstock
