#include "client/cli/enqueue_lines.h"

#include <algorithm>
#include <cstdio>
#include <utility>
#include <vector>

#include "client/cli/calls.h"
#include "client/cli/exit_code.h"
#include "client/cli/output.h"
#include "client/cli/task_fields.h"
#include "client/client.h"
#include "client/task_spec.h"
#include "common/input.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr absl::Duration kProgressInterval = absl::Milliseconds(100);
// Refused lines that are named one by one.
constexpr uint64_t kRefusedShown = 10;
// The most that any broker takes in one call (its limits.tasks_per_call and limits.message).
constexpr size_t kTasksAtOnce = 10'000;
constexpr size_t kBytesAtOnce = 64 << 20;

struct Answer {
  uint64_t line = 0;
  absl::StatusOr<EnqueueResult> result;
};

// The payloads of standard input: its lines, without empty ones.
class Payloads {
 public:
  Payloads(CommandContext& context, const NewTask& model)
      : lines_(context.console.in, kPayloadMax), json_(api_json::IsJsonMediaType(model.options.content_type)) {}

  // nullopt: there are no more.
  absl::StatusOr<std::optional<std::string_view>> Next() {
    while (true) {
      const absl::StatusOr<std::optional<std::string_view>> line = lines_.Next();
      if (!line.ok()) return Explain(line.status());
      if (!*line) return line;
      const std::string_view text = **line;
      if (text.empty() || (json_ && text.find_first_not_of(" \t") == std::string_view::npos)) continue;
      // Invalid JSON ends the input: later lines of a pretty-printed document can be valid by accident.
      if (const absl::Status valid = json_ ? api_json::CheckSyntax(text, lines_.line()) : absl::OkStatus();
          !valid.ok()) {
        return absl::InvalidArgumentError(
            fmt::format("{}; --stdin-lines requires one complete JSON value per line (split an array with jq -c '.[]')",
                        ToStd(valid.message())));
      }
      return line;
    }
  }
  uint64_t line() const { return lines_.line(); }
  uint64_t bytes() const { return lines_.bytes(); }

 private:
  static absl::Status Explain(const absl::Status& status) {
    std::string problem = fmt::format("cannot read standard input: {}", ToStd(status.message()));
    if (absl::IsOutOfRange(status)) problem += kOverPayloadMax;
    return absl::Status(status.code(), problem);
  }

  LineReader lines_;
  const bool json_;
};

// Where the client's threads leave answers for the main thread.
class Answers {
 public:
  void Put(Answer answer) {
    MutexLock lock(mu_);
    answers_.push_back(std::move(answer));
    arrived_.Signal();
  }
  std::vector<Answer> Take() {
    MutexLock lock(mu_);
    return std::exchange(answers_, {});
  }
  // Returns when there is an answer or the time is over.
  void WaitFor(absl::Duration time) {
    MutexLock lock(mu_);
    if (answers_.empty()) arrived_.WaitFor(mu_, time);
  }

 private:
  Mutex mu_;
  CondVar arrived_;
  std::vector<Answer> answers_ ABSL_GUARDED_BY(mu_);
};

class LineEnqueuer {
 public:
  LineEnqueuer(CommandContext& context, const NewTask& model)
      : context_(context), model_(model), list_(context, "tasks"), payloads_(context, model) {}

  absl::StatusOr<int> Run() {
    ASSIGN_OR_RETURN(client_, Client::Connect(context_.MakeClientOptions()));
    ReadAndEnqueue();
    while (answered() < sent_ && !Hopeless()) {
      answers_.WaitFor(kProgressInterval);
      TakeAnswers();
    }
    // Answers what is still under way, so that it is known which line is the first that was lost.
    client_.reset();
    TakeAnswers();
    progress_.Clear();
    if (context_.globals.format != Format::kTable) list_.Finish();
    Summarize();
    if (failed() == 0 && input_.ok()) return kExitOk;
    return enqueued_ > 0 ? kExitPartial : ExitCodeOf(failure_.ok() ? input_ : failure_);
  }

 private:
  void ReadAndEnqueue() {
    while (!Hopeless()) {
      const absl::StatusOr<std::optional<std::string_view>> payload = payloads_.Next();
      if (!payload.ok()) input_ = payload.status();
      if (!payload.ok() || !*payload) break;
      NewTask task = model_;
      task.payload = **payload;
      ++sent_;
      client_->EnqueueAsync(std::move(task), [this, line = payloads_.line()](absl::StatusOr<EnqueueResult> result) {
        answers_.Put({line, std::move(result)});
      });
      TakeAnswers();
    }
    // What was read and not sent is not enqueued either.
    stopped_early_ = Hopeless();
  }

  void TakeAnswers() {
    for (Answer& answer : answers_.Take()) {
      if (answer.result.ok()) {
        Succeeded(*answer.result);
      } else {
        Failed(answer.line, answer.result.status());
      }
    }
    if (progress_.IsDue()) progress_.Draw(ProgressText());
  }

  std::string ProgressText() const {
    const std::string text = fmt::format("{} tasks, {}/s", FormatCount(answered()), FormatRate(RateOf(answered())));
    const uint64_t size = context_.console.in_bytes;
    if (size == 0) return text;
    constexpr int kWidth = 30;
    const double part = std::min(1.0, static_cast<double>(payloads_.bytes()) / static_cast<double>(size));
    const auto filled = static_cast<size_t>(part * kWidth);
    return fmt::format("[{}{}] {:3.0f}%  {}", std::string(filled, '#'), std::string(kWidth - filled, '.'), part * 100,
                       text);
  }
  absl::Duration Elapsed() const {
    return std::max(context_.console.clock->Read().elapsed - start_, absl::Milliseconds(1));
  }
  double RateOf(uint64_t tasks) const { return static_cast<double>(tasks) / absl::ToDoubleSeconds(Elapsed()); }

