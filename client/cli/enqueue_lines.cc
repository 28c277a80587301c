#include "client/cli/enqueue_lines.h"

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <deque>
#include <utility>
#include <vector>

#include "client/cli/batch_sender.h"
#include "client/cli/bench/interrupt.h"
#include "client/cli/calls.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/payload_reader.h"
#include "client/task_spec.h"
#include "common/json/media_type.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr absl::Duration kProgressInterval = absl::Milliseconds(100);
// The most that any broker takes in one call (its limits.tasks_per_call and limits.message).
constexpr size_t kTasksAtOnce = 10'000;
constexpr size_t kBytesAtOnce = 64 << 20;

bool IsJson(const NewTask& model) { return api_json::IsJsonMediaType(model.options.content_type); }

class LineEnqueuer {
 public:
  LineEnqueuer(CommandContext& context, std::shared_ptr<Route> route, v1::TaskSpec model, bool json)
      : context_(context),
        list_(context, "tasks"),
        sender_(context, std::move(route), std::move(model)),
        input_(context.console.in, json, BatchSender::kMaxTasks, BatchSender::kMaxBytes) {}

  int Run() {
    const absl::Status status = StoreAll();
    progress_.Clear();
    if (context_.globals.format != Format::kTable) list_.Finish();
    Summarize(status);
    return !status.ok() && enqueued_ > 0 ? kExitPartial : ExitCodeOf(status);
  }

 private:
  absl::Status StoreAll() {
    while (true) {
      if (!end_ && !sender_.HasFullBatch(pending_)) {
        end_ = input_.Take(pending_.empty() ? kProgressInterval : absl::ZeroDuration(), &pending_);
      }
      // Before sending, because Ctrl-C also ends the writer of a pipe, possibly within a line.
      RETURN_IF_ERROR(Update(absl::OkStatus()));
      if (pending_.empty()) {
        if (end_) return end_->status;
        continue;
      }
      const auto on_wait = [this](const absl::Status& reason) { return Update(reason); };
      ASSIGN_OR_RETURN(const v1::EnqueueManyResponse response, sender_.StoreFirst(pending_, on_wait));
      for (const v1::EnqueueResult& result : response.results()) Record(result);
    }
  }

  void Record(const v1::EnqueueResult& result) {
    last_line_ = pending_.front().number;
    stored_bytes_ = pending_.front().end_offset;
    pending_.pop_front();
    ++enqueued_;
    if (result.duplicate()) ++duplicates_;
    if (context_.globals.format != Format::kTable) list_.Add(result, {});
  }

  // Draws the progress, with the reason for a wait. Returns Cancelled after an interrupt.
  absl::Status Update(const absl::Status& reason) {
    if (Interrupt::number() != 0) return absl::CancelledError("interrupted");
    if (progress_.IsDue()) {
      progress_.Draw(ProgressText() + (reason.ok() ? "" : "; waiting: " + Printable(ToStd(reason.message()))));
    }
    return absl::OkStatus();
  }

  std::string ProgressText() const {
    const std::string text = fmt::format("{} tasks, {}/s", FormatCount(enqueued_), FormatRate(Rate()));
    const uint64_t size = context_.console.in_bytes;
    if (size == 0) return text;
    constexpr int kWidth = 30;
    const double part = std::min(1.0, static_cast<double>(stored_bytes_) / static_cast<double>(size));
    const auto filled = static_cast<size_t>(part * kWidth);
    return fmt::format("[{}{}] {:3.0f}%  {}", std::string(filled, '#'), std::string(kWidth - filled, '.'), part * 100,
                       text);
  }
  absl::Duration Elapsed() const {
    return std::max(context_.console.clock->Read().elapsed - start_, absl::Milliseconds(1));
  }
  double Rate() const { return static_cast<double>(enqueued_) / absl::ToDoubleSeconds(Elapsed()); }

  void Summarize(const absl::Status& status) {
    std::string text = fmt::format("enqueued {} in {}, {}/s", CountOf(enqueued_ - duplicates_, "task"),
                                   penstock::FormatDuration(Elapsed()), FormatRate(Rate()));
    if (duplicates_ > 0) text += fmt::format("; {} already existed", FormatCount(duplicates_));
    if (status.ok()) return context_.Note(text);
    const bool input_failed = pending_.empty() && end_ && status == end_->status;
    const uint64_t line = input_failed ? end_->line : pending_.empty() ? last_line_ + 1 : pending_.front().number;
    if (const size_t count = sender_.unconfirmed(); count > 0) {
      const std::string lines = fmt::format("lines {} to {}", line, pending_[count - 1].number);
      context_.Error(Annotate(status, lines));
      text += fmt::format("; either all or none of {} are also enqueued, and no later line is", lines);
    } else {
      context_.Error(input_failed ? status : Annotate(status, fmt::format("line {} and later lines", line)));
      text += fmt::format("; resume at line {}", line);
    }
    context_.Note(text);
  }

