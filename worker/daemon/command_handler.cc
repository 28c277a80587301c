#include "worker/daemon/command_handler.h"

#include <signal.h>
#include <sys/wait.h>

#include <algorithm>
#include <cstring>
#include <optional>

#include "common/ansi.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "worker/daemon/environment.h"
#include "worker/daemon/error_lines.h"
#include "worker/daemon/failure_cause.h"
#include "worker/daemon/file_directories.h"
#include "worker/daemon/follow_up_file.h"
#include "worker/daemon/glibc_compat.h"
#include "worker/daemon/program.h"
#include "worker/daemon/run_files.h"
#include "worker/daemon/write_order.h"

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

// A program's standard output: the result up to its limit, and the last bytes for the error of a failure.
class ProgramOutput {
 public:
  explicit ProgramOutput(size_t result_max) : result_max_(result_max) {}

  void Add(std::string_view text) {
    too_large_ |= text.size() > result_max_ - std::min(result_max_, text_.size());
    text_ += text;
    if (too_large_ && text_.size() > kLastBytes) text_.erase(0, text_.size() - kLastBytes);
  }

  bool too_large() const { return too_large_; }
  std::string TakeResult() { return std::move(text_); }
  std::string Tail() const {
    std::string tail = StripAnsi(std::string_view(text_).substr(text_.size() - std::min(text_.size(), kLastBytes)));
    CleanUtf8(&tail);
    return tail;
  }

 private:
  static constexpr size_t kLastBytes = 4 << 10;

  const size_t result_max_;
  std::string text_;
  bool too_large_ = false;
};

absl::Status CheckpointFileWithItems() {
  return absl::InvalidArgumentError(
      "a program that emits items must not write this file, because a retry would repeat items; write a "
      "penstock-checkpoint line instead");
}

Outcome OutcomeOfFileError(const TaskContext& context, std::string_view variable, const absl::Status& error) {
  return context.cancelled() ? Outcome::Cancelled() : Outcome::FromStatus(Annotate(error, variable));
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
  FileDirectories directories(context);
  if (made.ok()) made = directories.Create(files.folder());
  if (!made.ok()) return Outcome::Retry({"command", std::string(ToStd(made.message())), ""});
  const absl::Status downloaded = directories.DownloadAll();
  if (!downloaded.ok()) return OutcomeOfFileError(context, "PENSTOCK_INPUT_DIR", downloaded);
  WriteOrder order(files);
  Program program;
  made = program.Start({options.command, VariablesOfRun(options, context, files, directories), options.directory,
                        options.memory_max, options.cpu_seconds_max, options.open_files_max},
                       [&](int errors) { order.WatchErrors(errors); });
  if (!made.ok()) return Outcome::Retry({"command", std::string(ToStd(made.message())), ""});

  const size_t result_max = std::min<uint64_t>(options.result_max, context.result_bytes_max());
  ProgramOutput output(result_max);
  const auto take_result = [&](std::string_view text) { output.Add(text); };
  FollowUpFile follow_ups(files, context);
  bool at_last_byte = false;  // of those that were read from the standard error
  ErrorLines lines(context, [&](std::string_view checkpoint) {
    order.Update();
    const bool is_last = at_last_byte && !program.HasUnreadErrors();
    return follow_ups.SaveCheckpoint(std::string(checkpoint), order.SizeAtLine(is_last));
  });
  const auto take_errors = [&](std::string_view text) {
    lines.Add(text.substr(0, text.size() - 1));
    at_last_byte = true;
    lines.Add(text.substr(text.size() - 1));
    at_last_byte = false;
  };
  absl::Status checkpoint_error;
  bool wrote_checkpoint_file = false;
  // Both kinds of error reject the task, and a checkpoint must not skip lost items.
  const auto is_faulty = [&] { return !checkpoint_error.ok() || !lines.output().error().ok(); };
  const auto look_at_checkpoint = [&](bool ended, bool save) {
    if (is_faulty()) return;
    order.Update();
    const std::optional<size_t> size = order.SizeAtCheckpointFile();
    std::optional<std::string> checkpoint = files.NewCheckpoint(ended || order.IsCheckpointFileComplete(),
                                                                [&] { return order.WasCheckpointFileWritten(); });
    wrote_checkpoint_file |= checkpoint.has_value();
    if (wrote_checkpoint_file && lines.output().has_emitted()) {
      checkpoint_error = CheckpointFileWithItems();
    } else if (checkpoint && save) {
      checkpoint_error = follow_ups.SaveCheckpoint(*std::move(checkpoint), size);
    }
  };
  absl::Duration look_at = ElapsedNow() + kLookAtCheckpoint;
  absl::Duration told_to_end = absl::InfiniteDuration();  // when
  bool killed = false;
  while (program.Turn(kLook, &payload, take_result, take_errors)) {
    order.Update();
    if (!program.HasUnreadErrors()) order.ForgetErrors();
    const absl::Duration now = ElapsedNow();
    if (told_to_end == absl::InfiniteDuration() && (context.cancelled() || is_faulty())) {
      told_to_end = now;
      program.TellToEnd();
    }
    if (now >= look_at) {
      look_at = now + kLookAtCheckpoint;
      look_at_checkpoint(/*ended=*/false, /*save=*/true);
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
  if (!ended_well || stopped) lines.DropPartialOutput();
  lines.Flush();
  if (stopped && program.end().outputs_held) {
    context.Log(
        "the program had exited, but a background process kept its output open; start that process with "
        ">/dev/null 2>&1");
  }
  if (const bool save = !ended_well || stopped; save || lines.output().has_emitted()) {
    look_at_checkpoint(/*ended=*/true, save);
  }
  if (stopped) return Outcome::Cancelled();
  if (!lines.output().error().ok()) return Outcome::FromStatus(lines.output().error());
  if (!checkpoint_error.ok()) return Outcome::FromStatus(Annotate(checkpoint_error, "PENSTOCK_CHECKPOINT_FILE"));
  if (ended_well && output.too_large()) {
    return Outcome::Reject(
        {"result too large",
         fmt::format("the result exceeds {} bytes; write logs to standard error, write large "
                     "output to a file in PENSTOCK_OUTPUT_DIR, or raise {}",
                     result_max, result_max < options.result_max ? "the broker's limits.result" : "result_max"),
         lines.tail()});
  }
  if (ended_well) {
    const absl::Status enqueued = follow_ups.EnqueueRest();
    if (!enqueued.ok()) {
      return Outcome::Reject(
          {"enqueue", fmt::format("PENSTOCK_ENQUEUE_FILE: {}", ToStd(enqueued.message())), lines.tail()});
    }
    const absl::Status attached = directories.AttachOutputs();
    if (!attached.ok()) return OutcomeOfFileError(context, "PENSTOCK_OUTPUT_DIR", attached);
    return Outcome::Done(output.TakeResult(), options.result_content_type);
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
    error.detail = output.Tail();
    if (cause = FindFailureCause(error.detail + '\n'); !cause.empty()) error.message += ": " + cause;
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
