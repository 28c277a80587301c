#include "client/cli/workflow/graph_lint.h"

#include <algorithm>
#include <bitset>
#include <map>
#include <string_view>
#include <utility>

#include "client/proto_time.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/workflow_sources.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {
namespace {

constexpr int kGraphStepsMax = 1'000;
using StepSet = std::bitset<kGraphStepsMax>;

bool CanFail(const v1::WorkflowStep& step) { return step.has_task() || step.has_timeout(); }

// What is certain when a step runs.
struct StepFacts {
  enum class Progress { kNew, kVisiting, kKnown };

  Progress progress = Progress::kNew;
  StepSet ancestors;
  StepSet succeeded;
  bool follows_condition = false;  // it or an ancestor is a failure or always step
  absl::Duration earliest_end;     // if it succeeds
};

class GraphLint {
 public:
  // `path` is the API's path of `task`.
  GraphLint(const v1::TaskSpec& task, std::string path, const SourceMap& sources, std::vector<std::string>* warnings)
      : task_(task),
        graph_(task.workflow()),
        path_(std::move(path)),
        sources_(sources),
        warnings_(warnings),
        facts_(graph_.steps_size()) {}

  absl::Status Run() {
    if (!Analyze()) return absl::OkStatus();
    for (int i = 0; i < graph_.steps_size(); ++i) {
      RETURN_IF_ERROR(CheckCondition(i));
      for (const workflow_sources::Use& use : workflow_sources::UsesOf(graph_.steps(i)))
        RETURN_IF_ERROR(CheckSource(i, use));
      RETURN_IF_ERROR(CheckNested(i));
      WarnOfIneffectiveOptions(i);
    }
    WarnOfShortLife();
    return CheckOutput();
  }

 private:
  // False: the graph is invalid.
  bool Analyze() {
    if (graph_.steps_size() > kGraphStepsMax) return false;
    for (int i = 0; i < graph_.steps_size(); ++i) {
      const v1::WorkflowStep& step = graph_.steps(i);
      numbers_[step.name()] = i;
      fallible_[i] = CanFail(step) && !step.allow_failure();
      on_failure_[i] = step.when() == v1::WorkflowStep::WHEN_FAILURE;
    }
    // A step that fail_fast cancels counts as failed.
    if (graph_.fail_fast() && (fallible_ & ~on_failure_).any()) fallible_.set();
    for (int i = 0; i < graph_.steps_size(); ++i) {
      if (!Analyze(i)) return false;
    }
    return true;
  }

  bool Analyze(int number) {
    StepFacts& facts = facts_[number];
    if (facts.progress != StepFacts::Progress::kNew) return facts.progress == StepFacts::Progress::kKnown;
    facts.progress = StepFacts::Progress::kVisiting;
    const v1::WorkflowStep& step = graph_.steps(number);
    const bool conditional = step.when() > v1::WorkflowStep::WHEN_SUCCESS;
    facts.follows_condition = conditional;
    std::vector<std::string_view> names(step.depends_on().begin(), step.depends_on().end());
    for (const workflow_sources::Use& use : workflow_sources::UsesOf(step)) {
      if (!use.source.starts_with('$')) names.push_back(use.source);
    }
    for (const std::string& source : step.files_from()) {
      if (!source.starts_with('$')) names.push_back(source);
    }
    for (const std::string_view name : names) {
      const int dependency = NumberOf(name);
      if (dependency < 0 || !Analyze(dependency)) return false;
      facts.ancestors.set(dependency) |= facts_[dependency].ancestors;
      facts.follows_condition |= facts_[dependency].follows_condition;
      if (conditional) continue;
      facts.succeeded |= SucceededWith(dependency);
      facts.earliest_end = std::max(facts.earliest_end, facts_[dependency].earliest_end);
    }
    facts.earliest_end += FromProto(step.sleep()) + FromProto(step.task().delay());
    facts.progress = StepFacts::Progress::kKnown;
    return true;
  }

  int NumberOf(std::string_view name) const {
    const auto found = numbers_.find(name);
    return found == numbers_.end() ? -1 : found->second;
  }

  StepSet SucceededWith(int number) const { return StepSet(facts_[number].succeeded).set(number); }

  // Whether a failure step cannot run if these steps have succeeded.
  bool Excludes(const StepSet& succeeded, int number) const {
    return on_failure_[number] && (facts_[number].ancestors & fallible_ & ~succeeded).none();
  }

  absl::Status CheckCondition(int number) const {
    const StepFacts& facts = facts_[number];
    if (facts.follows_condition && facts.ancestors.none()) {
      return Error(number, ".when",
                   on_failure_[number] ? "is never met without dependencies; name the steps to watch in depends_on"
                                       : "an always step without dependencies would run first; name the steps to "
                                         "clean up after in depends_on");
    }
    if (Excludes({}, number)) {
      return Error(number, ".when",
                   "is never met, because no dependency can fail; remove their allow_failure, give a signal a "
                   "timeout, or use when: always");
    }
    for (int other = 0; facts.follows_condition && other < graph_.steps_size(); ++other) {
      if (!facts.succeeded[other] || !Excludes(facts.succeeded, other) || Excludes({}, other)) continue;
      return Error(number, "",
                   fmt::format("can never run, because {} runs only after a failure of steps that must succeed for "
                               "this one; add when: always, or remove a dependency",
                               graph_.steps(other).name()));
    }
    return absl::OkStatus();
  }