  CommandContext& context_;
  ListPrinter list_;
  const absl::Duration start_ = context_.console.clock->Read().elapsed;
  ProgressLine progress_{context_.console, kProgressInterval};
  BatchSender sender_;
  ReadAhead input_;
  std::optional<ReadAhead::End> end_;
  std::deque<PayloadLine> pending_;  // read, and not known to be stored
  uint64_t enqueued_ = 0;            // duplicates included
  uint64_t duplicates_ = 0;
  uint64_t last_line_ = 0;  // that is stored
  uint64_t stored_bytes_ = 0;
};

// With the line that a refusal of a task is about. `lines`: the number of each task's.
absl::Status NameLine(const absl::Status& status, const std::vector<uint64_t>& lines) {
  size_t task = 0;
  if (std::sscanf(FieldOf(status).c_str(), "tasks[%zu]", &task) != 1 || task >= lines.size()) return status;
  return Annotate(status, fmt::format("line {}", lines[task]));
}

}  // namespace

absl::StatusOr<int> EnqueueLines(CommandContext& context, const NewTask& model) {
  v1::TaskSpec spec;
  RETURN_IF_ERROR(FillTaskSpec(model, &spec));
  ASSIGN_OR_RETURN(const Connection* broker, context.Broker());
  int code = kExitOk;
  int signal = 0;
  {
    const Interrupt interrupt;
    code = LineEnqueuer(context, broker->route(), std::move(spec), IsJson(model)).Run();
    signal = Interrupt::number();
  }
  // A shell script stops only if the command ends by the signal.
  if (signal != 0) std::raise(signal);
  return code;
}

absl::StatusOr<int> EnqueueLinesAtOnce(CommandContext& context, const NewTask& model, const std::string& request_id,
                                       const SpoolFlags& spool_flags) {
  v1::EnqueueManyRequest request;
  request.set_request_id(request_id);
  std::vector<uint64_t> lines;
  size_t bytes = 0;
  PayloadReader payloads(context.console.in, IsJson(model));
  while (true) {
    const absl::StatusOr<std::optional<std::string_view>> payload = payloads.Next();
    if (!payload.ok()) {
      return absl::Status(payload.status().code(),
                          fmt::format("{}; nothing was enqueued", ToStd(payload.status().message())));
    }
    if (!*payload) break;
    bytes += (*payload)->size();
    if (lines.size() == kTasksAtOnce || bytes > kBytesAtOnce) {
      return absl::InvalidArgumentError(
          fmt::format("the input exceeds the --all-or-none limit of {} lines or {} in total; nothing was enqueued",
                      FormatCount(kTasksAtOnce), FormatSize(kBytesAtOnce)));
    }
    lines.push_back(payloads.line());
    NewTask task = model;
    task.payload = **payload;
    RETURN_IF_ERROR(
        Annotate(FillTaskSpec(std::move(task), request.add_tasks()), fmt::format("line {}", payloads.line())));
  }
  v1::EnqueueManyResponse response;
  if (!lines.empty()) {
    const bool may_spool = !spool_flags.directory.empty();
    absl::StatusOr<v1::EnqueueManyResponse> answer =
        may_spool ? SendOrSpool(context, spool_flags, request) : Call(context, &TaskStub::EnqueueMany, request);
    if (!answer.ok()) return NameLine(answer.status(), lines);
    response = *std::move(answer);
    if (may_spool && response.results().empty()) return kExitOk;
  }
  if (context.globals.format != Format::kTable) {
    ListPrinter list(context, "tasks");
    for (const v1::EnqueueResult& result : response.results()) list.Add(result, {});
    list.Finish();
  }
  const auto& results = response.results();
  const auto duplicates = static_cast<size_t>(
      std::count_if(results.begin(), results.end(), [](const auto& result) { return result.duplicate(); }));
  std::string summary = fmt::format("enqueued {} atomically", CountOf(lines.size() - duplicates, "task"));
  if (duplicates > 0) summary += fmt::format("; {} already existed", FormatCount(duplicates));
  context.Note(summary);
  return kExitOk;
}

}  // namespace penstock::cli
