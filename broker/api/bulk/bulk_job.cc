#include "broker/api/bulk/bulk_job.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "absl/algorithm/container.h"
#include "broker/api/bulk/bulk_calls.h"
#include "broker/api/erasure/redact.h"
#include "broker/api/fields.h"
#include "common/status.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

constexpr uint32_t kPageMax = 256;
// Of the tasks of a second, so many may be changed at once after a rest.
constexpr double kBurst = 0.1;

void WriteGrant(const Grant& grant, records::BulkJobRecord* record) {
  record->set_principal(grant.name);
  for (const AccessRule& rule : *grant.rules) {
    for (const std::string& pattern : rule.queues) {
      if (rule.rights.Has(Right::kSubmit)) record->add_enqueue_patterns(pattern);
      if (rule.rights.Has(Right::kOperate)) record->add_operate_patterns(pattern);
      if (rule.rights.Has(Right::kReadPayloads)) record->add_read_payloads_patterns(pattern);
    }
  }
}

Grant ReadGrant(const records::BulkJobRecord& record) {
  auto rules = std::make_shared<std::vector<AccessRule>>();
  const auto add = [&rules](Right right, const auto& patterns) {
    rules->emplace_back().queues.assign(patterns.begin(), patterns.end());
    rules->back().rights.Add(right);
  };
  add(Right::kSubmit, record.enqueue_patterns());
  add(Right::kOperate, record.operate_patterns());
  add(Right::kReadPayloads, record.read_payloads_patterns());
  return {.name = record.principal(), .rules = std::move(rules)};
}

void AddToStateCounts(v1::TaskState state, google::protobuf::RepeatedPtrField<v1::StateCount>* counts) {
  const auto found = absl::c_find_if(*counts, [state](const v1::StateCount& one) { return one.state() == state; });
  v1::StateCount& count = found == counts->end() ? *counts->Add() : *found;
  count.set_state(state);
  count.set_count(count.count() + 1);
}

}  // namespace

uint32_t BulkJob::PageSize() const {
  uint64_t size = kPageMax;
  if (rate() > 0) size = static_cast<uint64_t>(std::clamp(std::ceil(rate()), 1.0, double{kPageMax}));
  if (view.spec().limit() != 0)
    size = std::min(size, view.spec().limit() - std::min(view.spec().limit(), view.matched()));
  return static_cast<uint32_t>(std::max<uint64_t>(size, 1));
}

void BulkJob::Allow(absl::Duration now) {
  const double seconds = std::max(0.0, absl::ToDoubleSeconds(now - allowed));
  allowance = std::min(std::max(1.0, rate() * kBurst), allowance + rate() * seconds);
  allowed = now;
}

void BulkJob::TakeSelectedPage() {
  if (selection == nullptr) {
    failure = absl::DataLossError("the job's task selection is missing or corrupt; select the tasks again");
    return;
  }
  pending = selection->After(selection_cursor, PageSize());
  at_end = pending.empty();
  if (at_end) return;
  selection_cursor = pending.back();
  view.set_seen(view.seen() + pending.size());
  page_is_new = true;
  step = Step::kCheck;
}

void BulkJob::CountMatch(TaskId task, v1::TaskState state) {
  if (counted != nullptr && !counted->Add(task)) return;
  view.set_matched(view.matched() + 1);
  if (view.spec().dry_run() && state != v1::TASK_STATE_UNSPECIFIED)
    AddToStateCounts(state, view.mutable_matched_states());
  if (!view.spec().dry_run() || erases()) pending.push_back(task);
  if (counted != nullptr && counted->range_count() > TaskSelection::kRangesMax) {
    counted.reset();
    failure = absl::OutOfRangeError(
        "too many tasks to select (over 1,000,000); narrow the filter or set a limit, and repeat the action");
  }
}

void BulkJob::CountLeft(BulkFate fate) {
  if (fate == BulkFate::kRunning) CountRunning();
  if (fate == BulkFate::kNotDue) view.set_not_due(view.not_due() + 1);
  if (fate == BulkFate::kWithoutInput) view.set_without_input(view.without_input() + 1);
}

void BulkJob::SetCountTime(Time time) {
  // An erasure removes a person's data, whatever has become of the task.
  if (erases()) return;
  count_time = time;
  auto narrowed = std::make_shared<TaskFilter>(*filter);
  narrowed->set_ended_by(time);
  filter = std::move(narrowed);
}

