#include "client/cli/workflow/view.h"

#include "absl/strings/str_join.h"
#include "client/cli/estimate_text.h"
#include "client/cli/output.h"
#include "client/cli/task_view.h"
#include "client/cli/workflow/value_text.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace penstock::cli::workflow {
namespace {

Cell StepStateCell(v1::StepState state) {
  const std::string word = Word(v1::StepState_Name(state), "STEP_STATE_");
  switch (state) {
    case v1::STEP_STATE_RUNNING:
      return {word, Style::kBold};
    case v1::STEP_STATE_COMPLETED:
      return {word, Style::kGreen};
    case v1::STEP_STATE_FAILED:
      return {word, Style::kRed};
    default:
      return {word, Style::kDim};
  }
}

std::string TextOrDash(const std::string& text) { return text.empty() ? "-" : text; }

std::string StepAction(const v1::Step& step) {
  if (step.kind() == v1::STEP_KIND_CALL) return step.type();
  const std::string kind =
      step.kind() == v1::STEP_KIND_MAP ? "fan-out" : Word(v1::StepKind_Name(step.kind()), "STEP_KIND_");
  return step.type().empty() ? kind : kind + " " + step.type();
}

const char* WakeVerb(v1::StepKind kind) {
  if (kind == v1::STEP_KIND_RUN) return "retries ";
  return kind == v1::STEP_KIND_SLEEP ? "wakes " : "times out ";
}

std::string StepNotes(const v1::Step& step, absl::Time now) {
  std::vector<std::string> notes;
  if (step.kind() == v1::STEP_KIND_MAP && step.has_start_time()) {
    notes.push_back(fmt::format("{} of {}{} completed", FormatCount(step.completed()), FormatCount(step.children()),
                                step.sealed() ? "" : "+"));
    if (step.failed() > 0) notes.push_back(FormatCount(step.failed()) + " failed");
    if (step.retrying() > 0) notes.push_back(FormatCount(step.retrying()) + " retrying");
  }
  if (step.state() == v1::STEP_STATE_RUNNING && step.has_wake_time()) {
    notes.push_back(WakeVerb(step.kind()) + Relative(FromProto(step.wake_time()), now));
  }
  if (step.state() == v1::STEP_STATE_FAILED && step.handled()) notes.emplace_back("final (handled)");
  if (step.attempts() > 0) notes.push_back(CountOf(step.attempts(), "failed attempt"));
  if (!step.winner().empty()) notes.push_back("won by " + step.winner());
  if (step.kind() == v1::STEP_KIND_DEFER && step.state() == v1::STEP_STATE_PENDING)
    notes.emplace_back("on failure, timeout or cancellation");
  if (step.when() == v1::WorkflowStep::WHEN_FAILURE) notes.emplace_back("on failure");
  if (step.when() == v1::WorkflowStep::WHEN_ALWAYS) notes.emplace_back("always");
  if (step.state() == v1::STEP_STATE_FAILED && step.allow_failure()) notes.emplace_back("failure allowed");
  if (!step.sender().empty()) notes.push_back("sent by " + step.sender());
  if (step.last_failure().has_error()) {
    // The error of a cancellation or a timeout says less than that of the last attempt.
    notes.push_back((step.retrying() > 0 ? "" : "last attempt: ") + ErrorLine(step.last_failure().error()));
  } else if (step.has_error()) {
    notes.push_back(ErrorLine(step.error()));
  } else if (step.timed_out()) {
    notes.emplace_back("timed out");
  }
  return absl::StrJoin(notes, ", ");
}

Row StepRow(const v1::Step& step, absl::Time now) {
  constexpr int kDependenciesWidthMax = 40;
  const absl::Duration took = (step.has_end_time() ? FromProto(step.end_time()) : now) - FromProto(step.start_time());
  return {{{.title = "STEP", .shrink_to = 12}, {step.name(), Style::kBold}},
          {{.title = "STATE"}, step.retrying() > 0 ? Cell("retrying", Style::kYellow) : StepStateCell(step.state())},
          {{.title = "ACTION", .shrink_to = 16, .optional = 3}, TextOrDash(StepAction(step))},
          {{.title = "AFTER", .shrink_to = 10, .optional = 1},
           TextOrDash(Cut(Printable(absl::StrJoin(step.depends_on(), ",")), kDependenciesWidthMax))},
          {{.title = "TIME", .right = true, .optional = 2},
           step.has_start_time() ? penstock::FormatDuration(std::max(took, absl::ZeroDuration())) : "-"},
          {{.title = "TASK"}, TextOrDash(step.task_id())},
          {{.title = "NOTES", .shrink_to = 28}, StepNotes(step, now)}};
}

}  // namespace

