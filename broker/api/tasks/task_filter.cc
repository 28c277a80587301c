#include "broker/api/tasks/task_filter.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "broker/model/queue_metadata.h"
#include "common/json/syntax.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"
#include "xxhash.h"

namespace penstock::broker {
namespace {

using google::protobuf::util::TimeUtil;

bool Contains(std::string_view text, std::string_view small_letters) {
  return absl::StrContains(absl::AsciiStrToLower(ToAbsl(text)), ToAbsl(small_letters));
}

std::string_view UniqueKeyOf(const v1::TaskSpec& spec) {
  if (spec.has_unique_key() || spec.headers().empty()) return spec.unique_key().key();
  const auto former = spec.headers().find(kFormerUniqueKeyHeader);
  return former == spec.headers().end() ? std::string_view() : former->second;
}

// The text as it appears in a JSON string whose encoder escapes all non-ASCII characters, as those of Python and PHP
// do.
std::string EscapeAsJson(const std::string& text) {
  const std::string quoted = api_json::EscapeNonAscii(api_json::QuoteLossy(text));
  return quoted.substr(1, quoted.size() - 2);
}

bool MatchesSource(std::string_view wanted, std::string_view source) {
  return wanted.empty() || (wanted == "*" ? !source.empty() : wanted == source);
}

}  // namespace

void ShowFormerUniqueKey(v1::Task* task) {
  const std::string key(UniqueKeyOf(task->spec()));
  if (!key.empty()) task->mutable_spec()->mutable_unique_key()->set_key(key);
}

absl::StatusOr<TaskFilter> TaskFilter::Make(const FieldPath& at, const v1::TaskFilter& fields,
                                            const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath(at, "queue"), fields.queue(), limits.name));
  return MakeForAnyQueue(at, fields, limits);
}

absl::StatusOr<TaskFilter> TaskFilter::MakeForAnyQueue(const FieldPath& at, const v1::TaskFilter& fields,
                                                       const ApiLimits& limits) {
  if (!fields.queue().empty()) RETURN_IF_ERROR(CheckName(FieldPath(at, "queue"), fields.queue(), limits.name));
  if (!fields.type().empty()) RETURN_IF_ERROR(CheckName(FieldPath(at, "type"), fields.type(), limits.name));
  for (int i = 0; i < fields.states_size(); ++i) {
    if (!v1::TaskState_IsValid(fields.states(i)) || fields.states(i) == v1::TASK_STATE_UNSPECIFIED) {
      return BadField(FieldPath(at, "states", i), "is not a valid task state");
    }
  }
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "tag"), fields.tag(), 0, limits.tag));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "key"), fields.key(), 0, limits.key));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "unique_key"), fields.unique_key(), 0, limits.key));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "group"), fields.group(), 0, limits.key));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "error"), fields.error(), 0, limits.label));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "text"), fields.text(), 0, limits.label));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "dead_letter_source"), fields.dead_letter_source(), 0, limits.name));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "worker"), fields.worker(), 0, limits.label));
  RETURN_IF_ERROR(CheckRelease(FieldPath(at, "release"), fields.release()));
  TaskFilter filter;
  filter.fields_ = fields;
  if (!fields.parent().empty()) {
    ASSIGN_OR_RETURN(const TaskId parent, CheckTaskId(FieldPath(at, "parent"), fields.parent()));
    filter.fields_.set_parent(parent.ToString());
  }
  if (fields.has_start_create_time()) {
    ASSIGN_OR_RETURN(filter.start_create_time_,
                     CheckTime(FieldPath(at, "start_create_time"), fields.start_create_time()));
  }
  if (fields.has_end_create_time()) {
    const FieldPath field(at, "end_create_time");
    ASSIGN_OR_RETURN(filter.end_create_time_, CheckTime(field, fields.end_create_time()));
    if (filter.end_create_time_ <= filter.start_create_time_) return BadField(field, "must be after start_create_time");
  }
  if (!fields.where().empty()) {
    auto where = Where::Parse(fields.where());
    if (!where.ok()) return BadField(FieldPath(at, "where"), ToStd(where.status().message()));
    filter.where_ = *std::move(where);
  }
  filter.text_ = absl::AsciiStrToLower(fields.text());
  filter.json_text_ = EscapeAsJson(filter.text_);
  filter.error_ = absl::AsciiStrToLower(fields.error());
  if (!fields.key().empty()) filter.key_ = NameHash(fields.key());
  if (!fields.group().empty()) filter.group_ = NameHash(fields.group());
  for (const std::string* value : {&fields.tag(), &fields.key(), &fields.group(), &filter.fields_.parent()}) {
    if (!value->empty()) PutBytes(&filter.identifiers_.emplace_back(), *value);
  }
  // It has no map, so equal filters have equal bytes.
  const std::string bytes = fields.SerializeAsString();
  filter.hash_ = XXH3_64bits(bytes.data(), bytes.size());
  v1::TaskFilter others = fields;
  others.clear_queue();
  others.clear_states();
  others.clear_start_create_time();
  others.clear_end_create_time();
  filter.is_coarse_ = others.ByteSizeLong() == 0;
  return filter;
}

