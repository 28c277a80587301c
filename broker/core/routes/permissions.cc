#include "broker/core/routes/permissions.h"

#include "common/access/policy.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::routes {

absl::Status CheckDeadLetters(const CoreOptions& options, const std::string& queue, const QueueSettings& settings) {
  if (options.check_route == nullptr || settings.dead_letter_owner.empty()) return absl::OkStatus();
  return options.check_route(settings.dead_letter_owner,
                             {{Right::kReadPayloads, queue}, {Right::kSubmit, settings.dead_letter_queue}});
}

absl::Status CheckEvents(const CoreOptions& options, const std::string& queue, const QueueSettings& settings) {
  if (options.check_route == nullptr || settings.events_owner.empty()) return absl::OkStatus();
  const Right reading = settings.events.include_result ? Right::kReadPayloads : Right::kRead;
  return options.check_route(settings.events_owner, {{reading, queue}, {Right::kSubmit, settings.events.queue}});
}

absl::Status CheckSchedule(const CoreOptions& options, const ScheduledTask& task) {
  if (options.check_route == nullptr || task.owner.empty()) return absl::OkStatus();
  const absl::Status status = options.check_route(task.owner, task.permissions);
  if (status.ok()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("the schedule is suspended because its owner {}; grant it, or update the schedule's task",
                  ToStd(status.message())));
}

std::vector<std::string> DescribeSuspended(const CoreOptions& options, const std::string& queue,
                                           const QueueSettings& settings) {
  std::vector<std::string> lines;
  const auto describe = [&](const absl::Status& status, const char* effect, const char* setting) {
    if (status.ok()) return;
    lines.push_back(fmt::format("{} in this queue because the route's owner {}; grant it, or set {} again", effect,
                                ToStd(status.message()), setting));
  };
  describe(CheckDeadLetters(options, queue, settings), "dead-letter routing is suspended, and failed tasks stay dead",
           "dead_letter_queue");
  describe(CheckEvents(options, queue, settings), "events are suspended, and become dead tasks", "events");
  return lines;
}

}  // namespace penstock::broker::routes
