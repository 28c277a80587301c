#include "worker/daemon/guard.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "common/clock.h"
#include "worker/daemon/glibc_compat.h"
#include "worker/daemon/process_tree.h"

namespace penstock {
namespace {

// What was killed may be held by the kernel, for instance by a network disk that does not answer.
constexpr absl::Duration kEndMax = absl::Seconds(5);
// How often what is left is looked for again: processes that began meanwhile were missed.
constexpr absl::Duration kLookAgain = absl::Milliseconds(20);

std::vector<char*> Pointers(std::vector<std::string>& texts) {
  std::vector<char*> pointers;
  for (std::string& text : texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

void Limit(int resource, uint64_t value) {
  if (value == 0) return;
  const rlimit limit = {value, value};
  setrlimit(static_cast<__rlimit_resource>(resource), &limit);
}

// At the soft limit the kernel sends SIGXCPU, which says what was exceeded, and only at the hard one SIGKILL, which
// might be anybody's.
void LimitCpu(uint64_t seconds) {
  if (seconds == 0) return;
  rlimit limit;
  getrlimit(RLIMIT_CPU, &limit);
  limit.rlim_max = std::min<rlim_t>(limit.rlim_max, seconds + 1);
  limit.rlim_cur = std::min<rlim_t>(limit.rlim_max, seconds);
  setrlimit(RLIMIT_CPU, &limit);
}

// What the guard's child does until it is the program. What stops it goes to `report`.
[[noreturn]] void BecomeProgram(ProgramStart& start, const GuardFiles& files, int report, pid_t guard) {
  // A session of its own: signals of a terminal do not reach it, and it cannot stop by asking one.
  setsid();
  // Should somebody kill the guard, the program at least ends with it.
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != guard) _exit(127);
  // Ignored signals survive exec, for example those that nohup or a shell has set for the worker.
  for (int number = 1; number < NSIG; ++number) signal(number, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  ProgramEnd end;
  end.failure = ProgramEnd::Failure::kPipes;
  bool ok = dup2(files.in, 0) >= 0 && dup2(files.out, 1) >= 0 && dup2(files.err, 2) >= 0;
  close_range(3, ~0u, CLOSE_RANGE_CLOEXEC);
  if (ok) {
    end.failure = ProgramEnd::Failure::kDirectory;
    ok = start.directory.empty() || chdir(start.directory.c_str()) == 0;
  }
  if (ok) {
    end.failure = ProgramEnd::Failure::kProgram;
    const std::vector<char*> arguments = Pointers(start.command);
    std::vector<char*> variables = Pointers(start.environment);
    environ = variables.data();  // execvp looks for the program in the PATH that the program gets
    Limit(RLIMIT_AS, start.memory_max);
    LimitCpu(start.cpu_seconds_max);
    Limit(RLIMIT_NOFILE, start.open_files_max);
    const rlimit no_core_dumps = {0, 0};
    setrlimit(RLIMIT_CORE, &no_core_dumps);
    execvp(arguments[0], arguments.data());
  }
  end.error = errno;
  (void)!write(report, &end, sizeof(end));
  _exit(127);
}

// A second read end of a pipe, which only detects that its last writer is gone.
int OpenReadEnd(int write_end) {
  return open(("/proc/self/fd/" + std::to_string(write_end)).c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC);
}

class Guard {
 public:
  explicit Guard(const GuardFiles& files) : files_(files) {}

  ProgramEnd Run(ProgramStart start);

 private:
  // Takes in what has ended. False: nothing is left.
  bool Reap();
  void Signal(int number) const;
  void WaitForChild(absl::Duration at_most) const;

  const GuardFiles& files_;
  int children_ = -1;  // readable when a child has ended
  pid_t program_ = 0;  // 0: it has ended
  int wait_status_ = SIGKILL;
};

bool Guard::Reap() {
  signalfd_siginfo ignored;
  while (read(children_, &ignored, sizeof(ignored)) > 0) {
  }
  int status = 0;
  pid_t pid;
  while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
    if (pid != program_) continue;
    program_ = 0;
    wait_status_ = status;
  }
  return pid == 0;
}

void Guard::Signal(int number) const {
  // The group at once, so that none of it can start another meanwhile; then whoever has left it.
  if (program_ != 0) kill(-program_, number);
  for (const ProcessBelow& process : ProcessesBelow()) {
    if (process.group != program_) kill(process.pid, number);
  }
}

void Guard::WaitForChild(absl::Duration at_most) const {
  pollfd child = {children_, POLLIN, 0};
  poll(&child, 1, static_cast<int>(absl::ToInt64Milliseconds(at_most)));
}

ProgramEnd Guard::Run(ProgramStart start) {
  ProgramEnd end;
  int report[2] = {-1, -1};
  sigset_t child;
  sigemptyset(&child);
  sigaddset(&child, SIGCHLD);
  children_ = signalfd(-1, &child, SFD_CLOEXEC | SFD_NONBLOCK);
  const pid_t guard = getpid();
  if (children_ < 0 || pipe2(report, O_CLOEXEC | O_NONBLOCK) != 0 || (program_ = fork()) < 0) {
    end.failure = ProgramEnd::Failure::kFork;
    end.error = errno;
    return end;
  }
  if (program_ == 0) BecomeProgram(start, files_, report[1], guard);
  int output = OpenReadEnd(files_.out);  // -1: it has ended
  int errors = OpenReadEnd(files_.err);
  for (int fd : {files_.in, files_.out, files_.err, report[1]}) close(fd);
  // Of what was told to end nothing is killed for the program's own end: a shell ends at once, and what it runs may
  // still clean up.
  bool told = false;
  // A filter, as in `exec > >(gzip)`, writes the end of the result after the program has exited.
  const auto awaits_outputs = [&] { return program_ == 0 && wait_status_ == 0 && (output >= 0 || errors >= 0); };
  bool outputs_held = false;
  for (bool left = true; left && (program_ != 0 || told || awaits_outputs());) {
    pollfd fds[] = {{children_, POLLIN, 0},
                    {files_.control, POLLIN, 0},
                    {files_.worker, POLLIN, 0},
                    {output, 0, 0},
                    {errors, 0, 0}};
    poll(fds, 5, -1);
    left = Reap();
    if (fds[3].revents != 0) output = -1;
    if (fds[4].revents != 0) errors = -1;
    if (fds[2].revents != 0) break;  // the worker has ended
    if (fds[1].revents == 0) continue;
    char word;
    if (read(files_.control, &word, 1) != 1 || word == kKill) break;
    outputs_held |= !told && awaits_outputs();
    told = true;
    Signal(SIGTERM);
  }
  // The program's group at once, and mostly that is all. To find who has left it takes a look at every process of the
  // machine, which many guards at a time should not do in vain.
  const bool runs = program_ != 0;
  if (runs) kill(-program_, SIGKILL);
  const absl::Duration begin = ElapsedNow();
  absl::Duration look_at = runs ? begin + kLookAgain : begin;
  for (absl::Duration now = begin; Reap() && now < begin + kEndMax; now = ElapsedNow()) {
    if (now >= look_at) {
      Signal(SIGKILL);
      look_at = now + kLookAgain;
    }
    WaitForChild(kLookAgain);
  }
  if (read(report[0], &end, sizeof(end)) != sizeof(end)) end = {};
  end.wait_status = wait_status_;
  end.outputs_held = outputs_held;
  return end;
}

}  // namespace

std::string ProgramStart::Encode() const {
  std::string text;
  const auto add = [&](std::string_view part) {
    text += part.substr(0, part.find('\0'));
    text += '\0';
  };
  for (uint64_t number : {memory_max, cpu_seconds_max, open_files_max, uint64_t{command.size()}}) {
    add(std::to_string(number));
  }
  add(directory);
  for (const std::string& argument : command) add(argument);
  for (const std::string& variable : environment) add(variable);
  return text;
}

ProgramStart ProgramStart::Decode(std::string_view text) {
  const auto take = [&] {
    const std::string_view part = text.substr(0, text.find('\0'));
    text.remove_prefix(std::min(part.size() + 1, text.size()));
    return part;
  };
  const auto take_number = [&] {
    const std::string_view part = take();
    uint64_t number = 0;
    std::from_chars(part.data(), part.data() + part.size(), number);
    return number;
  };
  ProgramStart start;
  start.memory_max = take_number();
  start.cpu_seconds_max = take_number();
  start.open_files_max = take_number();
  const uint64_t arguments = take_number();
  start.directory = take();
  for (uint64_t i = 0; i < arguments; ++i) start.command.emplace_back(take());
  while (!text.empty()) start.environment.emplace_back(take());
  return start;
}

void GuardProgram(const GuardFiles& files) {
  prctl(PR_SET_CHILD_SUBREAPER, 1);
  uint64_t size = 0;
  if (recv(files.control, &size, sizeof(size), MSG_WAITALL) != sizeof(size)) _exit(0);
  std::string text(size, '\0');
  if (recv(files.control, text.data(), size, MSG_WAITALL) != static_cast<ssize_t>(size)) _exit(0);
  const ProgramEnd end = Guard(files).Run(ProgramStart::Decode(text));
  send(files.control, &end, sizeof(end), MSG_NOSIGNAL);
  _exit(0);
}

}  // namespace penstock
