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

// An update resends the entire task, so it may keep a mistake that an older broker accepted, but not introduce one.
void UpdateSchedule(Api& api, const v1::UpdateScheduleRequest& request, v1::UpdateScheduleResponse* response,
                    Call& call) {
  const auto update = [&api, &request, response, &call] {
    AskThen<ScheduleReply>(api, call, request, [&api, response, &call](const ScheduleReply& reply) {
      ShowSchedule(api, reply, response);
      call.End(absl::OkStatus());
    });
  };
  const absl::Status lint = workflows::LintGraph(FieldPath("task"), request.task());
  if (lint.ok()) return update();
  v1::GetScheduleRequest get;
  get.set_name(request.name());
  AskThen<ScheduleReply>(api, call, get, [update, lint, &call](const ScheduleReply& reply) {
    v1::TaskSpec stored;
    const bool is_old_mistake = stored.ParseFromString(reply.schedule.definition->task.spec) &&
                                FieldOf(workflows::LintGraph(FieldPath("task"), stored)) == FieldOf(lint);
    is_old_mistake ? update() : call.End(lint);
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
  if (!request.has_task()) return;
  claim->queues = {request.task().queue()};
  // The task is replaced as a whole: who was shown it without its payload would wipe that out.
  claim->rights.push_back(Right::kReadPayloads);
  workflows::ClaimGraph(request.task(), claim);
  for (const auto& [right, queue] : claim->extra) claim->extra.emplace(Right::kReadPayloads, queue);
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
