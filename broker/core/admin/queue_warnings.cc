#include "broker/core/admin/queue_warnings.h"

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// An update that is empty, or that repeats an existing weight, shows that its author knows that it replaces them all.
int CountOverlookedWeights(const std::map<std::string, double>& before, const std::map<std::string, double>& after) {
  if (after.empty()) return 0;
  int dropped = 0;
  for (const auto& [group, weight] : before) {
    const auto found = after.find(group);
    if (found != after.end() && found->second == weight) return 0;
    if (found == after.end() && weight != 1) ++dropped;
  }
  return dropped;
}

}  // namespace

void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings) {
  warnings::Clear(context, queue, "recreated-queue", "");
  if (const int dropped = CountOverlookedWeights(settings.group_weights, queue.settings.group_weights)) {
    warnings::Raise(context, queue, "reset-group-weights", "", [&] {
      return fmt::format(
          "an update omitted {} of the group weights and so reset them to 1; list all weights in each update", dropped);
    });
  } else if (settings.group_weights != queue.settings.group_weights) {
    warnings::Clear(context, queue, "reset-group-weights", "");
  }

  if (queue.bytes_from == 0) {
    warnings::Clear(context, queue, "uncounted-backlog", "");
  } else if (settings.max_waiting_bytes == 0) {
    warnings::Raise(context, queue, "uncounted-backlog", "", [&] {
      return fmt::format(
          "max_waiting_bytes does not count the {} tasks that were waiting when it was set; also set "
          "max_waiting until they have finished",
          queue.waiting());
    });
  }
}

void RememberDeletedQueue(CoreContext& context, const QueueState& queue) {
  constexpr size_t kMaxRemembered = 1'000;
  if (queue.settings == context.options.queue_defaults) return;
  std::vector<std::string>& names = context.deleted_configured_queues;
  if (names.size() == kMaxRemembered) names.erase(names.begin());
  names.push_back(queue.name);
}

void CheckRecreatedQueue(CoreContext& context, const QueueState& queue) {
  if (std::erase(context.deleted_configured_queues, queue.name) == 0) return;
  warnings::Raise(context, queue, "recreated-queue", "", [&] {
    return fmt::format(
        "the deleted queue was used again, which recreated it without its former settings; stop its "
        "producers and schedules before deleting it, or run `penstock queue update {}`",
        queue.name);
  });
}

}  // namespace penstock::broker