void BulkJob::CountRunning() {
  view.set_running(view.running() + 1);
  Warn(erasure::WarningOf(erasure::Notice::kRunning));
}

void BulkJob::WarnOfUnreachedTasks() {
  const v1::TaskFilter& fields = view.spec().filter();
  if (erases() && (!fields.where().empty() || fields.search_payloads())) {
    Warn(
        "a condition on payloads misses completed and cancelled tasks whose input was not kept; select those by key, "
        "tag or group");
  }
  if (view.spec().action() == v1::BULK_ACTION_DELETE && !erases() && !fields.text().empty()) {
    Warn("a deletion without completed tasks does not search unique keys; filter by unique key to delete by it");
  }
  const bool by_identifier =
      !fields.unique_key().empty() || !fields.key().empty() || !fields.tag().empty() || !fields.group().empty();
  if (view.spec().action() == v1::BULK_ACTION_DELETE && by_identifier &&
      absl::c_equal(fields.states(), StatesOf(v1::BULK_ACTION_DELETE))) {
    Warn(
        "completed tasks, and cancelled ones without a kept input, are not included; to delete them, name their "
        "states");
  }
}

bool BulkJob::MovesWholeKeys() const {
  v1::TaskFilter conditions = view.spec().filter();
  conditions.clear_queue();
  conditions.clear_states();
  conditions.clear_key();
  return conditions.ByteSizeLong() == 0 && !selection_hash && view.spec().limit() == 0 &&
         filter->MayFit(v1::TASK_STATE_AVAILABLE) && filter->MayFit(v1::TASK_STATE_RETRYABLE);
}

void BulkJob::Warn(const std::string& message) {
  if (!absl::c_linear_search(view.warnings(), message)) view.add_warnings(message);
}

void BulkJob::ListCompensated(TaskId workflow) {
  const auto& listed = view.compensated_workflow_ids();
  if (listed.size() < flows::kMaxListedCompensated && !absl::c_linear_search(listed, workflow.ToString())) {
    view.add_compensated_workflow_ids(workflow.ToString());
  }
}

PutRecordsCommand BulkJob::ToCommand() const {
  PutRecordsCommand command{{}, ApiRecord::kBulkJob, {{view.job_id(), ToRecord().SerializeAsString()}}};
  if (selection_hash && step == Step::kNew) {
    records::BulkJobRecord record;
    record.set_job("\xff");
    selection->WriteTo(&record);
    command.records.push_back({view.job_id() + kSelectionSuffix, record.SerializeAsString()});
  } else if (selection_hash && step == Step::kEnding) {
    command.records.push_back({view.job_id() + kSelectionSuffix, ""});
  }
  return command;
}

records::BulkJobRecord BulkJob::ToRecord() const {
  records::BulkJobRecord record;
  v1::BulkJob job = view;
  if (ending != v1::BULK_JOB_STATE_UNSPECIFIED) {
    job.set_state(ending);
    *job.mutable_spec() = erasure::Redacted(view.spec());
    SetTimestamp(end_time, job.mutable_end_time());
    job.set_error(std::string(failure.message()));
  } else {
    record.set_page_token(next.phase == 0 ? std::string() : next.ToString());
    if (grant) WriteGrant(*grant, &record);
    record.set_at_end(at_end);
    for (TaskId task : pending) record.add_pending_task_ids(task.value());
  }
  if (selection_hash) {
    record.set_page_token("selection");
    record.set_selection_hash(*selection_hash);
    record.set_selection_cursor(selection_cursor.value());
    if (count_time) record.set_count_time(*count_time);
  }
  record.set_job(job.SerializeAsString());
  record.set_request_high(request.high);
  record.set_request_low(request.low);
  return record;
}

