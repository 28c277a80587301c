// ScheduleService.

#include "absl/types/span.h"
#include "broker/api/access/team_names.h"
#include "broker/api/access/withhold.h"
#include "broker/api/admin/convert_schedule.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"
#include "broker/api/workflows/lint.h"
#include "broker/api/workflows/permissions.h"
#include "common/schedule_update.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock::broker {
namespace {

// Of the tasks of schedules that are read for one page, payloads and all: that is done where others wait.
constexpr size_t kBytesRead = 4 << 20;

// As it is now.
template <class Response>
void ShowSchedule(const Api&, const ScheduleReply& reply, Response* response) {
  ToProto(reply.schedule, ScheduleDetail::kAll, response->mutable_schedule());
}

void ShowSchedules(const Api&, const SchedulesReply& reply, v1::ListSchedulesResponse* response) {
  const absl::Span<const ScheduleView> schedules = reply.schedules;
  size_t count = 0;
  for (size_t bytes = 0; count < schedules.size() && bytes <= kBytesRead; ++count) {
    bytes += schedules[count].definition->task.bytes();
  }
  const size_t shown = FillPage(
      schedules.first(count), response->mutable_schedules(),
      [](const ScheduleView& schedule, v1::Schedule* out) { ToProto(schedule, ScheduleDetail::kInList, out); });
  if (reply.more || shown < schedules.size()) response->set_next_page_token(schedules[shown - 1].name);
}

// A caller who was shown the task without its payload could erase that, or move it to a queue where it is readable.
void ClaimUpdatedTask(const v1::TaskSpec& task, Claim* claim) {
  claim->rights.push_back(Right::kReadPayloads);
  claim->queues.push_back(task.queue());
  workflows::ClaimGraph(task, claim);
  for (const auto& [right, queue] : claim->extra) claim->extra.emplace(Right::kReadPayloads, queue);
}

// The checks of an update's task that depend on the stored one.
absl::Status CheckUpdatedTask(const Call& call, const UpdateOfStoredSchedule& update) {
  if (!update.request.has_task()) return absl::OkStatus();
  if (const std::shared_ptr<const Pass> pass = call.pass(); pass != nullptr && update.is_merged) {
    Claim claim = {.rights = {Right::kAdminister}, .queues = {update.stored->task.queue}};
    ClaimUpdatedTask(update.request.task(), &claim);
    RETURN_IF_ERROR(CheckClaim(pass->grant, claim, nullptr));
  }
  // An update may keep a mistake that an older broker accepted, but not introduce one.
  const absl::Status lint = workflows::LintGraph(FieldPath("task"), update.request.task());
  v1::TaskSpec stored;
  const bool is_old_mistake = !lint.ok() && stored.ParseFromString(update.stored->task.spec) &&
                              FieldOf(workflows::LintGraph(FieldPath("task"), stored)) == FieldOf(lint);
  return is_old_mistake ? absl::OkStatus() : lint;
}

void UpdateSchedule(Api& api, const v1::UpdateScheduleRequest& request, v1::UpdateScheduleResponse* response,
                    Call& call) {
  if (const absl::Status mask = schedule_update::CheckMask(request.update_mask()); !mask.ok()) return call.End(mask);
  const auto finish = [&api, &request, response, &call](const Reply& reply) {
    // Another update has succeeded since the read, so the callers as a whole make progress.
    const bool lost_race = absl::IsAborted(reply.status) && !request.update_mask().paths().empty();
    if (lost_race && !call.IsGone()) return UpdateSchedule(api, request, response, call);
    if (const auto* updated = std::get_if<ScheduleReply>(&reply.value)) ShowSchedule(api, *updated, response);
    call.End(reply.status);
  };
  const bool needs_stored = !request.update_mask().paths().empty() || request.times().has_end_time() ||
                            !workflows::LintGraph(FieldPath("task"), request.task()).ok();
  if (!needs_stored) return AskCore(api, call, request, finish);
  v1::GetScheduleRequest get;
  get.set_name(request.name());
  AskThen<ScheduleReply>(api, call, get, [&api, &request, &call, finish](const ScheduleReply& reply) {
    const UpdateOfStoredSchedule update = MergeUpdate(request, reply.schedule);
    const absl::Status status = CheckUpdatedTask(call, update);
    status.ok() ? AskCore(api, call, update, finish) : call.End(status);
  });
}

void PreviewSchedule(Api& api, const v1::PreviewScheduleRequest& request, v1::PreviewScheduleResponse* response,
                     Call& call) {
  const auto ticks = PreviewTicks(request, api.context.limits, api.context.WallNow());
  if (ticks.ok()) {
    for (const Time tick : *ticks) SetTimestamp(tick, response->add_tick_times());
  }
  call.End(ticks.status());
}

// --- scopes and routes ---

NameLookup LookUpSchedule(const std::string& name) {
  auto request = std::make_shared<v1::GetScheduleRequest>();
  request->set_name(name);
  return {std::move(request)};
}

void FindQueuesOfSchedule(Api& api, const std::string& id, absl::Duration max_age, FoundQueues done) {
  const auto queues_of = [](const v1::GetScheduleResponse& found) {
    return QueueNames{found.schedule().task().queue()};
  };
  FindQueuesBy<v1::GetScheduleResponse>(api, *LookUpSchedule(id).request, max_age, queues_of, std::move(done));
}

constexpr ResourceType kScheduleResource = {"schedule", FindQueuesOfSchedule};
constexpr auto kLookUpSchedule = [](const auto& request) { return LookUpSchedule(request.name()); };

NameLookup LookUpNewSchedule(const v1::CreateScheduleRequest& request) {
  return LookUpSchedule(request.schedule().name());
}

void ClaimCreateSchedule(const v1::CreateScheduleRequest& request, Claim* claim) {
  claim->queues = {request.schedule().task().queue()};
  workflows::ClaimGraph(request.schedule().task(), claim);
}

void ClaimUpdateSchedule(const v1::UpdateScheduleRequest& request, Claim* claim) {
  claim->subject = {&kScheduleResource, request.name()};
  // A merged task that keeps its queue is checked after the merge.
  const bool keeps_queue = !request.update_mask().paths().empty() && request.task().queue().empty();
  if (request.has_task() && !keeps_queue) ClaimUpdatedTask(request.task(), claim);
}

void FilterSchedules(const Grant& grant, v1::ListSchedulesResponse* response) {
  KeepItems(response->mutable_schedules(),
            [&](const v1::Schedule& schedule) { return grant.Allows(Right::kRead, schedule.task().queue()); });
}

absl::Status MergeSchedules(const v1::ListSchedulesRequest& request, const PartAnswers& answers,
                            const ApiLimits& limits, v1::ListSchedulesResponse* out) {
  return MergePages(request, answers, limits, &v1::ListSchedulesResponse::mutable_schedules, kNameAsToken, out);
}

}  // namespace

