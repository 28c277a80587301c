#include "broker/core/admin/shared_coolings.h"

#include <string>
#include <utility>
#include <variant>

namespace penstock::broker {

void SharedCoolings::Apply(const FollowCoolingsCommand& command) {
  context_.tell_cooling = [this, follower = command.ticket](const MeterKey& key, Time until) {
    Tell(follower, key, until);
  };
  // The leader before this one may have died before the others had them.
  CoolingsReply holding;
  for (const auto& [key, times] : context_.state.meter_times()) {
    if (times.cooled_until <= context_.now.wall) continue;
    if (auto cooling = CoolingOf(key, times.cooled_until)) holding.coolings.push_back(*std::move(cooling));
  }
  context_.ReplyTo(command.ticket, std::move(holding));
}

void SharedCoolings::Apply(const CoolCommand& command) {
  for (const Cooling& cooling : command.coolings) {
    // The leader of another partition may not have the access file yet, and then shares its cooldowns.
    if (context_.options.isolates_queues() && cooling.left != 0) continue;
    const std::optional<MeterKey> key = MeterOf(cooling);
    if (!key) continue;
    cooling.left == 0 ? meters_.Resume(*key) : meters_.Cool(*key, context_.now.wall + cooling.left);
  }
  context_.effects.needs_sync = true;
  context_.ReplyTo(command.ticket, absl::OkStatus());
}

std::optional<Cooling> SharedCoolings::CoolingOf(const MeterKey& key, Time until) const {
  const Span left = until == 0 ? 0 : until - context_.now.wall;
  if (key.throttle == kCooledType) {
    const TypeId type(static_cast<uint32_t>(key.scope));
    return Cooling{{CoolScope::kType, std::string(context_.state.TypeName(type))}, left};
  }
  if (key.throttle == kCooledGroup) return Cooling{{CoolScope::kGroup, "", key.scope}, left};
  if (key.throttle == kCooledKey) return Cooling{{CoolScope::kKey, "", key.scope}, left};
  return std::nullopt;
}

std::optional<MeterKey> SharedCoolings::MeterOf(const Cooling& cooling) {
  const CooledThing& what = cooling.what;
  TypeId type;
  if (what.scope == CoolScope::kType) {
    type = context_.state.FindBaseType(what.type);
    // Its first task may come while it is cooled. At the limit of types that task is refused.
    if (type.empty() && cooling.left != 0) type = enqueuer_.TypeFor(what.type).value_or(TypeId());
  }
  return Meters::CoolKey(what.scope, {QueueId(), type, what.name, what.name});
}

void SharedCoolings::Tell(Ticket follower, const MeterKey& key, Time until) {
  std::optional<Cooling> cooling = CoolingOf(key, until);
  if (!cooling) return;
  std::vector<Reply>& replies = context_.effects.replies;
  if (replies.empty() || replies.back().ticket != follower) context_.ReplyTo(follower, CoolingsReply());
  std::get<CoolingsReply>(replies.back().value).coolings.push_back(*std::move(cooling));
}

}  // namespace penstock::broker
