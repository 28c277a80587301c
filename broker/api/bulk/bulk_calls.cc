#include "broker/api/bulk/bulk_calls.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "broker/api/access/withhold.h"
#include "broker/api/calls.h"
#include "broker/api/erasure/convert.h"
#include "broker/api/erasure/redact.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/convert.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// The longest that a client may send; the broker's own are shorter.
constexpr size_t kJobIdMax = 64;
constexpr double kRateMin = 0.001;
constexpr double kRateMax = 1'000'000;

// "running, dead" of TASK_STATE_RUNNING and TASK_STATE_DEAD.
std::string WordsOf(const std::vector<v1::TaskState>& states) {
  return absl::StrJoin(states, ", ", [](std::string* out, v1::TaskState state) {
    *out += absl::AsciiStrToLower(v1::TaskState_Name(state).substr(std::string_view("TASK_STATE_").size()));
  });
}

absl::Status CheckStates(const v1::BulkJobSpec& spec) {
  std::vector<v1::TaskState> valid = StatesOf(spec.action());
  if (spec.action() == v1::BULK_ACTION_DELETE) valid.push_back(v1::TASK_STATE_COMPLETED);  // only on request
  for (int i = 0; i < spec.filter().states_size(); ++i) {
    const v1::TaskState state = spec.filter().states(i);
    if (std::find(valid.begin(), valid.end(), state) != valid.end()) continue;
    return absl::FailedPreconditionError(
        fmt::format("spec.filter.states[{}]: {} does not apply to {} tasks; valid states: {}", i, WordOf(spec.action()),
                    WordsOf({state}), WordsOf(valid)));
  }
  return absl::OkStatus();
}

absl::Status CheckTargetQueue(const v1::BulkJobSpec& spec, const ApiLimits& limits) {
  const FieldPath at("spec.target_queue");
  if (spec.target_queue().empty()) return absl::OkStatus();
  if (spec.action() != v1::BULK_ACTION_MOVE) return BadField(at, "applies only when moving tasks; omit it");
  if (spec.target_queue() == spec.filter().queue()) return BadField(at, "must differ from the filter's queue");
  RETURN_IF_ERROR(CheckName(at, spec.target_queue(), limits.name));
  return CheckPartition(at, spec.target_queue(), limits);
}

absl::Status CheckOmittedQueue(const v1::BulkJobSpec& spec, const ApiLimits& limits) {
  const FieldPath at("spec.filter.queue");
  if (!spec.filter().queue().empty()) return absl::OkStatus();
  if (spec.action() != v1::BULK_ACTION_DELETE || spec.filter().tag().empty()) {
    return BadField(at, "is required, except in a deletion by tag");
  }
  if (spec.keep_selection()) return BadField(at, "is required with keep_selection");
  if (!spec.filter().unique_key().empty()) return BadField(at, "is required with unique_key");
  if (limits.placement.divided()) return BadField(at, "is required, because a job cannot span partitions");
  return absl::OkStatus();
}

absl::Status CheckTargetRelease(const v1::BulkJobSpec& spec) {
  const FieldPath at("spec.target_release");
  if (spec.action() != v1::BULK_ACTION_SET_RELEASE) {
    return spec.has_target_release() ? BadField(at, "applies only when setting a release; omit it") : absl::OkStatus();
  }
  if (!spec.has_target_release()) return BadField(at, "is required; an empty one lets any worker continue the tasks");
  return CheckRelease(at, spec.target_release());
}

// Answers with the job, once it comes.
template <class Response>
BulkJobs::Done AnswerWith(Response* response, Call& call) {
  return [response, &call](absl::StatusOr<v1::BulkJob> job) {
    if (job.ok()) *response->mutable_job() = std::move(*job);
    call.End(job.status());
  };
}

void StartBulkJob(Api& api, const v1::StartBulkJobRequest& request, v1::StartBulkJobResponse* response, Call& call) {
  absl::StatusOr<BulkOrder> order = ToOrder(request, api.context.limits, api.context.ReadingNow().now);
  if (!order.ok()) return call.End(order.status());
  order->grant = GrantOf(call.pass());
  api.bulk_jobs.Start(*std::move(order), AnswerWith(response, call));
}

