#include "broker/core/flows/graph_runner.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "broker/core/flows/children.h"
#include "broker/core/flows/graph_files.h"
#include "broker/core/flows/graph_inputs.h"
#include "broker/core/flows/json_values.h"
#include "broker/core/flows/signals.h"
#include "broker/core/flows/views.h"
#include "common/json/media_type.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

// One pass over the steps, dependencies first.
class GraphPass {
 public:
  GraphPass(Env& env, Flow* flow)
      : env_(env),
        flow_(flow),
        workflow_(flow->definition->spec.workflow()),
        graph_(*flow->definition->graph),
        spent_before_(env.spent),
        failing_fast_(FailsFast()),
        upstream_(graph_.order.size()) {}

  absl::Status Run() {
    for (const int number : graph_.order) RETURN_IF_ERROR(Visit(number));
    if (!failing_fast_ && FailsFast()) env_.work.Add(flow_->id);
    return absl::OkStatus();
  }

 private:
  // What a step's dependencies mean for it.
  struct Upstream {
    bool ended = true;
    bool succeeded = true;      // all direct ones
    bool failed = false;        // any direct or indirect one
    bool cleanup = false;       // the step is, or follows, a failure or always step
    bool compensation = false;  // the step is, or follows, a failure step
  };

  bool FailsFast() const { return workflow_.fail_fast() && FirstFailure(*flow_) != nullptr; }

  Upstream UpstreamOf(int number) const {
    Upstream result{.cleanup = !RunsOnSuccess(workflow_.steps(number)),
                    .compensation = workflow_.steps(number).when() == v1::WorkflowStep::WHEN_FAILURE};
    for (const int i : graph_.dependencies[number]) {
      const StepRecord& step = flow_->journal.steps(i);
      const bool succeeded = step.state() == v1::STEP_STATE_COMPLETED ||
                             (step.state() == v1::STEP_STATE_FAILED && workflow_.steps(i).allow_failure());
      result.ended &= HasEnded(step);
      result.succeeded &= succeeded;
      result.failed |= upstream_[i].failed || (!succeeded && step.state() != v1::STEP_STATE_SKIPPED);
      result.cleanup |= upstream_[i].cleanup;
      result.compensation |= upstream_[i].compensation;
    }
    return result;
  }

  // Each pass does something, even if the budget was spent before it.
  bool Postponed() {
    if (!env_.exhausted() || env_.spent == spent_before_) return false;
    env_.work.Add(flow_->id);
    flow_->joining = !flow_->joins.empty();
    return true;
  }

  bool PrepareInputs(const v1::WorkflowStep& node) {
    std::set<std::string> sources;  // in a deterministic order
    for (const auto& [field, source] : node.inputs()) sources.insert(source);
    const auto prepare = [this](const std::string& source) { return PrepareSource(env_, flow_, source); };
    return prepare(node.input()) && std::all_of(sources.begin(), sources.end(), prepare);
  }

  absl::Status Visit(int number) {
    const v1::WorkflowStep& node = workflow_.steps(number);
    StepRecord* step = flow_->journal.mutable_steps(number);
    const Upstream upstream = upstream_[number] = UpstreamOf(number);
    const bool always = node.when() == v1::WorkflowStep::WHEN_ALWAYS;
    const bool outlasts_end = always || (upstream.compensation && HasTimedOut(*flow_));
    const bool stop = flow_->journal.has_ending() ? !outlasts_end : failing_fast_ && !upstream.cleanup;
    if (IsPending(*step) && upstream.ended) {
      const bool runs = always || (RunsOnSuccess(node) ? upstream.succeeded : upstream.failed);
      if (!runs || stop) {
        env_.EndStep(flow_, step, runs ? v1::STEP_STATE_CANCELLED : v1::STEP_STATE_SKIPPED);
      } else if ((RunsOnSuccess(node) || !env_.PollStuckHandlers(*flow_)) && !Postponed() &&
                 PrepareSource(env_, flow_, node.for_each()) && PrepareInputs(node)) {
        if (const absl::Status status = Start(node, step); !status.ok()) RejectInput(step, status);
      }
    }
    if (stop) StopStep(env_, flow_, step);
    if (!IsRunning(*step)) return absl::OkStatus();
    if (step->cancelling()) return Postponed() ? absl::OkStatus() : CancelChildren(env_, flow_, step);
    if (!IsMap(*step) || step->sealed() || step->broken() || !PollRoom(env_, *flow_, *step) || Postponed() ||
        !PrepareInputs(node))
      return absl::OkStatus();
    if (const absl::Status status = StartPage(node, step); !status.ok()) RejectInput(step, status);
    return absl::OkStatus();
  }

  void RejectInput(StepRecord* step, const absl::Status& status) {
    const bool invalid = absl::IsInvalidArgument(status);
    if (!invalid) env_.context.Unreadable(status, "the journal of task " + flow_->id.ToString());
    env_.StartStep(flow_, step);
    env_.FailStep(flow_, step, invalid ? "invalid input" : kDataLossError, ToStd(status.message()));
  }

