#include "worker/relay/messages/forwarder.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/match.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/status_details.h"
#include "worker/relay/messages/rejects.h"

namespace penstock::relay::messages {
namespace {

// Whether the broker would never accept the tasks of the failed call, as opposed to its cursor or a report.
bool BlamesTasks(const absl::Status& status) {
  return CanNeverFit(status) || (absl::IsInvalidArgument(status) && absl::StartsWith(status.message(), "tasks"));
}

}  // namespace

absl::Status Forwarder::Forward(std::span<Message> batch, const Callbacks& callbacks) {
  size_t begin = 0;
  while (begin < batch.size() && !context_.stopping()) {
    const size_t count = std::min(limit_, batch.size() - begin);
    const absl::Status status = Submit(batch, begin, begin + count, callbacks);
    if (absl::IsAborted(status)) return status;
    if (status.ok()) {
      begin += count;
      limit_ = std::min(2 * limit_, kTasksMax);
      context_.SetPaused(false);
      ReportHealth();
    } else if (count > 1 && (absl::IsInvalidArgument(status) || absl::IsResourceExhausted(status))) {
      limit_ = count / 2;
    } else {
      ReportWaiting(status);
      RETURN_IF_ERROR(callbacks.keep_alive());
      context_.Sleep(absl::Milliseconds(absl::IsResourceExhausted(status) ? 50 : 500));
    }
  }
  if (batch.empty()) {
    context_.SetPaused(false);
    ReportHealth();
  }
  return absl::OkStatus();
}

absl::Status Forwarder::Submit(std::span<Message> batch, size_t begin, size_t end, const Callbacks& callbacks) {
  std::vector<NewTask> tasks;
  tasks.reserve(end - begin);
  for (size_t i = begin; i < end; ++i) {
    absl::StatusOr<NewTask> task = mapping_.ToTask(batch[i]);
    if (task.ok()) {
      tasks.push_back(*std::move(task));
    } else if (!batch[i].reported) {
      if (callbacks.set_aside) RETURN_IF_ERROR(callbacks.set_aside(i));
      RETURN_IF_ERROR(ReportRejected(context_, mapping_.rejects_queue, batch[i], ToStd(task.status().message())));
      batch[i].reported = true;
    }
  }
  const size_t count = tasks.size();
  const bool single = end - begin == 1 && count == 1;
  const bool type_from_header = single && tasks[0].type != mapping_.type;
  const absl::Status status = callbacks.commit(begin, end, std::move(tasks));
  if (status.ok()) context_.CountEnqueued(count);
  if (single && (BlamesTasks(status) || (type_from_header && LimitOf(status) == "limits.types"))) {
    batch[begin].problem = std::string(status.message());
    return Submit(batch, begin, end, callbacks);
  }
  return status;
}

void Forwarder::ReportHealth() {
  if (problem_.ok()) {
    context_.ReportUp();
  } else if (context_.stats().error != problem_) {
    context_.ReportError(problem_);
  }
}

void Forwarder::ReportWaiting(const absl::Status& cause) {
  context_.SetPaused(true);
  if (!IsBackPressure(cause)) return context_.ReportError(cause);
  ReportHealth();  // back pressure is normal operation
  if (ElapsedNow() < log_pause_at_) return;
  log_pause_at_ = ElapsedNow() + absl::Minutes(1);
  LogFor("relay").warn("messages are waiting for the broker source={} error={}", context_.name(),
                       ToStd(cause.message()));
}

}  // namespace penstock::relay::messages