absl::Status AddSelection(const v1::StartSelectedBulkJobRequest& request, BulkOrder* order) {
  constexpr int kTaskIdsMax = 100'000;
  if (request.spec().filter().queue().empty()) {
    return BadField(FieldPath("spec.filter.queue"), "is required when selecting tasks by ID or unique key");
  }
  const bool by_key = !request.spec().filter().unique_key().empty();
  const std::array given = {!request.task_ids().empty(), !request.seen_tasks().empty(),
                            !request.dry_run_job_id().empty()};
  const auto sources = absl::c_count(given, true);
  if (by_key && sources == 0) return absl::OkStatus();
  if (sources != 1) return BadField(FieldPath("task_ids"), "set either task_ids, seen_tasks or dry_run_job_id");
  if (request.task_ids_size() + request.seen_tasks_size() > kTaskIdsMax) {
    return BadField(FieldPath(request.task_ids().empty() ? "seen_tasks" : "task_ids"),
                    "must have at most 100,000 entries");
  }
  RETURN_IF_ERROR(CheckSize(FieldPath("dry_run_job_id"), request.dry_run_job_id(), 0, kJobIdMax));
  auto selection = std::make_shared<TaskSelection>();
  for (int i = 0; i < request.task_ids_size(); ++i) {
    ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("task_ids", i), request.task_ids(i)));
    selection->Add(task);
  }
  for (int i = 0; i < request.seen_tasks_size(); ++i) {
    const FieldPath at("seen_tasks", i);
    ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath(at, "task_id"), request.seen_tasks(i).task_id()));
    selection->Add(task, request.seen_tasks(i));
  }
  order->dry_run_id = request.dry_run_job_id();
  order->selection_hash = HashId(order->dry_run_id + selection->Encode()).low;
  order->selection = std::move(selection);
  return absl::OkStatus();
}

v1::StartBulkJobRequest WithoutSelection(const v1::StartSelectedBulkJobRequest& request) {
  v1::StartBulkJobRequest plain;
  *plain.mutable_spec() = request.spec();
  plain.set_request_id(request.request_id());
  return plain;
}

void StartSelectedBulkJob(Api& api, const v1::StartSelectedBulkJobRequest& request,
                          v1::StartSelectedBulkJobResponse* response, Call& call) {
  const bool names_ids = !request.task_ids().empty() || !request.seen_tasks().empty();
  absl::StatusOr<BulkOrder> order =
      ToOrder(WithoutSelection(request), api.context.limits, api.context.ReadingNow().now, names_ids);
  const absl::Status status = order.ok() ? AddSelection(request, &*order) : order.status();
  if (!status.ok()) return call.End(status);
  order->grant = GrantOf(call.pass());
  api.bulk_jobs.Start(*std::move(order), AnswerWith(response, call));
}

void GetBulkJob(Api& api, const v1::GetBulkJobRequest& request, v1::GetBulkJobResponse* response, Call& call) {
  const absl::Status checked = CheckJobId(request.job_id());
  AnswerWith(response, call)(checked.ok() ? api.bulk_jobs.Get(request.job_id()) : checked);
}

void ListBulkJobs(Api& api, const v1::ListBulkJobsRequest&, v1::ListBulkJobsResponse* response, Call& call) {
  absl::StatusOr<std::vector<v1::BulkJob>> jobs = api.bulk_jobs.List();
  if (jobs.ok()) {
    for (v1::BulkJob& job : *jobs) *response->add_jobs() = std::move(job);
  }
  call.End(jobs.status());
}

void StopBulkJob(Api& api, const v1::StopBulkJobRequest& request, v1::StopBulkJobResponse* response, Call& call) {
  const absl::Status checked = CheckJobId(request.job_id());
  if (!checked.ok()) return call.End(checked);
  api.bulk_jobs.End(request.job_id(), AnswerWith(response, call));
}

// --- scopes and routes ---

std::string ScopeOfBulkJob(const v1::BulkJob& job) {
  const std::string& queue = job.spec().filter().queue();
  return queue.empty() ? std::string(kAllQueues) : queue;
}

NameLookup LookUpBulkJob(const std::string& job_id) {
  auto request = std::make_shared<v1::GetBulkJobRequest>();
  request->set_job_id(job_id);
  return {std::move(request)};
}

void FindQueuesOfBulkJob(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  const auto queues_of = [](const v1::GetBulkJobResponse& found) { return QueueNames{ScopeOfBulkJob(found.job())}; };
  FindQueuesBy<v1::GetBulkJobResponse>(api, *LookUpBulkJob(id).request, max_age, queues_of, std::move(done));
}

constexpr ResourceType kBulkJobResource = {"bulk job", FindQueuesOfBulkJob};
constexpr auto kLookUpBulkJob = [](const auto& request) { return LookUpBulkJob(request.job_id()); };
constexpr auto kClaimBulkJob = [](const auto& request, Claim* claim) {
  claim->subject = {&kBulkJobResource, request.job_id()};
};

