#include "broker/core/flows/child_task.h"

#include <algorithm>
#include <initializer_list>

#include "broker/core/files/specs.h"
#include "broker/core/flows/env.h"
#include "broker/model/labels.h"
#include "broker/model/reserved_headers.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"

namespace penstock::broker::flows {
namespace {

std::string SerializeHeaders(const v1::TaskSpec& parent, std::initializer_list<std::string> names) {
  std::string bytes;
  if (parent.headers().empty()) return bytes;
  for (const std::string& name : names) {
    const auto header = parent.headers().find(name);
    if (header == parent.headers().end()) continue;
    v1::TaskSpec one;
    (*one.mutable_headers())[name] = header->second;
    bytes += one.SerializeAsString();
  }
  return bytes;
}

bool IsTraceHeader(std::string_view name) { return name == "traceparent" || name == "tracestate" || name == "baggage"; }

// Sorted by name. Penstock's own headers describe a single task, such as the form of its payload.
std::map<std::string, std::string> SerializeGraphHeaders(const v1::TaskSpec& parent) {
  std::map<std::string, std::string> headers;
  if (!parent.has_workflow()) return headers;
  for (const auto& [name, value] : parent.headers()) {
    if (!IsTraceHeader(name) && !name.starts_with("penstock-")) headers[name] = SerializeHeaders(parent, {name});
  }
  return headers;
}

}  // namespace

NewTask OptionsOf(const v1::TaskSpec& spec, Span clock_offset) {
  const auto time = [&](const google::protobuf::Timestamp& wall) {
    return std::max<Time>(wall.seconds() * kSecond + wall.nanos() / 1'000 - clock_offset, 1);
  };
  NewTask task;
  if (spec.has_run_time()) task.run_time = time(spec.run_time());
  if (spec.has_expire_time()) task.expire_time = time(spec.expire_time());
  task.delay = ToSpan(spec.delay());
  task.start_within = ToSpan(spec.start_within());
  task.run_timeout = ToSpan(spec.run_timeout());
  task.life_timeout = ToSpan(spec.life_timeout());
  if (spec.has_retry_policy()) task.retry = RetryOf(spec.retry_policy());
  if (spec.has_result_retention()) task.result_retention = ToSpan(spec.result_retention());
  if (spec.has_cost()) task.cost = static_cast<uint16_t>(spec.cost());
  if (spec.has_keep_input()) task.keep_input = spec.keep_input();
  task.has_files = files::HasFiles(spec);
  task.key = spec.key();
  task.check_headers = HasReservedHeader(spec.headers());
  return task;
}

RetryPolicyChange RetryOf(const v1::RetryPolicy& policy) {
  RetryPolicyChange change;
  if (policy.max_attempts() != 0) change.max_attempts = static_cast<uint32_t>(policy.max_attempts());
  if (policy.has_initial_backoff()) change.initial_backoff = ToSpan(policy.initial_backoff());
  if (policy.has_max_backoff()) change.max_backoff = ToSpan(policy.max_backoff());
  if (policy.has_jitter()) change.jitter = policy.jitter();
  if (policy.backoff() != v1::BACKOFF_UNSPECIFIED) change.backoff = static_cast<Backoff>(policy.backoff());
  if (policy.multiplier() != 0) {
    change.multiplier = policy.multiplier();
    change.backoff = Backoff::kExponential;
  }
  return change;
}

void AppendInOrder(const google::protobuf::MessageLite& message, std::string* out) {
  const size_t before = out->size();
  const size_t size = message.ByteSizeLong();
  out->resize(before + size);
  google::protobuf::io::ArrayOutputStream array(out->data() + before, static_cast<int>(size));
  google::protobuf::io::CodedOutputStream stream(&array);
  stream.SetSerializationDeterministic(true);
  message.SerializeWithCachedSizes(&stream);
}

ChildBuilder::ChildBuilder(const Flow& flow, const StepRecord& step, Span clock_offset)
    : flow_(flow),
      step_(step),
      clock_offset_(clock_offset),
      trace_headers_(SerializeHeaders(flow.definition->spec, {"traceparent", "tracestate", "baggage"})),
      schedule_headers_(SerializeHeaders(flow.definition->spec, {"penstock-schedule", "penstock-tick"})),
      graph_headers_(SerializeGraphHeaders(flow.definition->spec)) {
  inherited_.mutable_parent()->set_task_id(flow.id.ToString());
  inherited_.mutable_parent()->set_step(step.name());
}

const NewTask& ChildBuilder::Build(const v1::TaskSpec& spec, uint32_t index) {
  const v1::TaskSpec& parent = flow_.definition->spec;
  task_ = OptionsOf(spec, clock_offset_);
  task_.parent = {flow_.id.value(), step_.id(), index};
  task_.depth = static_cast<uint8_t>(flow_.definition->depth + 1);
  task_.queue = spec.queue().empty() ? parent.queue() : spec.queue();
  task_.group = spec.group().empty() ? parent.group() : spec.group();
  task_.type = TypeOf(spec);
  if (parent.has_priority()) task_.priority = static_cast<uint8_t>(parent.priority());
  if (spec.has_priority()) task_.priority = static_cast<uint8_t>(spec.priority());
  labels_ = spec.has_workflow() ? std::string(kGraphLabel) : LabelText(spec.worker_labels());
  task_.labels = labels_;

  // The spec comes last, so its own fields win.
  if (spec.queue().empty()) inherited_.set_queue(parent.queue());
  if (!parent.group().empty()) inherited_.set_group(parent.group());
  inherited_.clear_tags();
  if (spec.tags().empty()) *inherited_.mutable_tags() = parent.tags();
  if (parent.has_priority()) inherited_.set_priority(parent.priority());
  if (IsMap(step_)) inherited_.mutable_parent()->set_index(index);
  bytes_ = schedule_headers_;
  if (!trace_headers_.empty() && !spec.headers().contains("traceparent")) bytes_ += trace_headers_;
  for (const auto& [name, serialized] : graph_headers_) {
    if (!spec.headers().contains(name)) bytes_ += serialized;
  }
  AppendInOrder(inherited_, &bytes_);
  AppendInOrder(spec, &bytes_);
  task_.spec = bytes_;
  return task_;
}

}  // namespace penstock::broker::flows
