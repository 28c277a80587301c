#include "worker/daemon/launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>
#include <set>
#include <string_view>
#include <vector>

#include "common/mutex.h"
#include "worker/daemon/glibc_compat.h"
#include "worker/daemon/guard.h"
#include "worker/daemon/process_tree.h"

namespace penstock {
namespace {

constexpr size_t kFiles = 4;  // control, in, out, err

// The name in ps. Whoever kills penstock-worker by name shall not hit the guards, which clean up after it.
void SetTitle(std::string_view title) {
  prctl(PR_SET_NAME, title.data());
  char arguments[4'096];
  const int fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
  const ssize_t size = read(fd, arguments, sizeof(arguments));
  close(fd);
  if (size <= static_cast<ssize_t>(title.size())) return;
  memset(program_invocation_name, 0, static_cast<size_t>(size));  // where they stand, one after the other
  memcpy(program_invocation_name, title.data(), title.size());
}

// A message with the descriptors that LaunchGuard sends.
struct FilesMessage {
  char byte = 0;
  iovec data = {&byte, 1};
  alignas(cmsghdr) char space[CMSG_SPACE(sizeof(int[kFiles]))] = {};
  msghdr header = {nullptr, 0, &data, 1, space, sizeof(space), 0};
};

// False: the worker has ended.
bool Receive(int requests, int (&files)[kFiles]) {
  while (true) {
    FilesMessage message;
    const ssize_t got = recvmsg(requests, &message.header, MSG_CMSG_CLOEXEC);
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return false;
    const cmsghdr* const header = CMSG_FIRSTHDR(&message.header);
    if (header == nullptr || header->cmsg_len != CMSG_LEN(sizeof(files))) continue;  // out of descriptors
    memcpy(files, CMSG_DATA(header), sizeof(files));
    return true;
  }
}

// Takes in what has ended. What a guard guarded that was killed comes to the launcher: that is killed, too.
void TakeInChildren(int children, std::set<pid_t>* guards) {
  signalfd_siginfo ignored;
  while (read(children, &ignored, sizeof(ignored)) > 0) {
  }
  bool orphans = false;
  int status = 0;
  for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
    orphans |= guards->erase(pid) == 0 || !WIFEXITED(status);
  }
  if (!orphans) return;
  for (const ProcessBelow& process : ProcessesBelow()) {
    if (process.parent == getpid() && !guards->contains(process.pid)) kill(process.pid, SIGKILL);
  }
}

[[noreturn]] void ServeLauncher(int requests, pid_t worker) {
  // Away from the worker's terminal and output: whoever reads that sees its end when the worker ends.
  setsid();
  const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
  requests = fcntl(requests, F_DUPFD_CLOEXEC, 3);
  for (int fd : {0, 1, 2}) dup2(null, fd);
  dup2(requests, 3);
  requests = 3;
  fcntl(requests, F_SETFD, FD_CLOEXEC);
  close_range(4, ~0u, 0);
  SetTitle("task-launcher");
  // Nothing ends it and its guards but the worker's end.
  sigset_t all;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, nullptr);
  sigset_t child;
  sigemptyset(&child);
  sigaddset(&child, SIGCHLD);
  const int children = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  // The header of pidfd_open in glibc 2.36 lacks extern "C".
  const int end_of_worker = getppid() == worker ? static_cast<int>(syscall(SYS_pidfd_open, worker, 0)) : -1;
  std::set<pid_t> guards;
  int files[kFiles];
  while (requests >= 0 || !guards.empty()) {
    pollfd fds[] = {{requests, POLLIN, 0}, {children, POLLIN, 0}};
    poll(fds, 2, -1);
    if (fds[1].revents != 0) TakeInChildren(children, &guards);
    if (fds[0].revents == 0) continue;
    if (!Receive(requests, files)) {
      close(requests);
      requests = -1;  // guards end what they guard now
      continue;
    }
    const pid_t guard = fork();
    if (guard == 0) {
      close(requests);
      close(children);
      SetTitle("task-guard");
      GuardProgram({files[0], files[1], files[2], files[3], end_of_worker});
    }
    if (guard < 0) {
      const ProgramEnd end = {ProgramEnd::Failure::kFork, errno, 0};
      send(files[0], &end, sizeof(end), MSG_NOSIGNAL);
    }
    if (guard > 0) guards.insert(guard);
    for (int fd : files) close(fd);
  }
  _exit(0);
}

struct Launcher {
  Mutex mu;
  int requests ABSL_GUARDED_BY(mu) = -1;             // -1: there is none
  std::vector<pid_t> processes ABSL_GUARDED_BY(mu);  // this one and those before, until they are taken in

  absl::Status Start() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Takes in what has ended: it is a zombie until then. One that was given up lives as long as its guards.
  void Reap() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // False: it has ended.
  bool Send(const int (&files)[kFiles]) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
};

// Never destroyed: handlers' threads may still end while the process does.
Launcher& TheLauncher() {
  static Launcher& launcher = *new Launcher();
  return launcher;
}

absl::Status Launcher::Start() {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0) {
    return absl::ErrnoToStatus(errno, "cannot create a socket");
  }
  const pid_t worker = getpid();
  const pid_t process = fork();
  if (process == 0) {
    close(ends[0]);  // or it would not see the worker's end
    ServeLauncher(ends[1], worker);
  }
  const int error = errno;
  close(ends[1]);
  if (process < 0) {
    close(ends[0]);
    return absl::ErrnoToStatus(error, "cannot start a process");
  }
  requests = ends[0];
  processes.push_back(process);
  return absl::OkStatus();
}

void Launcher::Reap() {
  std::erase_if(processes, [](pid_t process) { return waitpid(process, nullptr, WNOHANG) != 0; });
}

bool Launcher::Send(const int (&files)[kFiles]) {
  FilesMessage message;
  cmsghdr* const header = CMSG_FIRSTHDR(&message.header);
  header->cmsg_level = SOL_SOCKET;
  header->cmsg_type = SCM_RIGHTS;
  header->cmsg_len = CMSG_LEN(sizeof(files));
  memcpy(CMSG_DATA(header), files, sizeof(files));
  ssize_t sent;
  while ((sent = sendmsg(requests, &message.header, MSG_NOSIGNAL)) < 0 && errno == EINTR) {
  }
  if (sent >= 0) return true;
  close(requests);
  requests = -1;
  return false;
}

}  // namespace

absl::Status StartLauncher() {
  Launcher& launcher = TheLauncher();
  MutexLock lock(launcher.mu);
  return launcher.requests < 0 ? launcher.Start() : absl::OkStatus();
}

absl::Status LaunchGuard(int control, int in, int out, int err) {
  Launcher& launcher = TheLauncher();
  const int files[kFiles] = {control, in, out, err};
  MutexLock lock(launcher.mu);
  launcher.Reap();
  if (launcher.requests >= 0 && launcher.Send(files)) return absl::OkStatus();
  // None yet, or somebody killed it.
  if (absl::Status started = launcher.Start(); !started.ok()) return started;
  if (launcher.Send(files)) return absl::OkStatus();
  return absl::UnavailableError("the launcher process has exited");
}

}  // namespace penstock
