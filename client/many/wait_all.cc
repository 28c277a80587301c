#include "client/many/wait_all.h"

#include <algorithm>
#include <utility>

#include "client/proto_time.h"
#include "client/task_spec.h"
#include "common/clock.h"
#include "common/status.h"

namespace penstock::many_tasks {
namespace {

constexpr size_t kWaitTasksMax = 1'000;
constexpr absl::Duration kWaitMax = absl::Minutes(10);  // of one call
constexpr absl::Duration kResponseGrace = absl::Seconds(2);

absl::StatusOr<TaskInfo> TakeOutcome(v1::WaitTasksResponse::Entry& entry) {
  if (entry.error_code() == 0) return ToTaskInfo(std::move(*entry.mutable_task()));
  return absl::Status(static_cast<absl::StatusCode>(entry.error_code()), entry.error_message());
}

}  // namespace

absl::Status WaitTimedOut(const TaskRef& task) {
  return absl::DeadlineExceededError("not all tasks have finished; the first unfinished one is " + task.ToString());
}

absl::StatusOr<std::vector<absl::StatusOr<TaskInfo>>> WaitTasks(GrpcCalls& calls, const std::vector<TaskRef>& tasks,
                                                                absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  std::vector<absl::StatusOr<TaskInfo>> outcomes(tasks.size());
  std::vector<bool> known(tasks.size());
  std::vector<size_t> awaited;  // the positions of the first unfinished tasks
  for (size_t next = 0; next < tasks.size() || !awaited.empty();) {
    while (next < tasks.size() && awaited.size() < kWaitTasksMax) awaited.push_back(next++);
    v1::WaitTasksRequest request;
    for (const size_t position : awaited) request.add_task_ids(tasks[position].ToString());
    const absl::Duration time = std::clamp(deadline - ElapsedNow(), absl::ZeroDuration(), kWaitMax);
    SetProto(time, request.mutable_timeout());
    absl::StatusOr<v1::WaitTasksResponse> response =
        calls.Ask(&v1::TaskService::Stub::WaitTasks, request, GrpcCalls::IfAway::kRepeat, time + kResponseGrace);
    const bool expired = ElapsedNow() >= deadline;
    if (absl::IsDeadlineExceeded(response.status()) && !expired) continue;
    RETURN_IF_ERROR(response.status());
    if (response->entries().empty() && expired) return WaitTimedOut(tasks[awaited.front()]);
    for (v1::WaitTasksResponse::Entry& entry : *response->mutable_entries()) {
      if (entry.index() >= awaited.size()) return absl::InternalError("the broker returned an unknown task");
      outcomes[awaited[entry.index()]] = TakeOutcome(entry);
      known[awaited[entry.index()]] = true;
    }
    std::erase_if(awaited, [&known](size_t position) -> bool { return known[position]; });
  }
  return outcomes;
}

}  // namespace penstock::many_tasks
