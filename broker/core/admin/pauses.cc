#include "broker/core/admin/pauses.h"

#include <algorithm>

#include "common/name_hash.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Of one queue: they stand in its record, which is written with each change.
constexpr size_t kPausesMax = 1'000;
constexpr int kEndedAtOnce = 256;

}  // namespace

void Pauses::Begin(const QueueState& queue, const QueuePart& part, Time until) {
  if (until != kNever) ends_.emplace(until, queue.id, part);
  if (part.scope != CoolScope::kQueue) {
    meters_.Pause(Meters::PauseKey(queue.id, part.scope, NameHash(part.name)), until);
  }
}

void Pauses::End(QueueState* queue, const QueuePart& part) {
  const auto found = queue->pauses.find(part);
  if (found == queue->pauses.end()) return;
  ends_.erase({found->second, queue->id, part});
  queue->pauses.erase(found);
  if (part.scope != CoolScope::kQueue) {
    meters_.Resume(Meters::PauseKey(queue->id, part.scope, NameHash(part.name)));
  }
}

absl::Status Pauses::Pause(QueueState* queue, const QueuePart& part, Time until) {
  if (queue->pauses.size() >= kPausesMax && !queue->pauses.contains(part)) {
    return absl::FailedPreconditionError(
        fmt::format("queue {} already has {} pauses; resume some, or pause the entire queue", queue->name, kPausesMax));
  }
  End(queue, part);
  queue->pauses[part] = until;
  Begin(*queue, part, until);
  return absl::OkStatus();
}

void Pauses::Resume(QueueState* queue, const QueuePart& part) {
  End(queue, part);
  const TaskPlace place = Meters::PlaceOf(context_.state, queue->id, part);
  const auto cooled = Meters::CoolKey(part.scope, place);
  if (!cooled) return;
  meters_.Resume(*Meters::QueueCoolKey(part.scope, place));
  // With an access file, a cooldown of all queues can only be left over from before it, or from an older version.
  if (context_.options.isolates_queues() && meters_.CooledUntil(*cooled) == 0) return;
  meters_.Resume(*cooled);
  context_.tell_cooling(*cooled, 0);
}

void Pauses::Forget(QueueState* queue) {
  while (!queue->pauses.empty()) End(queue, QueuePart(queue->pauses.begin()->first));
}

void Pauses::Restore() {
  for (const auto& [name, queue] : context_.state.queues()) {
    for (const auto& [part, until] : queue->pauses) Begin(*queue, part, until);
  }
}

std::vector<QueueState*> Pauses::EndDue() {
  std::vector<QueueState*> changed;
  for (int i = 0; i < kEndedAtOnce && next_end() <= context_.now.wall; ++i) {
    const auto [until, id, part] = *ends_.begin();
    QueueState* queue = context_.state.FindQueue(id);
    End(queue, part);
    if (std::find(changed.begin(), changed.end(), queue) == changed.end()) changed.push_back(queue);
  }
  return changed;
}

}  // namespace penstock::broker
