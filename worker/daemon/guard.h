#ifndef PENSTOCK_WORKER_DAEMON_GUARD_H_
#define PENSTOCK_WORKER_DAEMON_GUARD_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace penstock {

// What the worker tells a guard, and what the guard tells when all is over. Both run the same program: nothing here is
// kept or goes to another machine.
struct ProgramStart {
  std::vector<std::string> command;      // the program and its arguments
  std::vector<std::string> environment;  // all of it, as NAME=value
  std::string directory;                 // empty: the worker's
  uint64_t memory_max = 0;               // 0 in these: no limit
  uint64_t cpu_seconds_max = 0;
  uint64_t open_files_max = 0;

  // A text ends at its first zero byte, as it does for every program.
  std::string Encode() const;
  static ProgramStart Decode(std::string_view text);
};

struct ProgramEnd {
  // What did not work; kNone: the program ran.
  enum class Failure : int { kNone, kFork, kPipes, kDirectory, kProgram };
  Failure failure = Failure::kNone;
  int error = 0;              // errno of that
  int wait_status = 0;        // as waitpid gives it
  bool outputs_held = false;  // the program succeeded, but was stopped while its descendants kept an output open
};

// One byte from the worker to the guard.
inline constexpr char kTellToEnd = 't';  // SIGTERM to all that the program started
inline constexpr char kKill = 'k';       // SIGKILL

// What a guard is given: descriptors of its own.
struct GuardFiles {
  int control;  // a stream socket to the worker: length and text of a ProgramStart come first
  int in, out, err;
  int worker;  // a pidfd of the worker; -1: the machine has none
};

// The life of a guard: a small process between worker and program. Nothing that the program started outlives it.
//
//   worker --- launcher --- guard --- program --- what it starts
//
// Whatever the program starts stays below the guard, also what leaves its process group or daemonises, for the guard is
// its subreaper: so it is found, told to end and killed, and no orphan is left to process 1. When the program has
// ended, and after a success also both of its outputs, the guard kills what is left and only then tells the worker, so
// that the task's next attempt runs beside nothing. When the worker has ended, by SIGKILL too, it kills all at once.
[[noreturn]] void GuardProgram(const GuardFiles& files);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_GUARD_H_
