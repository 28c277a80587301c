#include "worker/daemon/program.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <iterator>
#include <string>

#include "common/status.h"
#include "worker/daemon/launcher.h"

namespace penstock {
namespace {

// Of a running program: three pipes, the guard's socket, and two locked directories. And what the worker has besides.
constexpr rlim_t kFilesOfAProgram = 6, kOtherFiles = 256;

// Read of a pipe in one turn: as much as a pipe holds if nobody made it larger.
constexpr size_t kTurnBytes = 64 << 10;

bool SendAll(int socket, std::string_view text) {
  while (!text.empty()) {
    const ssize_t sent = send(socket, text.data(), text.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) continue;
    if (sent <= 0) return false;
    text.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

}  // namespace

void Program::Fd::Close() {
  if (fd_ >= 0) close(fd_);
  fd_ = -1;
}

absl::Status Program::MakePipe(Fd* to_read, Fd* to_write) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return absl::ErrnoToStatus(errno, "cannot create a pipe");
  *to_read = Fd(ends[0]);
  *to_write = Fd(ends[1]);
  return absl::OkStatus();
}

absl::Status Program::Start(const ProgramStart& start, const std::function<void(int pipe)>& on_errors) {
  Fd program_in, program_out, program_err;
  RETURN_IF_ERROR(MakePipe(&program_in, &in_));
  RETURN_IF_ERROR(MakePipe(&out_, &program_out));
  RETURN_IF_ERROR(MakePipe(&err_, &program_err));
  if (on_errors) on_errors(err_.get());
  int control[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, control) != 0) {
    return absl::ErrnoToStatus(errno, "cannot create a socket");
  }
  const Fd guard(control[1]);
  control_ = Fd(control[0]);
  for (int fd : {in_.get(), out_.get(), err_.get()}) fcntl(fd, F_SETFL, O_NONBLOCK);
  RETURN_IF_ERROR(LaunchGuard(guard.get(), program_in.get(), program_out.get(), program_err.get()));
  const std::string text = start.Encode();
  const uint64_t size = text.size();
  // A guard that could not be started has said so: Turn reads it.
  (void)(SendAll(control_.get(), {reinterpret_cast<const char*>(&size), sizeof(size)}) &&
         SendAll(control_.get(), text));
  return absl::OkStatus();
}

void Program::Tell(char word) { send(control_.get(), &word, 1, MSG_NOSIGNAL); }

bool Program::Turn(absl::Duration wait, std::string_view* input, const Take& output, const Take& errors) {
  if (input->empty()) in_.Close();  // the program sees the end of its input
  pollfd fds[] = {
      {in_.get(), POLLOUT, 0}, {out_.get(), POLLIN, 0}, {err_.get(), POLLIN, 0}, {control_.get(), POLLIN, 0}};
  if (poll(fds, std::size(fds), static_cast<int>(absl::ToInt64Milliseconds(wait))) <= 0) return true;
  if (fds[0].revents != 0) Write(input);
  if (fds[3].revents != 0) {
    // Without an answer the guard was killed; the launcher kills what it guarded.
    if (recv(control_.get(), &end_, sizeof(end_), MSG_WAITALL) != sizeof(end_)) end_ = {{}, 0, SIGKILL};
    ReadRest(out_, output);
    ReadRest(err_, errors);
    return false;
  }
  if (fds[1].revents != 0) ReadSome(out_, output);
  if (fds[2].revents != 0) ReadSome(err_, errors);
  return true;
}

bool Program::HasUnreadErrors() const {
  int bytes = 0;
  return err_.get() >= 0 && ioctl(err_.get(), FIONREAD, &bytes) == 0 && bytes > 0;
}

void Program::Write(std::string_view* input) {
  const ssize_t written = write(in_.get(), input->data(), input->size());
  if (written > 0) {
    input->remove_prefix(static_cast<size_t>(written));
  } else if (written < 0 && errno != EAGAIN && errno != EINTR) {
    *input = {};  // the program does not want the rest
  }
}

void Program::ReadSome(Fd& from, const Take& take) {
  char buffer[kTurnBytes];
  const ssize_t got = read(from.get(), buffer, sizeof(buffer));
  if (got > 0) return take(std::string_view(buffer, static_cast<size_t>(got)));
  if (got == 0 || (errno != EAGAIN && errno != EINTR)) from.Close();
}

// What stands in the pipe and no more: whoever was handed its end by the program may write on for ever.
void Program::ReadRest(Fd& from, const Take& take) {
  int left = 0;
  if (from.get() < 0 || ioctl(from.get(), FIONREAD, &left) != 0) return;
  std::string rest(static_cast<size_t>(left), '\0');
  const ssize_t got = read(from.get(), rest.data(), rest.size());
  if (got > 0) take(std::string_view(rest).substr(0, static_cast<size_t>(got)));
}

bool AllowPrograms(int count) {
  const rlim_t needed = kOtherFiles + kFilesOfAProgram * static_cast<rlim_t>(count);
  rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= needed) return true;
  limit.rlim_cur = std::min(limit.rlim_max, needed);
  return setrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur == needed;
}

}  // namespace penstock
