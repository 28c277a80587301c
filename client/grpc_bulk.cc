#include <utility>

#include "client/bulk_guard.h"
#include "client/grpc_calls.h"
#include "client/grpc_deletion.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/random.h"

namespace penstock {
namespace {

TaskFilter ToTaskFilter(const v1::TaskFilter& filter) {
  TaskFilter out;
  out.queue = filter.queue();
  for (int state : filter.states()) out.states.push_back(static_cast<TaskState>(state));
  out.type = filter.type();
  out.tag = filter.tag();
  out.key = filter.key();
  out.group = filter.group();
  if (filter.has_start_create_time()) out.start_create_time = FromProto(filter.start_create_time());
  if (filter.has_end_create_time()) out.end_create_time = FromProto(filter.end_create_time());
  out.error = filter.error();
  out.where = filter.where();
  out.text = filter.text();
  out.search_payloads = filter.search_payloads();
  if (!filter.parent().empty()) out.parent = filter.parent();
  out.workflows = filter.workflows();
  out.unique_key = filter.unique_key();
  out.release = filter.release();
  out.stopped = filter.stopped();
  out.worker = filter.worker();
  return out;
}

BulkJobInfo ToBulkJobInfo(const v1::BulkJob& job) {
  BulkJobInfo info;
  info.id = job.job_id();
  info.spec.action = static_cast<BulkAction>(job.spec().action());
  info.spec.filter = ToTaskFilter(job.spec().filter());
  info.spec.rate = job.spec().rate();
  info.spec.limit = job.spec().limit();
  info.spec.reason = job.spec().reason();
  info.spec.target_queue = job.spec().target_queue();
  if (job.spec().has_target_release()) info.spec.target_release = job.spec().target_release();
  info.spec.dry_run = job.spec().dry_run();
  info.state = static_cast<BulkJobState>(job.state());
  info.create_time = FromProto(job.create_time());
  if (job.has_end_time()) info.end_time = FromProto(job.end_time());
  info.seen = job.seen();
  info.matched = job.matched();
  info.changed = job.changed();
  info.skipped = job.skipped();
  info.error = job.error();
  info.related = grpc_deletion::ToCounts(job.related());
  info.running = job.running();
  info.superseded = job.superseded();
  info.expired = job.expired();
  if (job.has_not_due()) info.not_due = job.not_due();
  info.asked_to_stop = job.asked_to_stop();
  info.without_input = job.without_input();
  for (const v1::StateCount& each : job.matched_states()) {
    info.matched_states[static_cast<TaskState>(each.state())] = each.count();
  }
  for (const std::string& id : job.compensated_workflow_ids())
    info.compensated_workflows.push_back(TaskId::Parse(id).value_or(TaskId()));
  info.warnings.assign(job.warnings().begin(), job.warnings().end());
  return info;
}

class GrpcBulk final : public BulkClient {
 public:
  explicit GrpcBulk(GrpcCalls& calls) : calls_(calls) {}

  absl::StatusOr<BulkJobInfo> Start(BulkJobSpec spec, const std::string& request_id) override {
    RETURN_IF_ERROR(CheckBulkScope(spec));
    v1::StartBulkJobRequest request;
    v1::BulkJobSpec* out = request.mutable_spec();
    out->set_action(static_cast<v1::BulkAction>(spec.action));
    FillTaskFilter(spec.filter, out->mutable_filter());
    out->set_rate(spec.rate);
    out->set_limit(spec.limit);
    out->set_reason(spec.reason);
    out->set_target_queue(spec.target_queue);
    if (spec.target_release) out->set_target_release(*spec.target_release);
    out->set_dry_run(spec.dry_run);
    request.set_request_id(request_id.empty() ? RandomHexId() : request_id);
    if (!spec.filter.unique_key.empty()) return StartByKey(request);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::StartBulkJob, request));
    return ToBulkJobInfo(response.job());
  }

  absl::StatusOr<BulkJobInfo> Get(const std::string& id) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::GetBulkJob, id));
    return ToBulkJobInfo(response.job());
  }

  absl::StatusOr<std::vector<BulkJobInfo>> List() override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::ListBulkJobs, v1::ListBulkJobsRequest()));
    std::vector<BulkJobInfo> jobs;
    for (const v1::BulkJob& job : response.jobs()) jobs.push_back(ToBulkJobInfo(job));
    return jobs;
  }

  absl::StatusOr<BulkJobInfo> Stop(const std::string& id) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::StopBulkJob, id));
    return ToBulkJobInfo(response.job());
  }

 private:
  using Stub = v1::BulkService::Stub;

  absl::StatusOr<BulkJobInfo> StartByKey(const v1::StartBulkJobRequest& start) {
    v1::StartSelectedBulkJobRequest request;
    *request.mutable_spec() = start.spec();
    request.set_request_id(start.request_id());
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::StartSelectedBulkJob, request));
    return ToBulkJobInfo(response.job());
  }

  GrpcCalls& calls_;
};

}  // namespace

std::unique_ptr<BulkClient> MakeGrpcBulk(GrpcCalls& calls) { return std::make_unique<GrpcBulk>(calls); }

}  // namespace penstock
