#include "client/cli/task_view.h"

#include <algorithm>
#include <map>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "client/cli/celery_task.h"
#include "client/cli/estimate_text.h"
#include "client/cli/output.h"
#include "client/cli/task_fields.h"
#include "client/proto_time.h"
#include "common/ansi.h"
#include "common/unavailable_result.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

constexpr int kLabelWidth = 10;

std::string CurrentStepText(const v1::Task& task) {
  return task.previous_step().empty() ? task.current_step() : "after " + task.previous_step();
}

// Includes the time that the workflow has spent waiting.
std::string WorkflowDurationText(const v1::Task& task, absl::Time now) {
  if (!task.has_workflow_start_time()) return "";
  if (task.has_run_duration()) return penstock::FormatDuration(FromProto(task.run_duration()));
  const absl::Time end = task.has_end_time() ? FromProto(task.end_time()) : now;
  return penstock::FormatDuration(std::max(end - FromProto(task.workflow_start_time()), absl::ZeroDuration()));
}

// A column that appears only if a listed task has a value for it.
ColumnCell SparseCell(const char* title, int optional, const std::string& text) {
  return {{.title = title, .shrink_to = 13, .optional = optional, .hide_dashes = true}, text.empty() ? "-" : text};
}

class Story : private Facts {
 public:
  Story(const CommandContext& context, const v1::Task& task, bool payload_requested)
      : Facts(kLabelWidth),
        context_(context),
        task_(task),
        now_(context.Now()),
        color_(context.Color()),
        is_celery_(IsCeleryTask(task)),
        hides_message_(is_celery_ && !payload_requested) {}

  // `explained`: lines that say why it is not running.
  std::string Render(const std::string& explained) {
    const v1::TaskSpec& spec = task_.spec();
    Add("task", Paint(task_.task_id(), Style::kBold, color_));
    Add("state", State());
    AddStopFacts(context_, task_, explained, this);
    AddFailingStep(context_, task_, this);
    text += explained;
    if (explained.empty()) Add("waiting", Paint(Printable(task_.waiting_reason()), Style::kYellow, color_));
    Add("queue", Printable(spec.queue()));
    Add("type", Printable(spec.type()));
    if (is_celery_) AddCeleryCall();
    Add("release", Printable(task_.release()));
    Add("parent", ParentText(spec));
    Add("step", Printable(CurrentStepText(task_)));
    if (task_.is_workflow()) Add("steps", "penstock workflow get " + task_.task_id());
    if (task_.has_priority() || spec.has_priority()) {
      Add("priority", std::to_string(task_.has_priority() ? task_.priority() : spec.priority()));
    }
    Add("tags", Printable(absl::StrJoin(spec.tags(), ", ")));
    const std::map<std::string, std::string> headers(spec.headers().begin(), spec.headers().end());
    for (const auto& [key, value] : headers) {
      if (!hides_message_ || key != kCeleryHeader) Add("header", Printable(fmt::format("{}={}", key, value)));
    }
    if (spec.has_unique_key() && !is_celery_) Add("unique", UniqueKey());
    Add("cache key", Printable(spec.cache().effective_key()));
    ShowTaskFields(spec, this);
    const std::map<std::string, std::string> labels(spec.worker_labels().begin(), spec.worker_labels().end());
    Add("labels", Printable(absl::StrJoin(labels, ", ", absl::PairFormatter("="))));
    AddTimes();
    if (!spec.has_workflow()) Add("attempts", Attempts());
    Add("worker", Printable(task_.worker()));
    if (task_.has_progress()) {
      const v1::Progress& progress = task_.progress();
      const std::string reported = ", reported " + Relative(FromProto(progress.update_time()), now_);
      Add("progress", ProgressText(progress) + (progress.has_update_time() ? reported : ""));
    }
    if (!hides_message_ && !spec.payload().empty()) {
      Add("payload", Bytes(spec.payload(), spec.content_type(), "payload"));
    }
    const bool done = task_.state() == v1::TASK_STATE_COMPLETED || task_.state() == v1::TASK_STATE_CANCELLED;
    if (done && !task_.input_kept() && !task_.withheld()) {
      Add("payload", fmt::format("not kept; to keep future ones: penstock queue update {} --keep-input yes",
                                 Printable(spec.queue())));
    }
    // A Celery task's checkpoint is only the worker's start marker.
    if (!is_celery_ && !task_.checkpoint().empty()) Add("checkpoint", Bytes(task_.checkpoint(), "", "checkpoint"));
    if (IsUnavailableResult(task_.result_content_type())) Add("result", "unavailable; see the task's log");
    if (!task_.result().empty()) Add("result", Bytes(task_.result(), task_.result_content_type(), "result"));
    AddFileFacts(task_, this);
    if (task_.withheld())
      Add("withheld", "payload, headers, checkpoint and result require the read-payloads permission");
    Add("log", fmt::format("penstock task tail {}", task_.task_id()));
    for (const v1::Attempt& attempt : task_.attempts()) AddAttempt(attempt);
    // Not cut: the terminal breaks long lines, and the end of an error may be what matters.
    return text;
  }