  absl::Status CheckSource(int number, const workflow_sources::Use& use) {
    const std::string field = "." + use.field;
    if (use.source == "$error" && use.field == "for_each")
      return Error(number, field, "$error is never an array; pass it with input");
    if (use.source == "$error" && !facts_[number].follows_condition)
      return Error(number, field, "this step runs on success, so it has no $error; add when: failure or when: always");
    const int source = NumberOf(use.source);
    if (source < 0) return absl::OkStatus();
    if (graph_.steps(source).has_sleep())
      return Error(number, field, fmt::format("{} is a sleep, which has no result; name it in depends_on", use.source));
    if (!Excludes(SucceededWith(source), number)) return absl::OkStatus();
    const absl::Status always_null =
        Error(number, field,
              fmt::format("is always null, because this step runs only if {0} has no result; name {0} in depends_on, "
                          "and pass $error or $input",
                          use.source));
    if (!use.field.starts_with("inputs.")) return always_null;
    Warn(always_null);
    return absl::OkStatus();
  }

  absl::Status CheckNested(int number) {
    const v1::WorkflowStep& step = graph_.steps(number);
    if (!step.task().has_workflow()) return absl::OkStatus();
    const bool has_input = workflow_sources::HasSources(step) || !step.task().payload().empty();
    const bool reads_input = workflow_sources::ReadsInput(step.task().workflow());
    if (reads_input && !has_input)
      return Error(number, "", "the nested workflow reads $input, but does not inherit one; add input: $input here");
    if (has_input && !reads_input)
      Warn(Error(number, "", "no step of the nested workflow reads its input; add input: $input to one of them"));
    return GraphLint(step.task(), StepPath(number) + ".task", sources_, warnings_).Run();
  }

  absl::Status CheckOutput() const {
    const int output = NumberOf(graph_.output());
    if (output < 0 || (SucceededWith(output) & on_failure_).none()) return absl::OkStatus();
    return sources_.Locate(InvalidField(
        path_ + ".workflow.output",
        graph_.output() + " runs only after a failure, and a failed workflow has no result; name another step"));
  }

  void WarnOfIneffectiveOptions(int number) {
    const v1::WorkflowStep& step = graph_.steps(number);
    if (step.allow_failure() && !CanFail(step)) {
      Warn(Error(number, ".allow_failure",
                 "has no effect, because a sleep or a signal without a timeout cannot fail; remove it"));
    }
    const v1::RetryPolicy& retry = step.task().retry_policy();
    if (retry.max_attempts() == 1 && (retry.has_initial_backoff() || retry.has_max_backoff() || retry.has_jitter() ||
                                      retry.multiplier() != 0 || retry.backoff() != v1::BACKOFF_UNSPECIFIED)) {
      Warn(Error(number, ".task.retry_policy.max_attempts",
                 "includes the first attempt, so the backoff has no effect; use 2 for one retry"));
    }
    if (step.has_timeout() && step.when() != v1::WorkflowStep::WHEN_ALWAYS &&
        OutlastsWorkflow(facts_[number].earliest_end + FromProto(step.timeout()))) {
      Warn(Error(number, ".timeout", "has no effect, because the workflow's life_timeout ends first; shorten it"));
    }
  }

  void WarnOfShortLife() {
    for (int i = 0; i < graph_.steps_size(); ++i) {
      if (facts_[i].follows_condition || !OutlastsWorkflow(facts_[i].earliest_end)) continue;
      return Warn(
          Error(i, "", "cannot end within the workflow's life_timeout; raise it, or shorten sleeps and delays"));
    }
  }

  bool OutlastsWorkflow(absl::Duration time) const {
    return task_.has_life_timeout() && time >= FromProto(task_.life_timeout());
  }

  std::string StepPath(int number) const { return fmt::format("{}.workflow.steps[{}]", path_, number); }

  absl::Status Error(int number, const std::string& field, std::string_view problem) const {
    return sources_.Locate(InvalidField(StepPath(number) + field, problem));
  }

  void Warn(const absl::Status& problem) { warnings_->emplace_back(problem.message()); }

  const v1::TaskSpec& task_;
  const v1::Workflow& graph_;
  const std::string path_;
  const SourceMap& sources_;
  std::vector<std::string>* const warnings_;
  std::map<std::string_view, int> numbers_;
  std::vector<StepFacts> facts_;
  StepSet fallible_;
  StepSet on_failure_;
};

}  // namespace

absl::Status LintGraph(const Definition& definition, std::vector<std::string>* warnings) {
  return GraphLint(definition.task, "task", definition.sources, warnings).Run();
}

}  // namespace penstock::cli::workflow
