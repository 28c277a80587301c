#include "broker/core/declarations/dead_hook.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker::declarations {
namespace {

constexpr char kPartialDeadHook[] = "partial-dead-hook";

bool ReceivesEventsOf(CoreState& state, const std::vector<std::string>& origins, const std::string& name) {
  return std::any_of(origins.begin(), origins.end(), [&](const std::string& origin) {
    const QueueState* queue = state.FindQueue(origin);
    return queue != nullptr && queue->settings.events.queue == name;
  });
}

void CheckDeadEventHandler(CoreContext& context, const OpenSessionCommand& hello, SessionWelcome* welcome) {
  const auto is_dead_event = [](const HandledType& handled) { return handled.type == "penstock.task.dead"; };
  if (hello.queues.empty() || std::none_of(hello.types.begin(), hello.types.end(), is_dead_event)) return;
  const std::set<std::string> served(hello.queues.begin(), hello.queues.end());
  for (const auto& [name, queue] : context.state.queues()) {
    const QueueSettings& settings = queue->settings;
    if (settings.events.Selects(State::kDead) && served.contains(settings.events.queue)) return;
    if (served.contains(settings.dead_letter_queue)) return;  // it may receive events that failed
    if (served.contains(name) && warnings::Ignores(*queue, kPartialDeadHook)) return;
  }
  const std::string message =
      "this worker handles dead events, but no queue sends any to its queues; run `penstock queue update QUEUE "
      "--events-queue EVENTS --events-states dead`";
  welcome->warnings.push_back(
      {hello.queues.front(), {kPartialDeadHook, "penstock.task.dead", message, context.WallNow()}});
}

}  // namespace

void CheckDeadHook(CoreContext& context, const OpenSessionCommand& hello, SessionWelcome* welcome) {
  CheckDeadEventHandler(context, hello, welcome);
  if (!hello.local_dead_hook) return;
  size_t count = 0;
  for (const std::string& name : hello.queues) {
    const QueueState* queue = context.state.FindQueue(name);
    if (queue != nullptr &&
        (queue->settings.events.Selects(State::kDead) || warnings::Ignores(*queue, kPartialDeadHook)))
      continue;
    // Events emit no events, so their queue has no remedy.
    if (ReceivesEventsOf(context.state, hello.queues, name)) continue;
    const std::string message = fmt::format(
        "this worker's hook for dead tasks misses tasks of queue {0} that expire, are dropped or quarantined, lose "
        "their worker or are interrupted by a shutdown; run `penstock queue update {0} --events-queue EVENTS "
        "--events-states dead` and handle the events",
        name);
    welcome->warnings.push_back({name, {kPartialDeadHook, name, message, context.WallNow()}});
    if (++count == warnings::kMaxSubjectsPerCode) return;
  }
}

}  // namespace penstock::broker::declarations
