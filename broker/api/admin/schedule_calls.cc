// ScheduleService.

#include "absl/types/span.h"
#include "broker/api/admin/convert_schedule.h"
#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "broker/api/page_token.h"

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

void PreviewSchedule(Api& api, const v1::PreviewScheduleRequest& request, v1::PreviewScheduleResponse* response,
                     Call& call) {
  const auto ticks = PreviewTicks(request, api.context.limits, api.context.WallNow());
  if (ticks.ok()) {
    for (const Time tick : *ticks) SetTimestamp(tick, response->add_tick_times());
  }
  call.End(ticks.status());
}

}  // namespace

std::vector<Method> ScheduleMethods() {
  return {
      ByCore<v1::CreateScheduleRequest, v1::CreateScheduleResponse, ScheduleReply>(kChanges, Right::kAdminister,
                                                                                   ShowSchedule),
      ByCore<v1::UpdateScheduleRequest, v1::UpdateScheduleResponse, ScheduleReply>(kChanges, Right::kAdminister,
                                                                                   ShowSchedule),
      Shared(ByCore<v1::GetScheduleRequest, v1::GetScheduleResponse, ScheduleReply>(kAsks, Right::kRead, ShowSchedule)),
      Shared(ByCore<v1::ListSchedulesRequest, v1::ListSchedulesResponse, SchedulesReply>(kAsks, Right::kRead,
                                                                                         ShowSchedules)),
      ByCore<v1::DeleteScheduleRequest, v1::DeleteScheduleResponse>(kChanges, Right::kAdminister),
      ByCore<v1::PauseScheduleRequest, v1::PauseScheduleResponse, ScheduleReply>(kChanges, Right::kOperate,
                                                                                 ShowSchedule),
      ByCore<v1::ResumeScheduleRequest, v1::ResumeScheduleResponse, ScheduleReply>(kChanges, Right::kOperate,
                                                                                   ShowSchedule),
      ByCore<v1::RunScheduleNowRequest, v1::RunScheduleNowResponse, ScheduleReply>(
          kChanges, Right::kOperate, [](auto&, auto& reply, auto* out) { out->set_task_id(reply.task.ToString()); }),
      Unary<v1::PreviewScheduleRequest, v1::PreviewScheduleResponse>(kAsks, Right::kRead, PreviewSchedule),
  };
}

}  // namespace penstock::broker