 private:
  void AddCeleryCall() {
    if (task_.withheld()) return;
    const CeleryCall call = CeleryCallOf(task_.spec());
    if (call.name != task_.spec().type()) Add("name", call.name);
    Add("args", call.args);
    Add("kwargs", call.kwargs);
    if (call.args.empty() && call.kwargs.empty()) {
      if (hides_message_) Add("args", "hidden; see penstock task get --payload " + task_.task_id());
    } else if (task_.revision() > (task_.dead_letter_source().empty() ? 0U : 1U)) {
      Add("edited", "the arguments are shown as they were sent");
    }
  }

  std::string State() const {
    std::string state = Paint(StateWord(task_.state()), StyleOf(task_.state()), color_);
    if (task_.state() == v1::TASK_STATE_DEAD) state += fmt::format(", {}", ReasonWord(task_));
    if (!task_.dead_letter_source().empty()) state += ", dead-lettered from " + Printable(task_.dead_letter_source());
    if (!task_.superseded_by().empty()) state += ", superseded by task " + Printable(task_.superseded_by());
    if (task_.has_stop()) state += ", stopped";
    if (task_.snoozed()) state += ", snoozed";
    if (task_.cancel_requested()) state += ", cancellation requested";
    if (task_.stuck()) state += ", stuck: the attempt was abandoned but its handler still occupies a slot";
    return state;
  }

  std::string UniqueKey() const {
    const v1::UniqueKey& unique = task_.spec().unique_key();
    if (!unique.has_window() && (task_.has_end_time() || !task_.dead_letter_source().empty()))
      return Printable(unique.key());
    const std::string until = unique.scope() == v1::UNIQUE_SCOPE_WAITING ? "until the task is dispatched"
                              : FromProto(unique.window()) == absl::ZeroDuration()
                                  ? "until the task finishes"
                                  : "for " + penstock::FormatDuration(FromProto(unique.window()));
    return fmt::format("{}, {}", Printable(unique.key()), until);
  }

  void AddTimes() {
    const auto add = [this](std::string_view label, bool is_set, const google::protobuf::Timestamp& time) {
      if (is_set) Add(label, RelativeAndExact(FromProto(time), now_));
    };
    add("created", task_.has_create_time(), task_.create_time());
    const bool waits = task_.state() == v1::TASK_STATE_SCHEDULED || task_.state() == v1::TASK_STATE_RETRYABLE;
    add("due", waits && task_.has_run_time(), task_.run_time());
    add("expires", task_.spec().has_expire_time(), task_.spec().expire_time());
    if (task_.spec().has_start_within()) {
      Add("expires", penstock::FormatDuration(FromProto(task_.spec().start_within())) + " after it first becomes due");
    }
    if (task_.spec().has_life_timeout()) {
      Add("deadline",
          penstock::FormatDuration(FromProto(task_.spec().life_timeout())) + " from when it first becomes due");
    }
    add("ended", task_.has_end_time(), task_.end_time());
    Add("duration", WorkflowDurationText(task_, now_));
    if (task_.has_forget_time()) Add("retention", "ends " + RelativeAndExact(FromProto(task_.forget_time()), now_));
    if (!is_celery_ && !task_.spec().has_workflow() && (task_.has_run_timeout() || task_.spec().has_run_timeout())) {
      const auto& timeout = task_.has_run_timeout() ? task_.run_timeout() : task_.spec().run_timeout();
      Add("timeout", penstock::FormatDuration(FromProto(timeout)) + " per attempt");
    }
  }

