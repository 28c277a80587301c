#include "broker/core/dead_letter/targets.h"

#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker::dead_letter {

absl::Status CheckTarget(CoreState& state, const QueueCommand& command) {
  constexpr char kField[] = "queue.settings.dead_letter_queue";
  const std::string target = command.settings.dead_letter_queue.value_or("");
  const QueueState* source = state.FindQueue(command.queue);
  if (target.empty() || (source != nullptr && source->settings.dead_letter_queue == target)) return absl::OkStatus();
  if (target == command.queue) return InvalidField(kField, "must not be the queue itself; choose another queue");
  const QueueState* next = state.FindQueue(target);
  if (next == nullptr) return InvalidField(kField, fmt::format("queue {} does not exist; create it first", target));
  // In a cycle, a failing task would run forever, possibly without any backoff.
  for (; next != nullptr; next = state.FindQueue(next->settings.dead_letter_queue)) {
    if (next->settings.dead_letter_queue != command.queue) continue;
    return InvalidField(
        kField, fmt::format("the dead-letter queues of {} lead back to {}; choose a queue that forms no cycle", target,
                            command.queue));
  }
  return absl::OkStatus();
}

absl::Status CheckDeletable(const CoreState& state, std::string_view queue) {
  const std::vector<std::string> sources = SourcesOf(state, queue);
  if (sources.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(fmt::format(
      "queue {} is the dead-letter queue of {}{}; first delete that queue or remove its dead_letter_queue setting",
      queue, sources.front(), sources.size() == 1 ? "" : fmt::format(" (and of {} more)", sources.size() - 1)));
}

std::vector<std::string> SourcesOf(const CoreState& state, std::string_view target) {
  std::vector<std::string> sources;
  for (const auto& [name, queue] : state.queues()) {
    if (queue->settings.dead_letter_queue == target) sources.push_back(name);
  }
  return sources;
}

}  // namespace penstock::broker::dead_letter