  void Succeeded(const EnqueueResult& result) {
    ++enqueued_;
    if (result.duplicate) ++duplicates_;
    if (context_.globals.format == Format::kTable) return;
    v1::EnqueueResult item;
    item.set_task_id(result.id.ToString());
    item.set_duplicate(result.duplicate);
    item.set_replaced(result.replaced);
    if (result.cache) {
      item.mutable_cache()->set_status(static_cast<v1::CacheStatus>(result.cache->status));
      item.mutable_cache()->set_key(result.cache->key);
    }
    list_.Add(item, {});
  }

  void Failed(uint64_t line, const absl::Status& status) {
    if (absl::IsInvalidArgument(status)) {
      if (failure_.ok()) failure_ = status;
      if (++refused_ > kRefusedShown) return;
      progress_.Clear();
      context_.Error(Annotate(status, fmt::format("line {}", line)));
      return;
    }
    if (lost_ == 0) failure_ = status;
    first_lost_ = lost_ == 0 ? line : std::min(first_lost_, line);
    ++lost_;
  }

  absl::Status Explain(const absl::Status& status) const {
    if (ExitCodeOf(status) != kExitUnavailable || LeaderOf(status)) return status;
    return absl::Status(status.code(), fmt::format("cannot reach the broker at {}: {}", context_.globals.endpoint,
                                                   WhyNotConnected(std::string(ToStd(status.message())))));
  }

  // A wrong line is its own fault; anything else is the broker's state, and would meet the next line too.
  bool Hopeless() const { return lost_ > 0; }
  uint64_t failed() const { return refused_ + lost_; }
  uint64_t answered() const { return enqueued_ + failed(); }

  void Summarize() {
    if (refused_ > kRefusedShown) {
      context_.Note(fmt::format("penstock: {} more lines were rejected", FormatCount(refused_ - kRefusedShown)));
    }
    if (lost_ > 0) {
      context_.Error(Annotate(Explain(failure_), fmt::format("line {} and later lines", first_lost_)));
    }
    if (!input_.ok()) context_.Error(input_);
    std::string text = fmt::format("enqueued {} in {}, {}/s", CountOf(enqueued_ - duplicates_, "task"),
                                   penstock::FormatDuration(Elapsed()), FormatRate(RateOf(enqueued_)));
    if (duplicates_ > 0) text += fmt::format("; {} already existed", FormatCount(duplicates_));
    if (failed() > 0) text += fmt::format("; {} failed", FormatCount(failed()));
    if (stopped_early_) text += fmt::format("; stopped after line {}", FormatCount(payloads_.line()));
    if (!input_.ok() && sent_ > 0) text += "; the rest of the input was skipped";
    context_.Note(text);
  }

  CommandContext& context_;
  const NewTask& model_;
  ListPrinter list_;
  const absl::Duration start_ = context_.console.clock->Read().elapsed;
  ProgressLine progress_{context_.console, kProgressInterval};
  Answers answers_;
  Payloads payloads_;
  uint64_t sent_ = 0;
  uint64_t enqueued_ = 0;  // duplicates included
  uint64_t duplicates_ = 0;
  uint64_t refused_ = 0;
  uint64_t lost_ = 0;  // failed, or with an unknown outcome, for a reason that is not their own
  uint64_t first_lost_ = 0;
  bool stopped_early_ = false;
  absl::Status failure_;  // what the exit code says if nothing was enqueued
  absl::Status input_;    // why the rest of the input was not read
  // Last: its threads use the others until it is gone.
  std::unique_ptr<Client> client_;
};

// With the line that a refusal of a task is about. `lines`: the number of each task's.
absl::Status NameLine(const absl::Status& status, const std::vector<uint64_t>& lines) {
  size_t task = 0;
  if (std::sscanf(FieldOf(status).c_str(), "tasks[%zu]", &task) != 1 || task >= lines.size()) return status;
  return Annotate(status, fmt::format("line {}", lines[task]));
}

}  // namespace

absl::StatusOr<int> EnqueueLines(CommandContext& context, const NewTask& model) {
  return LineEnqueuer(context, model).Run();
}

absl::StatusOr<int> EnqueueLinesAtOnce(CommandContext& context, const NewTask& model, const std::string& request_id,
                                       const SpoolFlags& spool_flags) {
  v1::EnqueueManyRequest request;
  request.set_request_id(request_id);
  std::vector<uint64_t> lines;
  size_t bytes = 0;
  Payloads payloads(context, model);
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
  if (model.options.cache && !results.empty() && !results[0].has_cache()) {
    context.Note("the broker has no result cache, so the tasks run uncached; upgrade the broker");
  }
  const auto duplicates = static_cast<size_t>(
      std::count_if(results.begin(), results.end(), [](const auto& result) { return result.duplicate(); }));
  std::string summary = fmt::format("enqueued {} atomically", CountOf(lines.size() - duplicates, "task"));
  if (duplicates > 0) summary += fmt::format("; {} already existed", FormatCount(duplicates));
  context.Note(summary);
  return kExitOk;
}

}  // namespace penstock::cli