  std::string Attempts() const {
    const int max = task_.max_attempts() > 0 ? task_.max_attempts() : task_.spec().retry_policy().max_attempts();
    // Celery does its own retries.
    std::string attempts =
        max == 0 || is_celery_ ? std::to_string(task_.attempt()) : fmt::format("{} of {}", task_.attempt(), max);
    if (task_.lost_runs() > 0)
      attempts += fmt::format("; lost runs: {}, crashes: {}", task_.lost_runs(), task_.crashes());
    return attempts;
  }

  std::string Bytes(std::string_view bytes, std::string_view content_type, std::string_view command) const {
    constexpr size_t kShown = 2'000;
    std::string what = FormatSize(bytes.size());
    if (!content_type.empty()) what += fmt::format(" of {}", Printable(content_type));
    if (bytes.size() <= kShown && IsText(bytes))
      return fmt::format("{}: {}", what, Printable(bytes.substr(0, bytes.find_last_not_of(" \r\n") + 1)));
    return fmt::format("{}: penstock task {} {}", what, command, task_.task_id());
  }

  void AddAttempt(const v1::Attempt& attempt) {
    const absl::Time start = FromProto(attempt.start_time());
    std::string outcome = "running";
    Style style = Style::kPlain;
    if (attempt.has_end_time()) {
      outcome = Word(v1::AttemptOutcome_Name(attempt.outcome()), "ATTEMPT_OUTCOME_");
      if (attempt.outcome() == v1::ATTEMPT_OUTCOME_COMPLETED) style = Style::kGreen;
      if (attempt.outcome() == v1::ATTEMPT_OUTCOME_FAILED || attempt.outcome() == v1::ATTEMPT_OUTCOME_LOST)
        style = Style::kRed;
    }
    const absl::Duration took = (attempt.has_end_time() ? FromProto(attempt.end_time()) : now_) - start;
    text += fmt::format("\nattempt {}: {} {} {}, started {}", attempt.number(), Paint(outcome, style, color_),
                        attempt.has_end_time() ? "after" : "for", penstock::FormatDuration(took),
                        RelativeAndExact(start, now_));
    if (!attempt.worker().empty()) text += fmt::format(" on {}", Printable(attempt.worker()));
    text += "\n";
    if (!attempt.has_error()) return;
    Indent(attempt.error().type().empty() ? attempt.error().message()
                                          : attempt.error().type() + ": " + attempt.error().message());
    Indent(attempt.error().detail());
  }
  void Indent(std::string_view lines) {
    lines = lines.substr(0, lines.find_last_not_of(" \r\n") + 1);
    if (lines.empty()) return;
    for (const std::string& line : std::vector<std::string>(absl::StrSplit(Printable(StripAnsi(lines), true), '\n'))) {
      text += fmt::format("  {}\n", line);
    }
  }

  const CommandContext& context_;
  const v1::Task& task_;
  const absl::Time now_;
  const bool color_;
  const bool is_celery_;
  const bool hides_message_;
};

std::string StepOfChild(const v1::TaskParent& parent) {
  const std::string step = "step " + parent.step();
  return parent.has_index() ? fmt::format("{}, index {}", step, parent.index()) : step;
}

// What is worth saying about a task in a list.
Cell NoteOf(const v1::Task& task) {
  if (!task.superseded_by().empty()) return "superseded by " + task.superseded_by();
  if (task.state() == v1::TASK_STATE_DEAD) return ReasonWord(task);
  if (!task.dead_letter_source().empty() && task.state() != v1::TASK_STATE_RUNNING)
    return "dead-lettered from " + task.dead_letter_source();
  if (task.stuck()) return Cell("stuck", Style::kYellow);
  if (task.cancel_requested()) return "cancellation requested";
  if (task.has_stop()) return Cell("stopped: " + task.stop().message(), Style::kYellow);
  if (task.has_failing_step()) {
    const v1::StepFailure& failure = task.failing_step();
    return Cell(
        "retrying " + (failure.has_error() ? failure.step() + ": " + ErrorLine(failure.error()) : failure.step()),
        Style::kYellow);
  }
  if (task.snoozed()) return "snoozed";
  if (!task.waiting_reason().empty()) return Cell(task.waiting_reason(), Style::kYellow);
  if (task.has_progress()) return Cell(ProgressText(task.progress()));
  if (task.spec().has_parent()) return Cell(StepOfChild(task.spec().parent()), Style::kDim);
  return "";
}

}  // namespace

