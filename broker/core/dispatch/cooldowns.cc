#include "broker/core/dispatch/cooldowns.h"

#include <algorithm>
#include <string>

#include "absl/container/flat_hash_set.h"
#include "common/name_hash.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {
namespace {

// Per queue. Further cooldowns apply, but are not listed.
constexpr size_t kCooldownNamesMax = 100;
constexpr int kLanesSearchedForGroups = 10'000;

}  // namespace

void Cooldowns::Start(const Lease& lease, CoolScope scope, Time until, SessionMessage* message) {
  const Time now = context_.now.wall;
  const TaskPlace place = Meters::PlaceOf(context_.state, lease);
  if (!Meters::CoolKey(scope, place)) scope = CoolScope::kType;  // the task has no group or key
  const auto key =
      context_.options.isolates_queues() ? Meters::QueueCoolKey(scope, place) : Meters::CoolKey(scope, place);
  if (until <= now || !key) return;
  const Span remaining = meters_.CooledUntil(*key) - now;
  meters_.Cool(*key, until);
  context_.tell_cooling(*key, until);
  // Tasks that ran at the same time usually request the same cooldown.
  if (until - now <= 2 * remaining) return;
  const std::optional<QueuePart> part = PartOf(lease, scope);
  if (!part) return;
  QueueState* queue = context_.state.FindQueue(lease.queue);
  if (scope != CoolScope::kQueue) Remember(queue, *part);
  message->cooldowns.push_back({queue->name, *part, until - now});
}

std::optional<QueuePart> Cooldowns::PartOf(const Lease& lease, CoolScope scope) {
  if (scope == CoolScope::kQueue) return QueuePart();
  if (scope == CoolScope::kType) return QueuePart{scope, std::string(context_.state.TypeName(lease.type))};
  const auto stored = lifecycle_.Load(lease.task);
  if (!stored.ok()) context_.Unreadable(stored.status(), "task " + lease.task.ToString());
  v1::TaskSpec spec;
  if (!stored.ok() || stored->block == nullptr || !ParseRecord(stored->spec(), &spec).ok()) return std::nullopt;
  return QueuePart{scope, scope == CoolScope::kGroup ? spec.group() : spec.key()};
}

void Cooldowns::Remember(QueueState* queue, const QueuePart& part) {
  std::vector<QueuePart>& names = queue->cooldowns;
  if (std::find(names.begin(), names.end(), part) != names.end()) return;
  std::erase_if(names, [&](const QueuePart& name) { return EndOf(*queue, name) == 0; });
  if (names.size() >= kCooldownNamesMax) return;
  names.push_back(part);
  // Unlike PutQueueRecord, this does not force a sync.
  context_.Put(Family::kMeta, context_.keys.Queue(queue->id), MakeQueueRecord(*queue));
}

void Cooldowns::ForgetEnded() const {
  for (const auto& entry : context_.state.queues()) {
    QueueState& queue = *entry.second;
    const auto has_ended = [&](const QueuePart& name) { return EndOf(queue, name) == 0; };
    if (std::erase_if(queue.cooldowns, has_ended) > 0)
      context_.Put(Family::kMeta, context_.keys.Queue(queue.id), MakeQueueRecord(queue));
  }
}

Time Cooldowns::EndOf(const QueueState& queue, const QueuePart& part) const {
  return meters_.CooledUntil(part.scope, Meters::PlaceOf(context_.state, queue.id, part));
}

void Cooldowns::Show(const QueueState& queue, const QueuePart& part, QueueView* view) const {
  const Time until = EndOf(queue, part);
  const auto is_shown = [&](const PauseView& pause) { return pause.cooled && pause.part == part; };
  if (until != 0 && std::none_of(view->pauses.begin(), view->pauses.end(), is_shown))
    view->pauses.push_back({part, until, true});
}

void Cooldowns::Describe(const QueueState& queue, const std::vector<TypeId>& waiting_types, QueueView* view) const {
  if (!meters_.any_cooldown()) return;
  Show(queue, QueuePart(), view);
  for (const TypeId type : waiting_types)
    Show(queue, {CoolScope::kType, std::string(context_.state.TypeName(type))}, view);
  for (const QueuePart& part : queue.cooldowns) Show(queue, part, view);
}

void Cooldowns::DescribeShared(const QueueState& queue, QueueView* view) const {
  if (context_.options.isolates_queues() || !meters_.any_cooldown()) return;
  absl::flat_hash_set<uint64_t> groups;
  int lanes_left = kLanesSearchedForGroups;
  for (auto lane = queue.lanes.begin(); lane != queue.lanes.end() && lanes_left-- > 0; ++lane) {
    groups.insert(context_.state.FindLane(*lane)->group);
  }
  const size_t most = view->pauses.size() + kCooldownNamesMax;
  for (const auto& [name, other] : context_.state.queues()) {
    for (const QueuePart& part : other->cooldowns) {
      if (view->pauses.size() == most) return;
      const uint64_t hash = NameHash(part.name);
      if ((part.scope == CoolScope::kGroup && groups.contains(hash)) ||
          (part.scope == CoolScope::kKey && context_.state.FindLane(LaneKey::Fifo(queue.id, hash)) != nullptr)) {
        Show(queue, part, view);
      }
    }
  }
}

}  // namespace penstock::broker
