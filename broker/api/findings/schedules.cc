#include "broker/api/findings/schedules.h"

#include <string>

#include "fmt/format.h"

namespace penstock::broker::findings {
namespace {

std::string DescribeScheduleFailure(const ScheduleView& schedule) {
  if (schedule.stalled) return schedule.error;
  if (!schedule.error.empty()) return "its last task was rejected: " + ErrorSummary("", schedule.error);
  return fmt::format("{} failed since the last success; last error: {}", CountOf(schedule.failures.count, "recent run"),
                     ErrorSummary("", schedule.failures.error));
}

}  // namespace

void AddScheduleFindings(const std::vector<ScheduleView>& schedules, Findings* findings) {
  for (const ScheduleView& schedule : schedules) {
    if (!findings->MayRead(schedule.definition->task.queue)) continue;
    const Subject subject = {.kind = v1::Finding::KIND_SCHEDULE, .name = schedule.name};
    // A name needs no quotes, but may look like an option.
    const std::string command =
        fmt::format("penstock schedule get {}{}", schedule.name.starts_with('-') ? "-- " : "", schedule.name);
    if (schedule.suspended) {
      findings->Notice("schedule-suspended", subject,
                       "the workers no longer declare it; declare it again, resume it or delete it", command);
    } else if (!schedule.denied.empty()) {
      findings->Problem("schedule-suspended", subject, schedule.denied, command);
    } else {
      findings->Problem("schedule-failing", subject, DescribeScheduleFailure(schedule), command);
    }
  }
}

}  // namespace penstock::broker::findings