std::string ParentText(const v1::TaskSpec& spec) {
  if (!spec.has_parent()) return "";
  return Printable(spec.parent().task_id() + ", " + StepOfChild(spec.parent()));
}

std::string ProgressText(const v1::Progress& progress) {
  std::string text = fmt::format("{:.0f}%", progress.percent());
  if (!progress.text().empty()) text += " " + Printable(StripAnsi(progress.text()));
  if (progress.has_remaining()) {
    // To the second: it is a guess.
    const absl::Duration left = absl::Ceil(FromProto(progress.remaining()), absl::Seconds(1));
    text += fmt::format(", {} left", penstock::FormatDuration(left));
  }
  return text;
}

std::string StateWord(v1::TaskState state) { return Word(v1::TaskState_Name(state), "TASK_STATE_"); }

Style StyleOf(v1::TaskState state) {
  switch (state) {
    case v1::TASK_STATE_COMPLETED:
      return Style::kGreen;
    case v1::TASK_STATE_DEAD:
      return Style::kRed;
    case v1::TASK_STATE_RETRYABLE:
      return Style::kYellow;
    case v1::TASK_STATE_RUNNING:
      return Style::kBold;
    default:
      return Style::kPlain;
  }
}

std::string ReasonWord(v1::DeadReason reason) {
  if (reason == v1::DEAD_REASON_ATTEMPTS_USED_UP) return "retries exhausted";
  return Word(v1::DeadReason_Name(reason), "DEAD_REASON_");
}

std::string ReasonWord(const v1::Task& task) {
  return task.dead_reason() == v1::DEAD_REASON_REJECTED && IsCeleryTask(task) ? "failed"
                                                                              : ReasonWord(task.dead_reason());
}

std::string ErrorLine(const v1::TaskError& error) {
  return Printable(StripAnsi(error.type().empty() ? error.message() : error.type() + ": " + error.message()));
}

void AddFailingStep(const CommandContext& context, const v1::Task& task, Facts* facts) {
  if (!task.has_failing_step()) return;
  const v1::StepFailure& failure = task.failing_step();
  std::string text = "step " + Printable(failure.step());
  if (!failure.task_id().empty()) text += ", task " + Printable(failure.task_id());
  if (failure.has_error()) text += ": " + ErrorLine(failure.error());
  facts->Add(task.has_end_time() ? "failing" : "retrying", Paint(text, Style::kYellow, context.Color()));
}

void AddStopFacts(const CommandContext& context, const v1::Task& task, const std::string& explained, Facts* facts) {
  if (!task.has_stop()) return;
  const v1::WorkflowStop& stop = task.stop();
  std::string where = RelativeAndExact(FromProto(stop.time()), context.Now());
  if (!stop.step().empty()) where += ", at step " + Printable(stop.step());
  facts->Add("stopped", where);
  const std::string cause = Printable(StripAnsi(stop.message()));
  if (explained.find(cause) == std::string::npos) facts->Add("cause", Paint(cause, Style::kYellow, context.Color()));
  if (task.release().empty()) return;
  facts->Add("to move",
             fmt::format("penstock workflow move {} --to RELEASE, if the code of another release can continue it",
                         task.task_id()));
}

void AddFileFacts(const v1::Task& task, Facts* facts) {
  const auto add = [facts](std::string_view label, const v1::TaskFile& file) {
    facts->Add(label,
               Printable(fmt::format("{}, {} of {}", file.name(), FormatSize(file.size()), file.content_type())));
  };
  for (const v1::TaskFile& file : task.spec().files()) add("input", file);
  for (const v1::TaskFile& file : task.files()) add("output", file);
  if (task.files().empty() && task.spec().files().empty()) return;
  facts->Add("files",
             fmt::format("penstock task download {} NAME{}", task.task_id(), task.files().empty() ? " --input" : ""));
}

