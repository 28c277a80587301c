#include "broker/core/events/event_queue.h"

#include <string>

#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::events {

absl::Status CheckTarget(CoreState& state, const QueueCommand& command, const std::string& target) {
  constexpr char kField[] = "queue.settings.events.queue";
  const QueueSettingsChange& change = command.settings;
  if (target.empty()) {
    const bool sets_other_fields = change.events && (change.events->states != 0 || change.events->include_result);
    return sets_other_fields ? InvalidField(kField, "is required for the other event settings; name an existing queue")
                             : absl::OkStatus();
  }
  const QueueState* origin = state.FindQueue(command.queue);
  if (origin != nullptr && origin->settings.events.queue == target) return absl::OkStatus();
  if (target == command.queue) return InvalidField(kField, "must not be the queue itself; choose another queue");
  if (state.FindQueue(target) != nullptr) return absl::OkStatus();
  return InvalidField(kField, fmt::format("queue {} does not exist; create it first", target));
}

absl::Status CheckRoom(CoreState& state, QueueState* origin) {
  const QueueState* target = state.FindQueue(origin->settings.events.queue);
  if (target == nullptr) return absl::OkStatus();
  const QueueSettings& limits = target->settings;
  const bool too_many = limits.max_waiting != 0 && target->waiting() >= limits.max_waiting;
  const bool too_large = limits.max_waiting_bytes != 0 && target->waiting_bytes >= limits.max_waiting_bytes;
  if (!too_many && !too_large) return absl::OkStatus();
  ++origin->times.refused;
  // The producer may have no permission to know the event queue's name.
  return LimitReached(
      too_many ? "max_waiting" : "max_waiting_bytes",
      fmt::format("the event queue of queue {} is full; retry later, add workers for the events, or raise its limit",
                  origin->name),
      absl::Seconds(1));
}

}  // namespace penstock::broker::events
