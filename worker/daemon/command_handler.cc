#include "worker/daemon/command_handler.h"

#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "common/clock.h"
#include "common/text.h"
#include "common/warnings/log.h"
#include "fmt/format.h"
#include "worker/daemon/environment.h"
#include "worker/daemon/error_lines.h"
#include "worker/daemon/glibc_compat.h"
#include "worker/daemon/program.h"
#include "worker/daemon/run_files.h"
#include "worker/daemon/task_json.h"

namespace penstock {
namespace {

// How often a running program's task is looked at for cancellation.
constexpr absl::Duration kLook = absl::Milliseconds(50);
// How often its checkpoint's file is looked at.
constexpr absl::Duration kLookAtCheckpoint = absl::Milliseconds(500);
// At the worker's end the runtime waits for a second after the drain grace. And when another worker has the task, each
// moment more is one beside its next attempt.
constexpr absl::Duration kShortKillGrace = absl::Milliseconds(500);
// For the kernel to end what was killed: it may be slow to write back, or hold on to a disk that does not answer.
constexpr absl::Duration kAfterKill = absl::Seconds(10);

absl::Duration KillGrace(const CommandOptions& options, CancelReason reason) {
  const bool hurry = reason == CancelReason::kShutdown || reason == CancelReason::kLeaseLost;
  return hurry ? std::min(options.kill_grace, kShortKillGrace) : options.kill_grace;
}

std::string Describe(const ProgramEnd& end, const CommandOptions& options) {
  const char* const reason = strerror(end.error);
  switch (end.failure) {
    case ProgramEnd::Failure::kNone:
      break;
    case ProgramEnd::Failure::kFork:
      return fmt::format("cannot start a process: {}", reason);
    case ProgramEnd::Failure::kPipes:
      return fmt::format("cannot connect {} to its pipes: {}", options.command[0], reason);
    case ProgramEnd::Failure::kDirectory:
      return fmt::format("cannot change to the directory {}: {}", options.directory, reason);
    case ProgramEnd::Failure::kProgram:
      return fmt::format("cannot run {}: {}", options.command[0], reason);
  }
  return reason;
}

// Each affected task has lost data, so only the worker's log is rate-limited.
void WarnForEveryTask(TaskContext& context, std::string_view code, const std::string& message) {
  LogWarning("worker", code, context.type(), "task " + context.id().ToString() + ": " + message);
  context.Log(message);
}

void WarnOfLostItems(const ErrorLines& lines, const ProgramEnd& end, TaskContext& context) {
  if (lines.has_misplaced_item()) {
    WarnForEveryTask(
        context, "incomplete-output",
        "the output stream is incomplete: an item was logged instead, because other text preceded it on its line; "
        "write a newline first, or disable progress bars");
  }
  if (end.errors_cut && lines.output().has_emitted()) {
    WarnForEveryTask(
        context, "incomplete-output",
        "the output stream may be incomplete: a background process still had the standard error open, and was "
        "killed; wait for that process, or redirect its output");
  }
}

void SaveCheckpoint(std::optional<std::string> checkpoint, const OutputLines& output, TaskContext& context) {
  if (!checkpoint || !output.error().ok()) return;  // a checkpoint must not skip lost items
  if (output.has_emitted()) {
    context.Warn("unordered-output",
                 "a retry may repeat items, because PENSTOCK_CHECKPOINT_FILE is read after a delay; write a "
                 "penstock-checkpoint line instead");
  }
  if (const absl::Status saved = context.SaveCheckpoint(*std::move(checkpoint)); !saved.ok()) {
    WarnForEveryTask(context, "unsaved-checkpoint", fmt::format("checkpoint not saved: {}", ToStd(saved.message())));
  }
}

}  // namespace

absl::Duration EndGrace(const CommandOptions& options) { return options.kill_grace + kAfterKill; }

Outcome RunCommand(const CommandOptions& options, TaskContext& context, std::string_view payload) {
  RunFiles files;
  absl::Status made = files.Make(context.checkpoint(), TaskAsJson(context));
  if (options.payload_in_file) {
    if (made.ok()) made = files.WritePayload(payload);
    payload = {};
  }
  Program program;
  if (made.ok()) {
    made = program.Start({options.command, VariablesOfRun(options, context, files), options.directory,
                          options.memory_max, options.cpu_seconds_max, options.open_files_max});
  }
  if (!made.ok()) return Outcome::Retry({"command", std::string(ToStd(made.message())), ""});

  std::string result;
  bool too_large = false;
  const auto take_result = [&](std::string_view text) {
    const size_t room = options.result_max - result.size();
    if (text.size() > room) too_large = true;
    result += text.substr(0, room);
  };
  ErrorLines lines(context);
  const auto take_errors = [&](std::string_view text) {
    const absl::Duration before = ElapsedNow();
    const size_t items = lines.output().items();
    lines.Add(text);
    // Other lines do not count, or a background process that floods the log would keep the task running.
    if (lines.output().items() > items) program.AddReadDelay(ElapsedNow() - before);
  };
  absl::Duration look_at = ElapsedNow() + kLookAtCheckpoint;
  absl::Duration told_to_end = absl::InfiniteDuration();  // when
  bool killed = false;
  while (program.Turn(kLook, &payload, take_result, take_errors)) {
    const absl::Duration now = ElapsedNow();
    if (told_to_end == absl::InfiniteDuration() && (context.cancelled() || too_large || !lines.output().error().ok())) {
      told_to_end = now;
      program.TellToEnd();
    }
    if (now >= look_at) {
      look_at = now + kLookAtCheckpoint;
      SaveCheckpoint(files.NewCheckpoint(false), lines.output(), context);
    }
    // A later reason may be in more of a hurry.
    if (!killed && now >= told_to_end + KillGrace(options, context.cancel_reason())) {
      killed = true;
      program.Kill();
    }
  }
  if (program.end().failure != ProgramEnd::Failure::kNone) {
    return Outcome::Retry({"command", Describe(program.end(), options), ""});
  }
  const int status = program.end().wait_status;
  const bool ended_well = WIFEXITED(status) && WEXITSTATUS(status) == 0;
  // Many programs end with 0 at SIGTERM, however far they are: that is no completion, unless they ended before it.
  const bool stopped = told_to_end != absl::InfiniteDuration() && context.cancelled();
  if (!ended_well || stopped || (program.end().errors_cut && lines.output().has_emitted())) lines.DropPartialOutput();
  lines.Flush();
  WarnOfLostItems(lines, program.end(), context);
  if (!ended_well || stopped) SaveCheckpoint(files.NewCheckpoint(true), lines.output(), context);
  if (stopped) return Outcome::Cancelled();
  if (!lines.output().error().ok()) return Outcome::FromStatus(lines.output().error());
  if (too_large) {
    return Outcome::Reject(
        {"result too large",
         fmt::format("the result exceeds {} bytes; store it elsewhere and print its location, or raise result_max",
                     options.result_max),
         lines.tail()});
  }
  if (ended_well) {
    if (program.end().output_cut) {
      WarnForEveryTask(
          context, "incomplete-result",
          "the result may be incomplete: a background process still had the standard output open, and was killed; wait "
          "for that process, or redirect its output");
    }
    const absl::StatusOr<std::string> tasks = files.Tasks();
    const absl::Status enqueued = tasks.ok() ? EnqueueTasks(*tasks, context) : tasks.status();
    if (enqueued.ok()) return Outcome::Done(std::move(result), options.result_content_type);
    return Outcome::Reject(
        {"enqueue", fmt::format("PENSTOCK_ENQUEUE_FILE: {}", ToStd(enqueued.message())), lines.tail()});
  }
  HandlerError error;
  if (WIFEXITED(status)) {
    error.type = fmt::format("exit {}", WEXITSTATUS(status));
  } else {
    error.type =
        fmt::format("signal {}", sigabbrev_np(WTERMSIG(status)) != nullptr ? sigabbrev_np(WTERMSIG(status)) : "?");
  }
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGXCPU && options.cpu_seconds_max > 0) {
    error.message = fmt::format("{} exceeded its CPU time limit of {} s (cpu_seconds_max)", options.command[0],
                                options.cpu_seconds_max);
    error.detail = lines.tail();
  } else if (std::string cause = lines.cause(); cause.empty()) {
    error.message = fmt::format("{} failed with {}", options.command[0], error.type);
  } else {
    error.message = std::move(cause);
    error.detail = lines.tail(error.message);
  }
  const bool reject = WIFEXITED(status) && std::find(options.reject_exit_codes.begin(), options.reject_exit_codes.end(),
                                                     WEXITSTATUS(status)) != options.reject_exit_codes.end();
  if (reject) return Outcome::Reject(std::move(error));
  if (!lines.wait()) return Outcome::Retry(std::move(error));
  // A crash is a failure, whatever was said before.
  if (lines.wait()->snooze && WIFEXITED(status)) return Outcome::Snooze(lines.wait()->delay, lines.wait()->cool);
  return Outcome::RetryAfter(lines.wait()->delay, std::move(error), lines.wait()->cool);
}

}  // namespace penstock