void ClaimStartBulkJob(const v1::StartBulkJobRequest& request, Claim* claim) {
  const v1::BulkJobSpec& spec = request.spec();
  if (spec.dry_run()) {
    claim->rights = {Right::kRead};
    claim->audited = false;
  } else if (spec.action() == v1::BULK_ACTION_DELETE) {
    claim->rights = {Right::kAdminister};
  } else if (spec.action() == v1::BULK_ACTION_RERUN) {
    claim->rights.push_back(Right::kEnqueue);
  } else if (spec.action() == v1::BULK_ACTION_MOVE) {
    // Without a target, the job checks the submit permission for each task's source queue.
    claim->rights.push_back(Right::kReadPayloads);
    if (!spec.target_queue().empty()) claim->enqueues_into = spec.target_queue();
  }
  ClaimTaskFilter(spec.filter(), claim);
  // With fewer permissions, the job would either miss tasks or reveal them.
  if (spec.filter().queue().empty()) claim->queues = {std::string(kAllQueues)};
}

void ClaimSelectedBulkJob(const v1::StartSelectedBulkJobRequest& request, Claim* claim) {
  ClaimStartBulkJob(WithoutSelection(request), claim);
}

void FilterBulkJobs(const Grant& grant, v1::ListBulkJobsResponse* response) {
  KeepItems(response->mutable_jobs(),
            [&](const v1::BulkJob& job) { return grant.Allows(Right::kRead, ScopeOfBulkJob(job)); });
}

absl::Status MergeBulkJobs(const v1::ListBulkJobsRequest&, const PartAnswers& answers, const ApiLimits&,
                           v1::ListBulkJobsResponse* out) {
  RETURN_IF_ERROR(AllAnswered(answers));
  for (const PartAnswer& answer : answers) out->MergeFrom(*answer.response);
  std::sort(out->mutable_jobs()->pointer_begin(), out->mutable_jobs()->pointer_end(),
            [](const v1::BulkJob* a, const v1::BulkJob* b) { return a->job_id() > b->job_id(); });
  return absl::OkStatus();
}

}  // namespace

std::vector<v1::TaskState> StatesOf(v1::BulkAction action) {
  switch (action) {
    case v1::BULK_ACTION_CANCEL:
      return {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RUNNING, v1::TASK_STATE_RETRYABLE,
              v1::TASK_STATE_BLOCKED};
    case v1::BULK_ACTION_RETRY:
      return {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_RETRYABLE, v1::TASK_STATE_DEAD, v1::TASK_STATE_BLOCKED};
    case v1::BULK_ACTION_DELETE:
      return {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RETRYABLE,
              v1::TASK_STATE_DEAD,      v1::TASK_STATE_CANCELLED, v1::TASK_STATE_BLOCKED};
    case v1::BULK_ACTION_RERUN:
      return {v1::TASK_STATE_COMPLETED, v1::TASK_STATE_CANCELLED, v1::TASK_STATE_DEAD};
    case v1::BULK_ACTION_MOVE:
      return {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RETRYABLE};
    case v1::BULK_ACTION_SET_RELEASE:
      return {v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RUNNING, v1::TASK_STATE_RETRYABLE, v1::TASK_STATE_BLOCKED,
              v1::TASK_STATE_DEAD};
    default:
      return {};
  }
}

std::string WordOf(v1::BulkAction action) {
  return absl::AsciiStrToLower(v1::BulkAction_Name(action).substr(std::string_view("BULK_ACTION_").size()));
}

absl::Status CheckJobId(std::string_view id) { return CheckSize(FieldPath("job_id"), id, 1, kJobIdMax); }

absl::StatusOr<std::shared_ptr<const TaskFilter>> ToBulkFilter(const v1::BulkJobSpec& spec, const ApiLimits& limits,
                                                               Time begin, bool leaves_not_due) {
  const FieldPath at("spec");
  const bool erases = erasure::Erases(spec);
  v1::TaskFilter fields = spec.filter();
  if (erases) fields.add_states(v1::TASK_STATE_RUNNING);  // to report them
  if (leaves_not_due) fields.add_states(v1::TASK_STATE_SCHEDULED);
  ASSIGN_OR_RETURN(TaskFilter filter, TaskFilter::MakeForAnyQueue(FieldPath(at, "filter"), fields, limits));
  // An erasure must not miss a task that finishes while it runs, nor one that moves between its queues.
  if (erases && !fields.queue().empty()) filter.set_created_by(begin);
  // What a retry did not help is not retried again and again by the same job, and a task that dies later is not
  // deleted. One that failed meanwhile is cancelled all the same.
  if (!FollowsMoves(spec.action()) && !erases) filter.set_settled_by(begin);
  if (spec.action() == v1::BULK_ACTION_RETRY) filter.set_blocked_needs_stop();
  // A moved task that fails again returns to the dead-letter queue, and must stay there.
  if (spec.action() == v1::BULK_ACTION_MOVE) filter.set_created_by(begin);
  // A rerun needs the input. A deletion with the default states must not reach more cancelled tasks than it used to.
  const bool default_states = absl::c_equal(spec.filter().states(), StatesOf(spec.action()));
  // Nor may a deletion by text start to match unique keys, unless it is an erasure.
  const bool by_text = !spec.filter().text().empty();
  if ((spec.action() == v1::BULK_ACTION_RERUN && !by_text) ||
      (spec.action() == v1::BULK_ACTION_DELETE && !erases && (default_states || by_text))) {
    filter.set_identifiers_need_input();
  }
  return std::make_shared<const TaskFilter>(std::move(filter));
}

