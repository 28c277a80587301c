#include "broker/api/warnings/convert.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "broker/api/fields.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

// Each has a row in docs/reference/warnings.md.
constexpr auto kWarningCodes = std::to_array<std::string_view>({
    "changed-output-replay",
    "quota-exceeded",
    "stored-bytes-limit",
    "uncounted-backlog",
    "unusable-dead-letter-queue",
    "unused-capacity",
});

}  // namespace

absl::StatusOr<DismissWarningCommand> ToCommand(const v1::DismissWarningRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  if (std::find(kWarningCodes.begin(), kWarningCodes.end(), request.code()) == kWarningCodes.end()) {
    return InvalidField("code", fmt::format("must be one of {}", fmt::join(kWarningCodes, ", ")));
  }
  return DismissWarningCommand{{}, request.queue(), request.code(), request.ignore()};
}

void ShowWarning(const std::string& queue, const Warning& warning, v1::Warning* out) {
  out->set_code(warning.code);
  out->set_queue(queue);
  out->set_subject(warning.subject);
  CleanUtf8(out->mutable_subject());
  out->set_message(warning.message);
  SetTimestamp(warning.time, out->mutable_time());
}

void ShowWarnings(const QueueView& queue, Time now, v1::Queue* out) {
  if (queue.warnings == nullptr) return;
  for (const Warning& warning : queue.warnings->raised) {
    if (warning.IsCurrentAt(now)) ShowWarning(queue.name, warning, out->add_warnings());
  }
  for (const std::string& code : queue.warnings->ignored_codes) out->add_ignored_warnings(code);
}

void AddWarningNotices(const std::vector<const QueueView*>& queues, Time now, v1::BrokerStatus* out) {
  constexpr size_t kMaxShown = 20;
  std::vector<std::pair<const QueueView*, const Warning*>> current;
  for (const QueueView* queue : queues) {
    if (queue->warnings == nullptr) continue;
    for (const Warning& warning : queue->warnings->raised) {
      if (warning.IsCurrentAt(now)) current.emplace_back(queue, &warning);
    }
  }
  std::stable_sort(current.begin(), current.end(),
                   [](const auto& a, const auto& b) { return a.second->time > b.second->time; });
  for (size_t i = 0; i < std::min(current.size(), kMaxShown); ++i) {
    const auto [queue, warning] = current[i];
    out->add_notices(fmt::format("queue {}: {} [warning {}]", queue->name, warning->message, warning->code));
  }
  if (current.size() > kMaxShown) {
    out->add_notices(fmt::format("showing {} of {} warnings; `penstock queue list -o json` has all of them", kMaxShown,
                                 current.size()));
  }
}

}  // namespace penstock::broker
