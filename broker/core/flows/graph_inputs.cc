#include "broker/core/flows/graph_inputs.h"

#include <algorithm>
#include <map>
#include <utility>

#include "broker/core/flows/graph_files.h"
#include "broker/core/flows/input_fields.h"
#include "broker/core/flows/json_values.h"
#include "broker/core/flows/views.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/unavailable_result.h"
#include "common/workflow_sources.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

constexpr char kUnavailableSourcePayload[] = "penstock/unavailable-source";

absl::Status UnavailableSource(std::string_view what, std::string_view task_id) {
  absl::Status status =
      absl::InvalidArgumentError(fmt::format("{} is unavailable; see the log of task {}", what, task_id));
  status.SetPayload(kUnavailableSourcePayload, {});
  return status;
}

absl::Status TooLarge(std::string_view what, size_t max_bytes) {
  return absl::InvalidArgumentError(fmt::format(
      "{} exceeds the limit of {} bytes; attach large data as a file, and pass it with files_from", what, max_bytes));
}

absl::Status JoinPage(Env& env, const Flow& flow, const StepRecord& map, Join* join) {
  ListChildrenCommand page;
  page.token = FencingToken();
  page.offset = join->count;
  ASSIGN_OR_RETURN(const v1::ReadStepResultsResponse results, ReadChildren(env, flow, map, page));
  std::string elements;
  for (const v1::StepChild& child : results.children()) {
    if (IsUnavailableResult(child.result().content_type()))
      return UnavailableSource(fmt::format("result {} of step {}", child.index(), map.name()), child.task_id());
    if (child.index() > 0) elements += ',';
    const absl::Status status = AppendAsJson(child.result().data(), child.result().content_type(), &elements);
    if (!status.ok()) return Annotate(status, fmt::format("result {} of step {}", child.index(), map.name()));
  }
  env.Spend(results.children_size() / 2, elements.size());
  join->array += elements;
  join->count = results.next_offset() != 0 ? results.next_offset() : map.children();
  return absl::OkStatus();
}

absl::StatusOr<std::string> JoinResults(Env& env, const Flow& flow, const StepRecord& map, size_t max_bytes) {
  const auto prepared = flow.joins.find(map.id());
  Join join = prepared != flow.joins.end() ? prepared->second : Join();
  while (join.count < map.children() && join.array.size() <= max_bytes)
    RETURN_IF_ERROR(JoinPage(env, flow, map, &join));
  return std::move(join.array) + ']';
}

std::string ErrorAsJson(const StepRecord* failure) {
  if (failure == nullptr) return "null";
  return fmt::format(R"({{"step":{},"task_id":"{}","type":{},"message":{}}})", api_json::QuoteLossy(failure->name()),
                     failure->task_id() != 0 ? TaskId(failure->task_id()).ToString() : "",
                     api_json::QuoteLossy(failure->error_type()), api_json::QuoteLossy(failure->error_message()));
}

// Without a failed step, a timeout is the error of the first step that it has cancelled.
std::string FirstErrorAsJson(const Flow& flow) {
  const StepRecord* failure = FirstFailure(flow);
  if (failure != nullptr || !HasTimedOut(flow)) return ErrorAsJson(failure);
  for (const int number : flow.definition->graph->order) {
    if (flow.journal.steps(number).state() != v1::STEP_STATE_CANCELLED) continue;
    StepRecord cancelled = flow.journal.steps(number);
    cancelled.set_error_type("timed out");
    cancelled.set_error_message("the workflow reached its life_timeout");
    return ErrorAsJson(&cancelled);
  }
  return ErrorAsJson(nullptr);
}

std::string SourceName(const std::string& source) {
  return source.starts_with('$') ? source : "the result of step " + source;
}

absl::StatusOr<std::string_view> FindInputField(const Flow& flow, std::string_view source, InputFields* fields) {
  const std::string& content_type = flow.definition->spec.content_type();
  if (!api_json::IsBinaryEncoding(content_type)) return fields->Find(source);
  return absl::InvalidArgumentError(
      fmt::format("cannot read {}: $input is {}; pass a JSON object", Abbreviate(source), content_type));
}

// Whether a step's own content type would label JSON as a binary encoding, or the reverse.
bool WouldMislabel(std::string_view step_type, std::string_view source_type) {
  return (api_json::IsBinaryEncoding(step_type) && api_json::IsJsonMediaType(source_type)) ||
         (api_json::IsJsonMediaType(step_type) && api_json::IsBinaryEncoding(source_type));
}

}  // namespace

const StepRecord* FirstFailure(const Flow& flow) {
  const StepRecord* first = nullptr;
  const auto time = [](const StepRecord& step) { return HasEnded(step) ? step.end_time() : kNever; };
  for (const int i : flow.definition->graph->order) {
    const StepRecord& step = flow.journal.steps(i);
    const bool failed = step.state() == v1::STEP_STATE_FAILED || (IsRunning(step) && IsMap(step) && IsDoomed(step));
    if (!failed || flow.definition->spec.workflow().steps(i).allow_failure()) continue;
    if (first == nullptr || time(step) < time(*first)) first = &step;
  }
  return first;
}

