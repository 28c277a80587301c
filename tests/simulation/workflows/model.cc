#include "tests/simulation/workflows/model.h"

#include <algorithm>

#include "fmt/ranges.h"

namespace penstock::broker::flowsim {
namespace {

using Node = v1::WorkflowStep;
using Names = std::set<std::string>;

Time MicrosOf(const google::protobuf::Timestamp& time) { return time.seconds() * kSecond + time.nanos() / 1'000; }
bool IsOver(const v1::Step& step) { return step.state() >= v1::STEP_STATE_COMPLETED; }
bool IsCompleted(const v1::Step& step) { return step.state() == v1::STEP_STATE_COMPLETED; }
bool TookSignal(const v1::Step& step) {
  return step.kind() == v1::STEP_KIND_SIGNAL && IsCompleted(step) && !step.timed_out();
}

const Node& NodeOf(const ModelTask& task, const std::string& name) {
  for (const Node& node : task.spec.workflow().steps()) {
    if (node.name() == name) return node;
  }
  return Node::default_instance();
}

Names DependenciesOf(const Node& node) {
  Names names(node.depends_on().begin(), node.depends_on().end());
  names.insert({node.input(), node.for_each()});
  for (const auto& field : node.inputs()) names.insert(field.second);
  std::erase_if(names, [](const std::string& name) { return name.empty() || name.starts_with('$'); });
  return names;
}

Names UpstreamOf(const ModelTask& task, const std::string& step) {
  Names names;
  for (const std::string& name : DependenciesOf(NodeOf(task, step))) {
    if (names.insert(name).second) names.merge(UpstreamOf(task, name));
  }
  return names;
}

bool HasFailed(const ModelTask& task, const std::string& step) {
  const v1::StepState state = task.Shown(step).state();
  return state == v1::STEP_STATE_CANCELLED || (state == v1::STEP_STATE_FAILED && !NodeOf(task, step).allow_failure());
}

bool AnyFailed(const ModelTask& task, const Names& steps) {
  return std::any_of(steps.begin(), steps.end(), [&](const std::string& name) { return HasFailed(task, name); });
}

void CheckChildren(ModelTask& task, const v1::Step& step, RunLog& log) {
  const auto expect = [&](bool holds, std::string_view rule) { task.Expect(log, holds, step.name(), rule); };
  const ModelTask::StepFacts& facts = task.steps[step.name()];
  std::array<uint32_t, ModelTask::kDeleted + 1> counts = {};
  for (const auto& [index, child] : facts.children) ++counts[child->status];
  const uint32_t failed = counts[ModelTask::kDead] + counts[ModelTask::kCancelled];
  const bool running = step.state() == v1::STEP_STATE_RUNNING;
  expect(running || counts[ModelTask::kOpen] == 0, "a step with an unfinished child is running");
  if (step.kind() == v1::STEP_KIND_CALL) {
    expect(IsCompleted(step) == (counts[ModelTask::kCompleted] == 1), "a call completes with its child");
    expect(!running || failed == 0, "a failure reaches the parent in the same commit");
    expect(!step.has_start_time() || facts.children.size() == 1, "a started call has a child");
    return;
  }
  expect(step.children() == facts.children.size() && step.completed() == counts[ModelTask::kCompleted],
         "counters equal children");
  // A purged child is reported when the janitor reaches it.
  expect(step.failed() >= failed && step.failed() <= failed + counts[ModelTask::kDeleted], "failures are counted once");
  const Node& node = NodeOf(task, step.name());
  if (step.state() == v1::STEP_STATE_FAILED) expect(step.failed() > node.max_failures(), "max_failures are tolerated");
  if (step.children() > flows::kPageChildren) log.covered.insert("fan-out of several pages");
  if (!IsCompleted(step)) return;
  const bool is_graph = task.spec.has_workflow();
  expect(step.children() == (is_graph ? task.ValueOf(node.for_each()).items->size() : facts.items),
         "a join waits for every item");
  expect(!is_graph || step.failed() <= node.max_failures(), "more than max_failures fail the step");
}

void CheckWait(ModelTask& task, const v1::Step& step, RunLog& log) {
  const auto expect = [&](bool holds, std::string_view rule) { task.Expect(log, holds, step.name(), rule); };
  const auto& unread = task.view.unread_signals();
  const auto buffered = static_cast<size_t>(
      std::count_if(unread.begin(), unread.end(), [&](const auto& signal) { return signal.name() == step.name(); }));
  expect(buffered + (TookSignal(step) ? 1 : 0) == task.steps[step.name()].signals.size(), "each signal is kept once");
  if (step.timed_out() || (step.kind() == v1::STEP_KIND_SLEEP && IsCompleted(step))) {
    const Node& node = NodeOf(task, step.name());
    const Time due = MicrosOf(step.start_time()) + (node.sleep().seconds() + node.timeout().seconds()) * kSecond;
    expect(MicrosOf(step.end_time()) >= std::max(due, MicrosOf(step.wake_time())), "a wait does not end early");
  }
  if (TookSignal(step)) log.covered.insert("signal received");
  if (step.timed_out()) log.covered.insert("signal timed out");
}

void CheckCondition(const ModelTask& task, const v1::Step& step, RunLog& log) {
  if (step.state() == v1::STEP_STATE_PENDING) return;
  const Node& node = NodeOf(task, step.name());
  bool met = true;
  for (const std::string& name : DependenciesOf(node)) {
    const v1::Step& before = task.Shown(name);
    task.Expect(
        log, IsOver(before) && (!step.has_start_time() || MicrosOf(before.end_time()) <= MicrosOf(step.start_time())),
        step.name(), "no step starts early");
    met = met && !HasFailed(task, name) && before.state() != v1::STEP_STATE_SKIPPED;
  }
  if (node.when() == Node::WHEN_FAILURE) met = AnyFailed(task, UpstreamOf(task, step.name()));
  if (node.when() == Node::WHEN_ALWAYS) met = true;
  task.Expect(log, met == (step.state() != v1::STEP_STATE_SKIPPED), step.name(), "`when` decides what is skipped");
  if (node.when() == Node::WHEN_FAILURE && IsCompleted(step)) log.covered.insert("failure step ran");
  task.Expect(log, node.when() != Node::WHEN_ALWAYS || step.state() != v1::STEP_STATE_CANCELLED, step.name(),
              "no cancellation stops an always step");
}

void CheckGraphEnd(ModelTask& task, RunLog& log) {
  const bool completed = task.status == ModelTask::kCompleted;
  if (!completed && task.reason != DeadReason::kChildFailed) {
    return task.Expect(log, task.reason != DeadReason::kRejected, "", "the output is valid");
  }
  bool failed = false;
  for (const v1::Step& step : task.view.steps()) {
    const bool cancelled = step.state() == v1::STEP_STATE_CANCELLED;
    task.Expect(log, IsOver(step), step.name(), "a graph ends after its steps");
    task.Expect(log, !cancelled || (!completed && task.spec.workflow().fail_fast()), step.name(),
                "a step is cancelled for a reason");
    if (cancelled) log.covered.insert("failed fast");
    failed = failed || (!cancelled && HasFailed(task, step.name()));
  }
  task.Expect(log, failed != completed, "", "a graph fails if and only if a step has failed");
  task.result = task.ValueOf(task.spec.workflow().output());
}

}  // namespace

const v1::Step& ModelTask::Shown(const std::string& step) const {
  for (const v1::Step& shown : view.steps()) {
    if (shown.name() == step) return shown;
  }
  return v1::Step::default_instance();
}

JsonArray ModelTask::ValueOf(const std::string& step) {
  const v1::Step& shown = Shown(step);
  const StepFacts& facts = steps[step];
  if (!IsCompleted(shown)) return {};
  if (TookSignal(shown) && !facts.signals.empty()) return facts.signals.front();
  if (shown.kind() == v1::STEP_KIND_CALL && !facts.children.empty()) return facts.children.begin()->second->result;
  if (shown.kind() != v1::STEP_KIND_MAP) return {facts.stored};
  std::vector<std::string> results;
  for (const auto& [index, child] : facts.children)
    results.push_back(child->status == kCompleted ? child->result.text : "null");
  return JsonArray::Of(std::move(results));
}

void ModelTask::Redrive(const std::string& from_step) {
  status = kOpen;
  ++redrives;
  for (auto& [name, facts] : steps) facts.started_under = FencingToken();
  bool reset = false;
  for (const v1::Step& step : view.steps()) {
    if (spec.has_workflow()) {
      const Names upstream = UpstreamOf(*this, step.name());
      reset = upstream.contains(from_step) || AnyFailed(*this, upstream);
    }
    reset = reset || step.name() == from_step;
    if (!reset) continue;
    StepFacts& facts = steps[step.name()];
    facts.children.clear();
    facts.stored.clear();
    if (TookSignal(step) && !facts.signals.empty()) facts.signals.pop_front();
  }
}

void ModelTask::Expect(RunLog& log, bool holds, std::string_view step, std::string_view rule) const {
  if (holds) return;
  log.Fail(fmt::format("violated: {}\ntask {}, step '{}': {}", rule, id.ToString(), step, view.ShortDebugString()));
}

void CheckView(ModelTask& task, RunLog& log) {
  const bool ended = task.status != ModelTask::kOpen;
  for (const v1::Step& step : task.view.steps()) {
    task.Expect(log, !ended || step.state() != v1::STEP_STATE_RUNNING, step.name(), "a parent ends after its steps");
    if (step.kind() == v1::STEP_KIND_CALL || step.kind() == v1::STEP_KIND_MAP) CheckChildren(task, step, log);
    CheckWait(task, step, log);
    if (task.spec.has_workflow()) CheckCondition(task, step, log);
  }
  if (task.view.ending() != v1::TASK_STATE_UNSPECIFIED)
    log.covered.insert("ending as " + v1::TaskState_Name(task.view.ending()));
  if (ended && task.spec.has_workflow()) CheckGraphEnd(task, log);
}

void CheckNewChild(const ModelTask& child, RunLog& log) {
  ModelTask& parent = *child.parent;
  const v1::TaskParent& link = child.spec.parent();
  const auto expect = [&](bool holds, std::string_view rule) { parent.Expect(log, holds, link.step(), rule); };
  expect(parent.Shown(link.step()).has_start_time(), "only a started step has children");
  if (!parent.spec.has_workflow()) {
    return expect(!link.has_index() || child.spec.payload() == std::to_string(link.index()), "items keep their order");
  }
  const Node& node = NodeOf(parent, link.step());
  expect(child.spec.queue() == (node.task().queue().empty() ? parent.spec : node.task()).queue(),
         "queues are inherited");
  if (node.input() == "$error") return expect(child.spec.payload().starts_with(R"({"step":"s)"), "$error names a step");
  const auto read = [&](const std::string& source) -> std::string {
    if (source == "$input") return parent.spec.payload().empty() ? "null" : parent.spec.payload();
    if (source != "$item") return parent.ValueOf(source).text;
    const JsonArray array = parent.ValueOf(node.for_each());
    return link.index() < array.items->size() ? array.items->at(link.index()) : "no such item";
  };
  Names fields;
  for (const auto& field : node.inputs()) fields.insert(fmt::format(R"("{}":{})", field.first, read(field.second)));
  std::string payload;
  if (!node.input().empty()) payload = read(node.input());
  if (!node.for_each().empty()) payload = read("$item");
  if (!fields.empty()) payload = fmt::format("{{{}}}", fmt::join(fields, ","));
  expect(child.spec.payload() == payload, "a payload has the latest results of its sources");
}

}  // namespace penstock::broker::flowsim
