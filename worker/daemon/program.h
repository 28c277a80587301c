#ifndef PENSTOCK_WORKER_DAEMON_PROGRAM_H_
#define PENSTOCK_WORKER_DAEMON_PROGRAM_H_

#include <functional>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "worker/daemon/guard.h"

namespace penstock {

// One run of a program, as the worker sees it: pipes, and the program's guard (daemon/guard.h). One thread. When this
// goes while the program runs, the guard kills all that it started.
class Program {
 public:
  using Take = std::function<void(std::string_view text)>;

  Program() = default;
  Program(const Program&) = delete;
  Program& operator=(const Program&) = delete;

  // Once. What cannot be started is told by end(). `on_errors` gets the pipe of the standard error before any write.
  absl::Status Start(const ProgramStart& start, const std::function<void(int pipe)>& on_errors = {});

  // Waits for something to do, for `wait` at most, and does a bounded part of it: takes from `input` what the program
  // reads, and hands on what it writes. A program that writes without end so gets no hold of its worker. False: it has
  // ended, and so has all that it started; everything it wrote was handed on.
  bool Turn(absl::Duration wait, std::string_view* input, const Take& output, const Take& errors);

  // To the program and all that it started.
  void TellToEnd() { Tell(kTellToEnd); }
  void Kill() { Tell(kKill); }
  bool HasUnreadErrors() const;

  const ProgramEnd& end() const { return end_; }

 private:
  class Fd {
   public:
    Fd() = default;
    explicit Fd(int fd) : fd_(fd) {}
    ~Fd() { Close(); }
    Fd(Fd&& other) noexcept : fd_(std::exchange(other.fd_, -1)) {}
    Fd& operator=(Fd&& other) noexcept {
      Close();
      fd_ = std::exchange(other.fd_, -1);
      return *this;
    }
    int get() const { return fd_; }  // -1: closed, which poll passes over
    void Close();

   private:
    int fd_ = -1;
  };

  static absl::Status MakePipe(Fd* to_read, Fd* to_write);
  void Tell(char word);
  void Write(std::string_view* input);
  static void ReadSome(Fd& from, const Take& take);
  static void ReadRest(Fd& from, const Take& take);

  Fd in_, out_, err_, control_;
  ProgramEnd end_;
};

// Raises this process's limit of open files for so many programs at a time. False: some may not start all the same.
bool AllowPrograms(int count);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_PROGRAM_H_