bool PrepareSource(Env& env, Flow* flow, const std::string& source) {
  if (source.empty() || source.starts_with('$')) return true;
  const StepRecord& map = flow->journal.steps(flow->definition->graph->numbers.at(source));
  if (map.state() != v1::STEP_STATE_COMPLETED || map.children() <= kPageChildren) return true;
  const size_t max_bytes = std::max(env.context.options.max_payload_bytes, env.context.options.max_result_bytes);
  Join& join = flow->joins[map.id()];
  // ReadSource meets an error again, and reports it.
  while (join.count < map.children() && join.array.size() <= max_bytes && JoinPage(env, *flow, map, &join).ok()) {
    if (!env.exhausted()) continue;
    flow->joining = true;
    env.work.Add(flow->id);
    return false;
  }
  return true;
}

absl::StatusOr<v1::StepValue> ReadSource(Env& env, const Flow& flow, const std::string& source, size_t max_bytes) {
  v1::StepValue value;
  value.set_content_type(std::string(kJsonType));
  if (source == kInputSource) {
    value.set_data(flow.definition->spec.payload());
    value.set_content_type(flow.definition->spec.content_type());
  } else if (workflow_sources::IsInputField(source)) {
    const std::string& input = flow.definition->spec.payload();
    env.Spend(0, input.size());
    InputFields fields(input);
    ASSIGN_OR_RETURN(*value.mutable_data(), FindInputField(flow, source, &fields));
  } else if (source == kErrorSource) {
    value.set_data(FirstErrorAsJson(flow));
  } else if (const StepRecord& step = flow.journal.steps(flow.definition->graph->numbers.at(source));
             step.state() != v1::STEP_STATE_COMPLETED) {
    value.set_data("null");
  } else if (IsMap(step)) {
    ASSIGN_OR_RETURN(*value.mutable_data(), JoinResults(env, flow, step, max_bytes));
  } else if (IsUnavailableResult(step.value().content_type())) {
    return UnavailableSource(SourceName(source), TaskId(step.task_id()).ToString());
  } else {
    ASSIGN_OR_RETURN(*value.mutable_data(), env.journals.ReadValue(flow, step.value()));
    value.set_content_type(step.value().content_type());
  }
  env.Spend(0, value.data().size());
  if (value.data().size() > max_bytes) return TooLarge(SourceName(source), max_bytes);
  return value;
}

absl::StatusOr<v1::StepValue> ReadOutput(Env& env, const Flow& flow, const std::string& step) {
  absl::StatusOr<v1::StepValue> output = ReadSource(env, flow, step, env.context.options.max_result_bytes);
  if (!output.status().GetPayload(kUnavailableSourcePayload)) return output;
  v1::StepValue unavailable;
  unavailable.set_content_type(std::string(kUnavailableResultType));
  return unavailable;
}

absl::Status StepInput::Read(Env& env, const Flow& flow) {
  const bool has_sources = workflow_sources::HasSources(node_);
  if (!has_sources && node_.files_from().empty()) return absl::OkStatus();
  spec_ = node_.task();
  if (!node_.files_from().empty()) RETURN_IF_ERROR(AddFilesFrom(env, flow, node_, &spec_));
  if (!has_sources) return absl::OkStatus();
  std::string content_type(kJsonType);
  if (!node_.inputs().empty()) {
    std::string object = spec_.payload().empty() ? "{}" : spec_.payload().substr(spec_.payload().find('{'));
    object.resize(object.rfind('}'));
    std::string_view separator = object.find('"') == std::string::npos ? "" : ",";
    pieces_ = {std::move(object)};
    size_t bytes = 0;
    const std::string& input = flow.definition->spec.payload();
    InputFields input_fields(input);
    if (workflow_sources::AnySource(node_, workflow_sources::IsInputField)) env.Spend(0, input.size());
    for (const auto& [field, source] :
         std::map<std::string, std::string>(node_.inputs().begin(), node_.inputs().end())) {
      pieces_.back().append(std::exchange(separator, ",")).append(api_json::QuoteLossy(field)).append(":");
      if (source == kItemSource) {
        pieces_.emplace_back();
        continue;
      }
      v1::StepValue value;
      if (workflow_sources::IsInputField(source)) {
        ASSIGN_OR_RETURN(*value.mutable_data(), FindInputField(flow, source, &input_fields));
      } else {
        ASSIGN_OR_RETURN(value, ReadSource(env, flow, source, max_bytes_));
      }
      bytes += value.data().size();
      if (bytes > max_bytes_) return TooLarge("the payload", max_bytes_);
      const absl::Status status = AppendAsJson(value.data(), value.content_type(), &pieces_.back());
      if (!status.ok()) return Annotate(status, SourceName(source));
    }
    pieces_.back() += '}';
  } else if (!node_.for_each().empty()) {
    pieces_.resize(2);
  } else {
    ASSIGN_OR_RETURN(v1::StepValue value, ReadSource(env, flow, node_.input(), max_bytes_));
    pieces_.push_back(std::move(*value.mutable_data()));
    content_type = value.content_type();
  }
  if (spec_.content_type().empty() || WouldMislabel(spec_.content_type(), content_type))
    spec_.set_content_type(content_type);
  return absl::OkStatus();
}

absl::StatusOr<const v1::TaskSpec*> StepInput::Task(std::string_view item) {
  if (pieces_.empty()) return node_.files_from().empty() ? &node_.task() : &spec_;
  std::string& payload = *spec_.mutable_payload();
  payload = pieces_.front();
  for (size_t i = 1; i < pieces_.size() && payload.size() <= max_bytes_; ++i) payload.append(item).append(pieces_[i]);
  if (payload.size() > max_bytes_) return TooLarge("the payload", max_bytes_);
  return &spec_;
}

}  // namespace penstock::broker::flows