bool TaskFilter::Wants(v1::TaskState state) const {
  const auto& states = fields_.states();
  return states.empty() || std::find(states.begin(), states.end(), static_cast<int>(state)) != states.end();
}

bool TaskFilter::MayFit(v1::TaskState state) const {
  if (!fields_.worker().empty() && state != v1::TASK_STATE_RUNNING) return false;
  if (only_untouched()) {
    return Wants(state) && MayFitUntouched() &&
           (state == v1::TASK_STATE_SCHEDULED || state == v1::TASK_STATE_AVAILABLE);
  }
  return Wants(state) && (MayFitUntouched() || state != v1::TASK_STATE_COMPLETED);
}

bool TaskFilter::MayFit(const FinishedTask& task) const {
  // Before format 6, only a kept input had the identifiers.
  return MayFitSpec(task.identifiers.empty() ? task.record : task.identifiers);
}

bool TaskFilter::MayFitSpec(std::string_view serialized) const {
  return std::ranges::all_of(identifiers_, [&](const std::string& value) { return serialized.contains(value); });
}

bool TaskFilter::FitsFields(const v1::Task& task) const {
  const v1::TaskSpec& spec = task.spec();
  if (!FitsCreateTime(TimeUtil::TimestampToMicroseconds(task.create_time()))) return false;
  if (!fields_.type().empty() && spec.type() != fields_.type()) return false;
  if (!fields_.parent().empty() && spec.parent().task_id() != fields_.parent()) return false;
  if (!fields_.key().empty() && spec.key() != fields_.key()) return false;
  if (!fields_.group().empty() && spec.group() != fields_.group()) return false;
  return fields_.tag().empty() || std::ranges::contains(spec.tags(), fields_.tag());
}

bool TaskFilter::FitsInput(const v1::Task& task) const {
  return FitsFields(task) && (!where_ || where_->Fits(task.spec().payload())) &&
         (text_.empty() || InputContainsText(task));
}

bool TaskFilter::TestsInput() const {
  return !identifiers_.empty() || where_ || !text_.empty() || !type().empty() || fields_.has_start_create_time() ||
         fields_.has_end_create_time();
}

absl::StatusOr<bool> TaskFilter::MayFitRecord(TaskId task, bool input_fits, const TaskReader& reader) const {
  if (!error_.empty()) {
    ASSIGN_OR_RETURN(const std::optional<records::AttemptRecord> last, reader.LastAttempt(task));
    if (!FitsError(last)) return false;
  }
  if (input_fits) return true;
  ASSIGN_OR_RETURN(const bool changed, reader.IsChanged(task));
  if (changed || text_.empty()) return changed;
  return ErrorContainsText(task, reader);
}

