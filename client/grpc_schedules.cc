#include <utility>

#include "client/grpc_calls.h"
#include "client/merge_mask.h"
#include "client/messages.h"
#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/status_details.h"

namespace penstock {
namespace {

absl::Status FillTask(NewTask task, v1::TaskSpec* out) {
  if (task.options.delay != absl::ZeroDuration())
    return InvalidField("task.delay", "must not be set, because the schedule determines when the task runs");
  if (task.options.timeout != absl::ZeroDuration())
    return InvalidField("task.timeout", "limits only a client's call; set run_timeout to limit an attempt");
  if (!task.options.files.empty())
    return InvalidField("task.files", "are not allowed in a schedule; let its handler load or attach them");
  RETURN_IF_ERROR(RejectCallOptions(task));
  return FillTaskSpec(std::move(task), out);
}

absl::Status FillGivenTimes(const ScheduleTimes& times, v1::ScheduleTimes* out) {
  if (!times.cron.empty()) out->set_cron(times.cron);
  if (times.interval != absl::ZeroDuration()) {
    if (out->has_cron()) return InvalidField("times", "set either cron or interval, not both");
    SetProto(times.interval, out->mutable_interval());
  }
  out->set_time_zone(times.time_zone);
  if (times.start_time) SetProto(*times.start_time, out->mutable_start_time());
  if (times.end_time) SetProto(*times.end_time, out->mutable_end_time());
  return absl::OkStatus();
}

std::vector<absl::Time> ToTimes(const google::protobuf::RepeatedPtrField<google::protobuf::Timestamp>& times) {
  std::vector<absl::Time> out;
  out.reserve(static_cast<size_t>(times.size()));
  for (const auto& time : times) out.push_back(FromProto(time));
  return out;
}

}  // namespace

absl::Status FillTimes(const ScheduleTimes& times, v1::ScheduleTimes* out) {
  if (times.cron.empty() && times.interval == absl::ZeroDuration()) {
    return InvalidField("times", "set either cron or interval, not both");
  }
  return FillGivenTimes(times, out);
}

absl::StatusOr<v1::CreateScheduleRequest> ToRequest(NewSchedule schedule) {
  v1::CreateScheduleRequest request;
  v1::Schedule* out = request.mutable_schedule();
  out->set_name(schedule.name);
  RETURN_IF_ERROR(FillTimes(schedule.times, out->mutable_times()));
  RETURN_IF_ERROR(FillTask(std::move(schedule.task), out->mutable_task()));
  if (schedule.start_within != absl::ZeroDuration()) SetProto(schedule.start_within, out->mutable_start_within());
  out->set_catch_up(static_cast<v1::CatchUp>(schedule.catch_up));
  out->set_overlap(static_cast<v1::Overlap>(schedule.overlap));
  out->set_note(schedule.note);
  out->set_paused(schedule.paused);
  return request;
}

absl::StatusOr<v1::UpdateScheduleRequest> ToRequest(const std::string& name, ScheduleChange change) {
  v1::UpdateScheduleRequest request;
  request.set_name(name);
  if (change.times) RETURN_IF_ERROR(FillGivenTimes(*change.times, request.mutable_times()));
  if (change.task) RETURN_IF_ERROR(FillTask(*std::move(change.task), request.mutable_task()));
  if (change.start_within) SetProto(*change.start_within, request.mutable_start_within());
  if (change.catch_up) request.set_catch_up(static_cast<v1::CatchUp>(*change.catch_up));
  if (change.overlap) request.set_overlap(static_cast<v1::Overlap>(*change.overlap));
  if (change.note) request.set_note(*change.note);
  *request.mutable_update_mask() = MergeMask({"times", "task"}, change.reset);
  return request;
}

ScheduleInfo ToScheduleInfo(const v1::Schedule& schedule) {
  ScheduleInfo info;
  info.name = schedule.name();
  const v1::ScheduleTimes& times = schedule.times();
  info.times.cron = times.cron();
  info.times.time_zone = times.time_zone();
  if (times.has_interval()) info.times.interval = FromProto(times.interval());
  if (times.has_start_time()) info.times.start_time = FromProto(times.start_time());
  if (times.has_end_time()) info.times.end_time = FromProto(times.end_time());
  info.task = ToNewTask(schedule.task());
  if (schedule.has_start_within()) info.start_within = FromProto(schedule.start_within());
  info.catch_up = static_cast<CatchUp>(schedule.catch_up());
  info.overlap = static_cast<Overlap>(schedule.overlap());
  info.note = schedule.note();
  info.paused = schedule.paused();
  info.suspended = schedule.suspended();
  info.next_times = ToTimes(schedule.next_times());
  if (schedule.has_last_tick_time()) info.last_tick_time = FromProto(schedule.last_tick_time());
  if (const auto task = TaskId::Parse(schedule.last_task_id()); task) info.last_task = *task;
  info.fired_total = schedule.fired_total();
  info.skipped_total = schedule.skipped_total();
  info.missed_total = schedule.missed_total();
  info.failed_total = schedule.failed_total();
  info.error = schedule.error();
  for (const v1::ScheduleRun& run : schedule.runs()) {
    info.runs.push_back({TaskId::Parse(run.task_id()).value_or(TaskId()), FromProto(run.tick_time()),
                         static_cast<TaskState>(run.state()), run.failed_attempts(), run.error()});
  }
  info.failed_runs = schedule.failed_runs();
  info.last_run_error = schedule.last_run_error();
  info.declared_by = schedule.declared_by();
  return info;
}

namespace {

class GrpcSchedules final : public ScheduleClient {
 public:
  explicit GrpcSchedules(GrpcCalls& calls) : calls_(calls) {}