std::string RetryAdvice(const std::string& id, const v1::ExplainTaskResponse& explain) {
  const bool refused = explain.state() == v1::TASK_STATE_DEAD && !explain.reasons().empty();
  return refused ? Printable(explain.reasons(0).text()) : "penstock workflow retry " + id;
}

std::string RenderTask(const CommandContext& context, const v1::Task& task, const v1::ExplainTaskResponse* explain,
                       bool payload_requested) {
  return Story(context, task, payload_requested)
      .Render(explain == nullptr ? "" : ExplainLines(context, *explain, kLabelWidth));
}

std::string RenderExplanation(const CommandContext& context, const std::string& id,
                              const v1::ExplainTaskResponse& explain) {
  Facts facts(kLabelWidth);
  facts.Add("task", Paint(id, Style::kBold, context.Color()));
  facts.Add("state", Paint(StateWord(explain.state()), StyleOf(explain.state()), context.Color()));
  if (explain.has_position() && explain.reasons_size() == 0) {
    facts.Add("waiting", "not blocked; it will be dispatched next");
  }
  return facts.text + ExplainLines(context, explain, kLabelWidth);
}

std::string RenderDeadExplanation(const CommandContext& context, const v1::Task& task,
                                  const v1::ExplainTaskResponse& explain) {
  Facts facts(kLabelWidth);
  facts.Add("task", Paint(task.task_id(), Style::kBold, context.Color()));
  facts.Add("state", Paint(StateWord(task.state()), StyleOf(task.state()), context.Color()));
  facts.Add("reason", ReasonWord(task));
  if (!task.attempts().empty() && task.attempts().rbegin()->has_error()) {
    facts.Add("error", ErrorLine(task.attempts().rbegin()->error()));
  }
  AddFailingStep(context, task, &facts);
  facts.Add("parent", ParentText(task.spec()));
  facts.Add("to retry",
            task.is_workflow() ? RetryAdvice(task.task_id(), explain) : "penstock dead redrive " + task.task_id());
  return facts.text;
}

Row TaskRow(const v1::Task& task, absl::Time now) {
  const bool waits = task.state() == v1::TASK_STATE_SCHEDULED || task.state() == v1::TASK_STATE_RETRYABLE;
  return {{{.title = "ID"}, {task.task_id(), Style::kBold}},
          {{.title = "QUEUE", .shrink_to = 10}, task.spec().queue()},
          {{.title = "TYPE", .shrink_to = 12}, task.spec().type()},
          {{.title = "STATE"}, {StateWord(task.state()), StyleOf(task.state())}},
          {{.title = "ATTEMPT", .right = true, .optional = 2}, std::to_string(task.attempt())},
          {{.title = "CREATED", .right = true, .optional = 3}, Relative(FromProto(task.create_time()), now)},
          {{.title = "DUE", .right = true, .optional = 1}, waits ? Relative(FromProto(task.run_time()), now) : "-"},
          {{.title = "ENDED", .right = true, .optional = 1}, Relative(FromProto(task.end_time()), now)},
          {{.title = "WORKER", .shrink_to = 10, .optional = 1}, task.worker().empty() ? "-" : task.worker()},
          SparseCell("UNIQUE KEY", 5, IsCeleryTask(task) ? "" : task.spec().unique_key().key()),
          SparseCell("FIFO KEY", 3, task.spec().key()),
          SparseCell("GROUP", 3, task.spec().group()),
          SparseCell("TAGS", 4, absl::StrJoin(task.spec().tags(), ",")),
          SparseCell("PARENT", 4, task.spec().parent().task_id()),
          SparseCell("STEP", 5, CurrentStepText(task)),
          SparseCell("RELEASE", 5, task.release()),
          SparseCell("DURATION", 5, WorkflowDurationText(task, now)),
          {{.title = "NOTES", .shrink_to = 16}, NoteOf(task)}};
}

std::string PayloadPreview(const v1::Task& task) {
  if (!IsCeleryTask(task)) return Printable(task.payload_preview());
  constexpr int kPreviewColumns = 200;
  const CeleryCall call = CeleryCallOf(task.spec());
  return Cut(call.kwargs.empty() || call.kwargs == "{}" ? call.args : call.args + " " + call.kwargs, kPreviewColumns);
}

}  // namespace penstock::cli
