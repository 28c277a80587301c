#include "broker/routing/cooling_spreader.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <variant>

#include "common/clock.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

Time Elapsed() { return ToMicros(ElapsedNow()); }

void Cool(Api& api, std::vector<Cooling> coolings, const Forwarder::Done& done) {
  if (const absl::Status refusal = api.cluster->Refusal(); !refusal.ok()) return done(refusal);
  const size_t bytes = kSmallCommandBytes + coolings.size() * sizeof(Cooling);
  Ask(api.context.door, api.context.tickets, CoolCommand{{}, std::move(coolings)}, bytes,
      [done](const Reply& reply) { done(reply.status); });
}

wire::Coolings ToWire(uint64_t cluster, uint8_t partition, const std::vector<Cooling>& coolings) {
  wire::Coolings passed;
  passed.set_cluster(cluster);
  passed.set_partition(partition);
  for (const Cooling& cooling : coolings) {
    wire::Coolings::Cooling& one = *passed.add_coolings();
    one.set_scope(static_cast<uint32_t>(cooling.what.scope));
    one.set_type(cooling.what.type);
    one.set_name(cooling.what.name);
    one.set_left_micros(cooling.left);
  }
  return passed;
}

}  // namespace

void CoolingSpreader::Follow(uint8_t partition) {
  ApiContext& context = apis_[partition]->context;
  const Ticket follower = context.tickets.AddLasting(
      std::make_shared<ReplyWaiter>([this, partition](const Reply& reply) { OnReply(partition, reply); }));
  MutexLock lock(mu_);
  Partition& followed = partitions_[partition];
  context.tickets.Remove(std::exchange(followed.follower, follower));
  followed.follows = context.door.Post(FollowCoolingsCommand{follower}, kSmallCommandBytes).ok();
}

void CoolingSpreader::Retry() {
  for (size_t number = 0; number < apis_.size(); ++number) {
    const auto partition = static_cast<uint8_t>(number);
    const bool follows = [&] {
      MutexLock lock(mu_);
      return partitions_[partition].follows;
    }();
    if (!follows && apis_[partition]->cluster->Refusal().ok()) Follow(partition);
    Send(partition);
  }
}

std::vector<std::string> CoolingSpreader::Problems() const {
  std::vector<std::string> problems;
  MutexLock lock(mu_);
  for (size_t number = 0; number < partitions_.size(); ++number) {
    const Partition& partition = partitions_[number];
    if (partition.failure.ok() || partition.outbox.empty()) continue;
    problems.push_back(
        fmt::format("cooldowns have not reached partition {} yet: {}", number, ToStd(partition.failure.message())));
  }
  return problems;
}

void CoolingSpreader::Take(Api& api, const wire::Coolings& passed, const Forwarder::Done& done) {
  std::vector<Cooling> coolings;
  for (const wire::Coolings::Cooling& one : passed.coolings()) {
    const bool known =
        one.scope() >= static_cast<uint32_t>(CoolScope::kType) && one.scope() <= static_cast<uint32_t>(CoolScope::kKey);
    if (!known || one.left_micros() < 0) return done(absl::InvalidArgumentError("cannot parse a cooldown"));
    coolings.push_back({{static_cast<CoolScope>(one.scope()), one.type(), one.name()},
                        std::min(one.left_micros(), api.context.limits.cool_max)});
  }
  Cool(api, std::move(coolings), done);
}

void CoolingSpreader::OnReply(uint8_t from, const Reply& reply) {
  const auto* const told = std::get_if<CoolingsReply>(&reply.value);
  const Time now = Elapsed();
  for (size_t to = 0; to < apis_.size(); ++to) {
    {
      MutexLock lock(mu_);
      if (told == nullptr) {
        partitions_[from].follows = false;
        return;
      }
      if (to == from) continue;
      for (const Cooling& cooling : told->coolings) partitions_[to].outbox.Add(cooling, now);
      // One that has failed waits for Retry, or each cooling would make a call in vain.
      if (!partitions_[to].failure.ok()) continue;
    }
    Send(static_cast<uint8_t>(to));
  }
}

void CoolingSpreader::Send(uint8_t to) {
  std::vector<Cooling> coolings;
  {
    MutexLock lock(mu_);
    Partition& partition = partitions_[to];
    coolings = partition.outbox.Take(Elapsed());
    if (partition.outbox.empty()) partition.failure = absl::OkStatus();
  }
  if (coolings.empty()) return;
  const auto done = [this, to](const absl::Status& status) {
    {
      MutexLock lock(mu_);
      partitions_[to].outbox.Sent(status.ok());
      partitions_[to].failure = status;
    }
    if (status.ok()) Send(to);
  };
  const ClusterDoor::Leader leader = apis_[to]->cluster->leader();
  if (leader.address.empty()) return Cool(*apis_[to], std::move(coolings), done);
  forwarder_.AddCoolings(leader.address, ToWire(leader.cluster, to, coolings), done);
}

}  // namespace penstock::broker