  absl::StatusOr<ScheduleInfo> Create(NewSchedule schedule) override {
    ASSIGN_OR_RETURN(const v1::CreateScheduleRequest request, ToRequest(std::move(schedule)));
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::CreateSchedule, request));
    return ToScheduleInfo(response.schedule());
  }

  absl::StatusOr<ScheduleInfo> Update(const std::string& name, ScheduleChange change) override {
    ASSIGN_OR_RETURN(const v1::UpdateScheduleRequest request, ToRequest(name, std::move(change)));
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::UpdateSchedule, request));
    return ToScheduleInfo(response.schedule());
  }

  absl::StatusOr<ScheduleInfo> Get(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::GetSchedule, name));
    return ToScheduleInfo(response.schedule());
  }

  absl::StatusOr<std::vector<ScheduleInfo>> List() override {
    return calls_.AskForAll(&Stub::ListSchedules, &v1::ListSchedulesResponse::schedules, ToScheduleInfo);
  }

  absl::Status Delete(const std::string& name) override { return calls_.Ask(&Stub::DeleteSchedule, name).status(); }

  absl::StatusOr<ScheduleInfo> Pause(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::PauseSchedule, name));
    return ToScheduleInfo(response.schedule());
  }

  absl::StatusOr<ScheduleInfo> Resume(const std::string& name) override {
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::ResumeSchedule, name));
    return ToScheduleInfo(response.schedule());
  }

  absl::StatusOr<TaskId> RunNow(const std::string& name) override {
    ASSIGN_OR_RETURN(const v1::RunScheduleNowResponse response,
                     calls_.Ask(&Stub::RunScheduleNow, name, GrpcCalls::IfAway::kGiveUp));
    const auto task = TaskId::Parse(response.task_id());
    if (!task) return absl::InternalError("the broker returned no task id");
    return *task;
  }

  absl::StatusOr<std::vector<absl::Time>> Preview(const ScheduleTimes& times, int count) override {
    v1::PreviewScheduleRequest request;
    RETURN_IF_ERROR(FillTimes(times, request.mutable_times()));
    request.set_count(count);
    ASSIGN_OR_RETURN(const auto response, calls_.Ask(&Stub::PreviewSchedule, request));
    return ToTimes(response.tick_times());
  }

 private:
  using Stub = v1::ScheduleService::Stub;

  GrpcCalls& calls_;
};

}  // namespace

std::unique_ptr<ScheduleClient> MakeGrpcSchedules(GrpcCalls& calls) { return std::make_unique<GrpcSchedules>(calls); }

}  // namespace penstock