  absl::Status Start(const v1::WorkflowStep& node, StepRecord* step) {
    if (IsMap(*step)) return StartMap(node, step);
    if (node.has_task()) {
      StepInput input(node, env_.context.options.max_payload_bytes);
      RETURN_IF_ERROR(input.Read(env_, *flow_));
      ASSIGN_OR_RETURN(const v1::TaskSpec* spec, input.Task());
      StartCall(env_, flow_, step, *spec);
    } else {
      StartWait(env_, flow_, step, node.has_sleep() ? &node.sleep() : node.has_timeout() ? &node.timeout() : nullptr);
    }
    return absl::OkStatus();
  }

  absl::Status StartMap(const v1::WorkflowStep& node, StepRecord* map) {
    const CoreOptions& options = env_.context.options;
    ASSIGN_OR_RETURN(v1::StepValue items, ReadSource(env_, *flow_, node.for_each(),
                                                     std::max(options.max_payload_bytes, options.max_result_bytes)));
    if (api_json::IsBinaryEncoding(items.content_type()))
      return absl::InvalidArgumentError(
          fmt::format("for_each needs a JSON array, but {} gave {}", node.for_each(), items.content_type()));
    // Go writes an empty slice as null.
    if (items.data() == "null") items.set_data("[]");
    if (!IsJson(items.data(), '['))
      return absl::InvalidArgumentError(
          fmt::format("for_each needs a JSON array, but {} gave something else", node.for_each()));
    size_t count = 0;
    for (size_t position = 0; !NextJsonItem(items.data(), &position).empty();) ++count;
    if (count > kMaxChildren)
      return absl::InvalidArgumentError(fmt::format("for_each can have at most {} items, got {}", kMaxChildren, count));
    env_.StartStep(flow_, map);
    map->set_max_failures(node.max_failures());
    env_.journals.SetValue(flow_, items.data(), "", map->mutable_value());
    return absl::OkStatus();
  }

  absl::Status StartPage(const v1::WorkflowStep& node, StepRecord* map) {
    ASSIGN_OR_RETURN(const std::string items, env_.journals.ReadValue(*flow_, map->value()));
    StepInput input(node, env_.context.options.max_payload_bytes);
    RETURN_IF_ERROR(input.Read(env_, *flow_));
    ChildBuilder builder(*flow_, *map, env_.context.clock.offset);
    env_.journals.Changed(flow_);
    env_.work.Add(flow_->id);
    size_t position = map->item_position();
    do {
      const std::string_view item = NextJsonItem(items, &position);
      if (item.empty()) {
        map->set_sealed(true);
        env_.SettleMap(flow_, map);
        break;
      }
      ASSIGN_OR_RETURN(const v1::TaskSpec* spec, input.Task(item));
      ASSIGN_OR_RETURN(const bool started, StartNextChild(env_, flow_, map, builder, *spec));
      if (!started) break;
      map->set_item_position(static_cast<uint32_t>(position));
    } while (map->next_offset() % kPageChildren != 0 && !env_.exhausted());
    return absl::OkStatus();
  }

  Env& env_;
  Flow* const flow_;
  const v1::Workflow& workflow_;
  const Graph& graph_;
  const int64_t spent_before_;
  const bool failing_fast_;
  std::vector<Upstream> upstream_;
};

}  // namespace

absl::Status AdvanceGraph(Env& env, Flow* flow) {
  if (flow->journal.steps().empty()) {
    AddGraphSteps(flow->definition->spec.workflow(), &flow->journal);
    flow->journal.set_start_time(env.now());
    env.journals.Changed(flow);
  }
  return GraphPass(env, flow).Run();
}

absl::Status FinishGraph(Env& env, const Flow& flow, const StoredTask& task) {
  const auto fail = [&](DeadReason reason, std::string_view type, std::string_view message) {
    return env.lifecycle.EndBlocked(task, {.state = State::kDead,
                                           .reason = reason,
                                           .error = {type, message, ""},
                                           .start_time = flow.journal.start_time()});
  };
  if (const StepRecord* step = FirstFailure(flow)) {
    const std::string child = step->task_id() != 0 ? fmt::format(" (task {})", TaskId(step->task_id()).ToString()) : "";
    return fail(DeadReason::kChildFailed, "child failed",
                fmt::format("step {}{} failed: {}{}{}", step->name(), child, step->error_type(),
                            step->error_type().empty() ? "" : ": ", step->error_message()));
  }
  // A repair may have lost the reason for a cancellation.
  for (const StepRecord& step : flow.journal.steps()) {
    if (step.state() != v1::STEP_STATE_CANCELLED) continue;
    return fail(DeadReason::kChildFailed, "child failed", fmt::format("step {} was cancelled", step.name()));
  }
  absl::StatusOr<v1::StepValue> output = v1::StepValue();
  absl::StatusOr<bool> has_files = false;
  if (const int number = flow.definition->graph->output; number >= 0) {
    output = ReadOutput(env, flow, flow.journal.steps(number).name());
    if (output.ok()) has_files = PublishFilesOf(env, flow, flow.journal.steps(number).name());
  }
  if (!has_files.ok()) output = has_files.status();
  if (!output.ok()) return fail(DeadReason::kRejected, "invalid output", ToStd(output.status().message()));
  return env.lifecycle.EndBlocked(task, {.result = output->data(),
                                         .content_type = output->content_type(),
                                         .start_time = flow.journal.start_time(),
                                         .has_files = *has_files});
}

}  // namespace penstock::broker::flows