absl::StatusOr<bool> TaskFilter::Fits(const v1::Task& task, TaskReader* reader) const {
  const v1::TaskSpec& spec = task.spec();
  if (!MayFit(task.state()) || !FitsFields(task)) return false;
  const bool keeps_little = task.state() == v1::TASK_STATE_COMPLETED || task.state() == v1::TASK_STATE_CANCELLED;
  if (keeps_little && !task.input_kept() && NeedsInput()) return false;
  if (fields_.workflows() && !task.is_workflow()) return false;
  if (!fields_.release().empty() && task.release() != fields_.release()) return false;
  if (!fields_.worker().empty() && task.worker() != fields_.worker()) return false;
  const bool needs_stop = fields_.stopped() || (blocked_needs_stop_ && task.state() == v1::TASK_STATE_BLOCKED);
  if (needs_stop && !task.has_stop()) return false;
  if (!MatchesSource(fields_.dead_letter_source(), task.dead_letter_source())) return false;
  // The key index also lists a dead-lettered task under its source queue.
  if (!unique_key().empty() && (UniqueKeyOf(spec) != unique_key() || (!queue().empty() && spec.queue() != queue()))) {
    return false;
  }
  if (created_by_ && TimeUtil::TimestampToMicroseconds(task.create_time()) > reader->ToWall(*created_by_)) return false;
  if (ended_by_ && task.has_end_time() &&
      TimeUtil::TimestampToMicroseconds(task.end_time()) > reader->ToWall(*ended_by_))
    return false;
  if (settled_by_ && blocked_needs_stop_ && task.has_stop()) {
    ASSIGN_OR_RETURN(const TaskId id, CheckTaskId(FieldPath("task_id"), task.task_id()));
    ASSIGN_OR_RETURN(const Time stop_time, reader->LastStopTime(id));
    if (stop_time > *settled_by_) return false;
  }
  ASSIGN_OR_RETURN(const bool fits, FitsLastAttempt(task, reader));
  if (!fits || (where_ && !where_->Fits(spec.payload()))) return false;
  if (text_.empty() || InputContainsText(task)) return true;
  if (task.attempt() == 0 || task.state() == v1::TASK_STATE_COMPLETED) return false;
  ASSIGN_OR_RETURN(const TaskId id, CheckTaskId(FieldPath("task_id"), task.task_id()));
  return ErrorContainsText(id, *reader);
}

bool TaskFilter::InputContainsText(const v1::Task& task) const {
  const v1::TaskSpec& spec = task.spec();
  const auto has = [this](std::string_view text) { return Contains(text, text_); };
  if (has(task.task_id()) || has(spec.type()) || (!identifiers_need_input_ && has(UniqueKeyOf(spec)))) return true;
  const bool lost_input = task.state() == v1::TASK_STATE_CANCELLED && !task.input_kept();
  if (!(identifiers_need_input_ && lost_input) &&
      (has(spec.key()) || has(spec.group()) || std::any_of(spec.tags().begin(), spec.tags().end(), has))) {
    return true;
  }
  return fields_.search_payloads() &&
         (has(spec.payload()) || (json_text_ != text_ && Contains(spec.payload(), json_text_)));
}

absl::StatusOr<bool> TaskFilter::ErrorContainsText(TaskId task, const TaskReader& reader) const {
  ASSIGN_OR_RETURN(const std::optional<records::AttemptRecord> last, reader.LastAttempt(task));
  return last && (Contains(last->error_type(), text_) || Contains(last->error_message(), text_));
}

absl::StatusOr<bool> TaskFilter::FitsLastAttempt(const v1::Task& task, TaskReader* reader) const {
  const bool must_be_settled = settled_by_ && task.state() == v1::TASK_STATE_RETRYABLE;
  if (error_.empty() && !must_be_settled) return true;
  const std::optional<TaskId> id = TaskId::Parse(task.task_id());
  if (!id) return absl::InternalError("a task has no id");
  ASSIGN_OR_RETURN(const std::optional<records::AttemptRecord> last, reader->LastAttempt(*id));
  if (last && must_be_settled && last->end_time() > *settled_by_) return false;
  return error_.empty() || FitsError(last);
}

bool TaskFilter::FitsError(const std::optional<records::AttemptRecord>& last) const {
  if (!last) return false;
  const bool failed = last->outcome() == v1::ATTEMPT_OUTCOME_FAILED || last->outcome() == v1::ATTEMPT_OUTCOME_LOST;
  return failed && (Contains(last->error_type(), error_) || Contains(last->error_message(), error_));
}

}  // namespace penstock::broker