std::string RenderSnapshot(const CommandContext& context, const Snapshot& snapshot) {
  constexpr int kWidth = 10;
  const v1::Task& task = snapshot.task;
  const absl::Time now = context.Now();
  const bool dead = task.state() == v1::TASK_STATE_DEAD;
  std::string state = Paint(StateWord(task.state()), StyleOf(task.state()), context.Color());
  if (dead) state += ", " + ReasonWord(task.dead_reason());
  if (task.has_stop()) state += ", stopped";
  if (!task.has_end_time() && snapshot.workflow.ending() != v1::TASK_STATE_UNSPECIFIED) {
    state += fmt::format("; will be {} once its children have ended", StateWord(snapshot.workflow.ending()));
  }
  Facts facts(kWidth);
  facts.Add("workflow", Paint(task.task_id(), Style::kBold, context.Color()));
  facts.Add("name", Printable(task.spec().type()));
  facts.Add("queue", Printable(task.spec().queue()));
  facts.Add("parent", ParentText(task.spec()));
  facts.Add("state", state);
  if (task.has_progress()) facts.Add("progress", ProgressText(task.progress()));
  facts.Add("release", Printable(task.release()));
  const std::string explained = dead ? "" : ExplainLines(context, snapshot.explanation, kWidth);
  AddStopFacts(context, task, explained, &facts);
  AddFailingStep(context, task, &facts);
  facts.text += explained;
  if (dead && !task.attempts().empty()) facts.Add("error", ErrorLine(task.attempts().rbegin()->error()));
  if (dead) facts.Add("to retry", RetryAdvice(task.task_id(), snapshot.explanation));
  facts.Add("created", RelativeAndExact(FromProto(task.create_time()), now));
  if (task.has_end_time()) facts.Add("ended", RelativeAndExact(FromProto(task.end_time()), now));
  if (task.has_workflow_start_time()) {
    const absl::Duration took =
        (task.has_end_time() ? FromProto(task.end_time()) : now) - FromProto(task.workflow_start_time());
    facts.Add("duration", penstock::FormatDuration(std::max(took, absl::ZeroDuration())));
  }
  if (!task.result().empty()) facts.Add("result", "penstock task result " + task.task_id());
  AddFileFacts(task, &facts);
  for (const auto& signal : snapshot.workflow.unread_signals()) {
    facts.Add("unread",
              Printable(fmt::format("signal {}, sent {}{}", signal.name(), Relative(FromProto(signal.send_time()), now),
                                    signal.sender().empty() ? "" : " by " + signal.sender())));
    facts.Add("  value", ValueLine(signal.value()));
  }
  if (snapshot.workflow.steps().empty()) {
    facts.Add("steps", "none");
    return facts.text;
  }
  Table table;
  for (const v1::Step& step : snapshot.workflow.steps()) table.Add(StepRow(step, now));
  return facts.text + "\n" + table.Render(context.MakeTableOptions()) +
         RenderResults(task.task_id(), snapshot.workflow);
}

std::string SnapshotJson(const Snapshot& snapshot) {
  const auto tree = [](const google::protobuf::Message& message) {
    return nlohmann::ordered_json::parse(MessageJson(message));
  };
  nlohmann::ordered_json json = {{"task", tree(snapshot.task)}};
  json.update(tree(snapshot.workflow));
  json["reasons"] = tree(snapshot.explanation)["reasons"];
  return json.dump();
}

Row ChildRow(const v1::StepChild& child) {
  return {{{.title = "INDEX", .right = true}, std::to_string(child.index())},
          {{.title = "TASK"}, {TextOrDash(child.task_id()), Style::kBold}},
          {{.title = "STATE"}, StepStateCell(child.state())},
          {{.title = "ERROR", .shrink_to = 24}, ErrorLine(child.error())},
          {{.title = "RESULT", .shrink_to = 24}, ValueLine(child.value())}};
}

}  // namespace penstock::cli::workflow
