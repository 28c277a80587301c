#include "common/hangup.h"

#include <pthread.h>
#include <semaphore.h>
#include <unistd.h>

#include <csignal>
#include <thread>

#include "common/text.h"

namespace penstock {
namespace {

sem_t g_hangups;

void ServeHangups(bool stop_with_terminal) {
  while (true) {
    if (sem_wait(&g_hangups) != 0) continue;
    if (stop_with_terminal && isatty(STDERR_FILENO) == 0) {
      // Only once: both the shell and the kernel send SIGHUP, and a second SIGTERM skips the graceful shutdown.
      kill(getpid(), SIGTERM);
      return;
    }
    if (const absl::Status status = ReopenLogFile(); status.ok()) {
      LogFor("server").info("SIGHUP: reopened the log; configuration changes require a restart");
    } else {
      LogFor("server").error("SIGHUP: still writing to the previous {}", ToStd(status.message()));
    }
  }
}

}  // namespace

void HandleHangups(const LogOptions& options) {
  sem_init(&g_hangups, 0, 0);
  // Unlike a blocked signal, a handler is not inherited by the programs that this process runs.
  struct sigaction action = {};
  action.sa_handler = [](int) { sem_post(&g_hangups); };
  action.sa_flags = SA_RESTART;
  struct sigaction inherited = {};
  sigaction(SIGHUP, &action, &inherited);
  const bool stop_with_terminal = options.file.empty() && isatty(STDERR_FILENO) != 0 && inherited.sa_handler != SIG_IGN;

  sigset_t all;
  sigset_t previous;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &previous);
  std::thread(ServeHangups, stop_with_terminal).detach();
  pthread_sigmask(SIG_SETMASK, &previous, nullptr);
}

}  // namespace penstock