absl::StatusOr<BulkOrder> ToOrder(const v1::StartBulkJobRequest& request, const ApiLimits& limits, Time now,
                                  bool names_ids) {
  const FieldPath at("spec");
  BulkOrder order;
  order.spec = request.spec();
  v1::BulkJobSpec& spec = order.spec;
  if (StatesOf(spec.action()).empty()) {
    return BadField(
        FieldPath(at, "action"),
        "must be BULK_ACTION_CANCEL, BULK_ACTION_RETRY, BULK_ACTION_DELETE, BULK_ACTION_RERUN, BULK_ACTION_MOVE or "
        "BULK_ACTION_SET_RELEASE");
  }
  if (!spec.has_filter()) return BadField(FieldPath(at, "filter"), "is required");
  RETURN_IF_ERROR(CheckOmittedQueue(spec, limits));
  if (spec.keep_selection() && !spec.dry_run()) return BadField(FieldPath(at, "keep_selection"), "requires dry_run");
  if (spec.rate() != 0) RETURN_IF_ERROR(CheckReal(FieldPath(at, "rate"), spec.rate(), kRateMin, kRateMax));
  RETURN_IF_ERROR(CheckSize(FieldPath(at, "reason"), spec.reason(), 0, limits.text));
  if (!spec.reason().empty() && spec.action() != v1::BULK_ACTION_CANCEL) {
    return BadField(FieldPath(at, "reason"), "applies only when cancelling tasks; omit it");
  }
  RETURN_IF_ERROR(CheckSize(FieldPath("request_id"), request.request_id(), 0, limits.request_id));
  if (erasure::Erases(spec) && erasure::HasRedactedValue(spec.filter())) {
    return BadField(
        FieldPath(at, "filter"),
        "has the hash that a finished job shows in place of a value; pass the value, or select the tasks by id");
  }
  // First what is wrong with the filter itself.
  RETURN_IF_ERROR(ToBulkFilter(spec, limits, now).status());
  RETURN_IF_ERROR(CheckStates(spec));
  RETURN_IF_ERROR(CheckTargetQueue(spec, limits));
  RETURN_IF_ERROR(CheckTargetRelease(spec));
  if (spec.filter().states().empty()) {
    order.leaves_not_due = spec.action() == v1::BULK_ACTION_RETRY && !names_ids;
    for (v1::TaskState state : StatesOf(spec.action())) {
      if (!order.leaves_not_due || state != v1::TASK_STATE_SCHEDULED) spec.mutable_filter()->add_states(state);
    }
  }
  ASSIGN_OR_RETURN(order.filter, ToBulkFilter(spec, limits, now, order.leaves_not_due));
  const auto& states = spec.filter().states();
  if (std::none_of(states.begin(), states.end(),
                   [&](int state) { return order.filter->MayFit(static_cast<v1::TaskState>(state)); })) {
    return absl::FailedPreconditionError(
        spec.filter().worker().empty() ? "spec.filter: no task can match, because completed tasks have no error"
                                       : "spec.filter: no task can match, because only running tasks have a worker");
  }
  if (!request.request_id().empty()) order.request = HashId("b" + request.request_id());
  return order;
}

std::vector<Method> BulkMethods() {
  return {
      Unary<v1::StartBulkJobRequest, v1::StartBulkJobResponse>(
          kChanges, Right::kOperate, scope::Of<ClaimStartBulkJob>(), route::ByQueue(), StartBulkJob),
      Unary<v1::StartSelectedBulkJobRequest, v1::StartSelectedBulkJobResponse>(
          kChanges, Right::kOperate, scope::Of<ClaimSelectedBulkJob>(), route::ByQueue(), StartSelectedBulkJob),
      Unary<v1::GetBulkJobRequest, v1::GetBulkJobResponse>(kAsks, Right::kRead, scope::Of<kClaimBulkJob>(),
                                                           route::ByName<kLookUpBulkJob>(), GetBulkJob),
      Unary<v1::ListBulkJobsRequest, v1::ListBulkJobsResponse>(kAsks, Right::kRead, scope::AnyQueue<FilterBulkJobs>(),
                                                               route::FanOut<MergeBulkJobs>(), ListBulkJobs),
      Unary<v1::StopBulkJobRequest, v1::StopBulkJobResponse>(kChanges, Right::kOperate, scope::Of<kClaimBulkJob>(),
                                                             route::ByName<kLookUpBulkJob>(), StopBulkJob),
  };
}

}  // namespace penstock::broker