absl::StatusOr<std::shared_ptr<BulkJob>> FromRecord(const records::BulkJobRecord& record, const ApiLimits& limits) {
  auto job = std::make_shared<BulkJob>();
  if (!job->view.ParseFromString(record.job())) return absl::DataLossError("a stored BulkJob is corrupt");
  job->request = {record.request_high(), record.request_low()};
  if (record.has_selection_hash()) job->selection_hash = record.selection_hash();
  job->selection_cursor = TaskId(record.selection_cursor());
  if (job->view.state() != v1::BULK_JOB_STATE_RUNNING) {
    job->step = BulkJob::Step::kEnded;
    ASSIGN_OR_RETURN(job->end_time, CheckTime(FieldPath("end_time"), job->view.end_time()));
    return job;
  }
  ASSIGN_OR_RETURN(job->next, PageToken::Parse(job->selection_hash ? "" : record.page_token()));
  if (!record.principal().empty()) job->grant = ReadGrant(record);
  job->at_end = record.at_end();
  for (uint64_t task : record.pending_task_ids()) job->pending.push_back(TaskId(task));
  job->step = job->pending.empty() ? BulkJob::Step::kLook : BulkJob::Step::kCheck;
  ASSIGN_OR_RETURN(const Time begin, CheckTime(FieldPath("create_time"), job->view.create_time()));
  auto filter = ToBulkFilter(job->view.spec(), limits, begin, job->view.has_not_due());
  if (filter.ok()) {
    job->filter = *std::move(filter);
    if (record.has_count_time()) job->SetCountTime(record.count_time());
  } else {
    // A limit was lowered meanwhile.
    job->failure = filter.status();
    job->pending.clear();
    job->step = BulkJob::Step::kLook;
  }
  return job;
}

bool FollowsMoves(v1::BulkAction action) {
  return action == v1::BULK_ACTION_CANCEL || action == v1::BULK_ACTION_SET_RELEASE;
}

bool IsToChange(const v1::BulkJobSpec& spec, const v1::Task& task) {
  if (spec.action() == v1::BULK_ACTION_SET_RELEASE) {
    // A pin outlasts the task's steps if a retry has removed them all.
    const bool started = (task.is_workflow() && !task.spec().has_workflow()) || !task.release().empty();
    return started && task.release() != spec.target_release();
  }
  // A running task that was asked to stop is not asked again.
  return spec.action() != v1::BULK_ACTION_CANCEL || !task.cancel_requested();
}

std::optional<BulkFate> ReasonToLeave(const v1::BulkJobSpec& spec, bool leaves_not_due, const v1::Task& task) {
  const v1::TaskState state = task.state();
  if (state == v1::TASK_STATE_RUNNING && erasure::Erases(spec)) return BulkFate::kRunning;
  if (leaves_not_due && (state == v1::TASK_STATE_SCHEDULED || task.snoozed())) return BulkFate::kNotDue;
  const bool lost_input =
      (state == v1::TASK_STATE_COMPLETED || state == v1::TASK_STATE_CANCELLED) && !task.input_kept();
  if (spec.action() == v1::BULK_ACTION_RERUN && lost_input) return BulkFate::kWithoutInput;
  return std::nullopt;
}

BulkFate FateOf(const v1::BulkJobSpec& spec, const v1::Task* task, bool fits, bool leaves_not_due) {
  const bool deletes = spec.action() == v1::BULK_ACTION_DELETE || spec.action() == v1::BULK_ACTION_MOVE;
  if (task == nullptr) return deletes ? BulkFate::kChanged : BulkFate::kSkipped;
  if (const auto reason = ReasonToLeave(spec, leaves_not_due, *task); reason && fits) return *reason;
  if (fits && IsToChange(spec, *task)) return BulkFate::kToChange;
  switch (spec.action()) {
    case v1::BULK_ACTION_CANCEL:
      if (task->state() == v1::TASK_STATE_CANCELLED) return BulkFate::kChanged;
      return task->cancel_requested() ? BulkFate::kAskedToStop : BulkFate::kSkipped;
    case v1::BULK_ACTION_RETRY:
      return task->state() == v1::TASK_STATE_CANCELLED ? BulkFate::kSkipped : BulkFate::kChanged;
    case v1::BULK_ACTION_SET_RELEASE:
      return task->release() == spec.target_release() ? BulkFate::kChanged : BulkFate::kSkipped;
    default:
      return BulkFate::kSkipped;
  }
}

void ToWallTime(Span offset, v1::BulkJob* job) {
  const auto shift = [offset](google::protobuf::Timestamp* time) {
    SetTimestamp(google::protobuf::util::TimeUtil::TimestampToMicroseconds(*time) + offset, time);
  };
  if (job->has_create_time()) shift(job->mutable_create_time());
  if (job->has_end_time()) shift(job->mutable_end_time());
}

}  // namespace penstock::broker