std::vector<Method> ScheduleMethods() {
  return WithScheduleNames({
      ByCore<v1::CreateScheduleRequest, v1::CreateScheduleResponse, ScheduleReply>(
          kChanges, Right::kAdminister, scope::Of<ClaimCreateSchedule>(), route::CreateByName<LookUpNewSchedule>(),
          ShowSchedule),
      Unary(kChanges, Right::kAdminister, scope::Of<ClaimUpdateSchedule>(), route::ByName<kLookUpSchedule>(),
            UpdateSchedule),
      Shared(ByCore<v1::GetScheduleRequest, v1::GetScheduleResponse, ScheduleReply>(
          kAsks, Right::kRead, scope::Named<kScheduleResource>(), route::ByName<kLookUpSchedule>(), ShowSchedule)),
      Shared(ByCore<v1::ListSchedulesRequest, v1::ListSchedulesResponse, SchedulesReply>(
          kAsks, Right::kRead, scope::AnyQueue<FilterSchedules>(), route::FanOut<MergeSchedules>(), ShowSchedules)),
      ByCore<v1::DeleteScheduleRequest, v1::DeleteScheduleResponse>(
          kChanges, Right::kAdminister, scope::Named<kScheduleResource>(), route::DeleteByName<kLookUpSchedule>()),
      ByCore<v1::PauseScheduleRequest, v1::PauseScheduleResponse, ScheduleReply>(
          kChanges, Right::kOperate, scope::Named<kScheduleResource>(), route::ByName<kLookUpSchedule>(), ShowSchedule),
      ByCore<v1::ResumeScheduleRequest, v1::ResumeScheduleResponse, ScheduleReply>(
          kChanges, Right::kOperate, scope::Named<kScheduleResource>(), route::ByName<kLookUpSchedule>(), ShowSchedule),
      ByCore<v1::RunScheduleNowRequest, v1::RunScheduleNowResponse, ScheduleReply>(
          kChanges, Right::kOperate, scope::Named<kScheduleResource>(), route::ByName<kLookUpSchedule>(),
          [](auto&, auto& reply, auto* out) { out->set_task_id(reply.task.ToString()); }),
      Unary<v1::PreviewScheduleRequest, v1::PreviewScheduleResponse>(kAsks, Right::kRead, scope::AnyQueueUnfiltered(),
                                                                     route::AnyPartition(), PreviewSchedule),
  });
}

}  // namespace penstock::broker
