#include "broker/cluster/steering.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "broker/cluster/store_contents.h"
#include "broker/core/state/epochs.h"
#include "common/clock.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/name_hash.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

// For a change of the record, and for a successor to get level after the last commit.
constexpr Span kChangeTime = 5 * kSecond;
constexpr Span kLevelTime = kSecond;

// `commit` is one of the record's history.
bool HasCommitOf(const Replica& replica, const ClusterRecord& record, const CommitId& commit) {
  return HistoryContains(replica.epoch_starts(), replica.log().last(), PositionOf(commit, record.epoch_starts));
}

}  // namespace

void Steering::Await(std::function<bool()> is_over, Span now, std::string otherwise, Done done) {
  waits_.push_back({std::move(is_over), now + kChangeTime, std::move(otherwise), std::move(done)});
}

std::vector<std::function<void()>> Steering::TakeEnded(Span now) {
  if (parts_.replica.led_epoch() == 0 || now > successor_until_) successor_.reset();
  std::vector<std::function<void()>> ended;
  std::erase_if(waits_, [&](const Wait& wait) {
    const bool over = wait.is_over();
    if (!over && now < wait.until) return false;
    const absl::Status status =
        over ? absl::OkStatus() : absl::AbortedError(wait.otherwise + "; see penstock cluster status");
    ended.emplace_back([done = wait.done, status] { done(status); });
    return true;
  });
  return ended;
}

void Steering::FailAll(const absl::Status& status) {
  placement_checker_.Stop();
  for (const Wait& wait : std::exchange(waits_, {})) wait.done(status);
}

// --- beginning ---

void Steering::Begin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now, Done done) {
  if (request.kind() == v1::BeginClusterRequest::KIND_SALVAGE) return Salvage(request, now, std::move(done));
  v1::BeginClusterRequest dry_run = request;
  dry_run.set_validate_only(true);
  if (const absl::Status status = StartBegin(dry_run, least_epoch, now); !status.ok()) return done(status);
  const auto begin = [this, request, least_epoch, done = std::move(done)](absl::Status status) {
    const Span checked_at = ToMicros(ElapsedNow());
    if (status.ok()) status = StartBegin(request, least_epoch, checked_at);
    if (!status.ok() || request.validate_only()) return done(status);
    Await([this] { return parts_.replica.led_epoch() != 0; }, checked_at,
          "etcd rejected the metadata update, or another broker updated it first", done);
  };
  const Placement placement = parts_.options.placement();
  const std::string before = LastRecord().epoch != 0 ? LastRecord().placement : placement.text();
  const bool was_member =
      parts_.belonging.noted().cluster != 0 || request.kind() == v1::BeginClusterRequest::KIND_REBUILD;
  if (was_member && before == placement.text()) return begin(absl::OkStatus());
  // A restored store does not tell with which patterns it was written.
  AwaitPlacementCheck(placement, was_member || request.accept_loss() ? std::optional(before) : std::nullopt, begin);
}

const ClusterRecord& Steering::LastRecord() const {
  return parts_.belonging.noted().cluster != 0 ? parts_.belonging.noted() : parts_.replica.watch().found();
}

void Steering::AwaitPlacementCheck(const Placement& after, const std::optional<std::string>& before, Done done) {
  PlacementChange change{parts_.partition, after};
  if (before) {
    const absl::StatusOr<Placement> parsed = Placement::Parse(*before);
    if (!parsed.ok()) return done(parsed.status());
    change.before = *parsed;
  }
  const auto result = placement_checker_.Start(parts_.applier.store(), parts_.applier.applied(), change);
  const auto is_ready = [result] { return result.wait_for(std::chrono::seconds(0)) == std::future_status::ready; };
  const auto report = [result, done = std::move(done)](const absl::Status& status) {
    done(status.ok() ? result.get() : status);
  };
  waits_.push_back({is_ready, kNever, "", report});
}

absl::Status Steering::StartBegin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now) {
  const ClusterView view = Describe(parts_, now);
  const v1::ClusterData::State state = view.cluster.data().state();
  if (state == v1::ClusterData::STATE_UNSPECIFIED) {
    return absl::UnavailableError(view.problem.empty() ? "etcd has not responded yet" : view.problem);
  }
  const auto refuse = [&](std::string_view otherwise) {
    return absl::FailedPreconditionError(view.problem.empty() ? std::string(otherwise) : view.problem);
  };
  const ClusterRecord& found = parts_.replica.watch().found();
  const bool rebuilds = request.kind() == v1::BeginClusterRequest::KIND_REBUILD;
  // Leaving removes the noted record and raises the epoch.
  const bool has_left = state == v1::ClusterData::STATE_ENDED && parts_.belonging.noted().cluster == 0 &&
                        found.life == NameHash(parts_.data.instance()) &&
                        parts_.applier.log().last().epoch > found.epoch;
  ClusterRecord origin;
  origin.cluster = Decoder(RandomBytes(8)).Big64() | 1;
  if (rebuilds) {
    if (state != v1::ClusterData::STATE_RECORD_LOST)
      return refuse("etcd has the cluster's metadata, so there is nothing to rebuild");
    if (!request.accept_loss()) RETURN_IF_ERROR(CheckRebuild());
    origin = parts_.belonging.noted().cluster != 0 ? parts_.belonging.noted() : found;
  } else if (request.kind() == v1::BeginClusterRequest::KIND_ANEW && !has_left) {
    RETURN_IF_ERROR(CheckAnew(request, now));
    if (!request.accept_loss()) {
      // The other brokers still hold replicas, and may know that the record was an old one.
      origin.previous_cluster = found.cluster;
      origin.brokers = found.brokers;
      origin.superseded_before = found.superseded_before;
      origin.data_loss = found.data_loss;
    }
  } else if (state != v1::ClusterData::STATE_NOT_BEGUN && !has_left) {
    return refuse(fmt::format("the cluster {} has already been bootstrapped", parts_.options.name));
  }
  if (!rebuilds && !has_left) origin.drained = found.drained;
  origin.drained.insert(request.drained_brokers().begin(), request.drained_brokers().end());
  if (parts_.partition == 0 && !request.accept_loss()) {
    const ClusterRecord& before = found.epoch != 0 ? found : parts_.belonging.noted();
    RETURN_IF_ERROR(CheckRemovedPartitions(parts_.data.path(), before.placement, parts_.options.placement()));
  }
  if (request.kind() != v1::BeginClusterRequest::KIND_UNSPECIFIED) {
    // Brokers that cannot be asked may have handed out ids and tokens of later epochs.
    least_epoch = kRestoreLeap + std::max({least_epoch, request.seen_epoch(), view.cluster.epoch(),
                                           parts_.belonging.noted().epoch, view.cluster.data().last_epoch()});
  }
  if (rebuilds && (request.accept_loss() || !HasCommitOf(parts_.replica, found, found.last))) {
    if (!request.accept_loss() && parts_.integrity.health() != StoreHealth::kIntact) {
      return absl::FailedPreconditionError(fmt::format(
          "the store of {} is corrupt, and would replace those of the diverged brokers. Copy their data directories, "
          "then add --accept-loss",
          parts_.card.name));
    }
    origin.superseded_before = least_epoch;
  }
  if (request.validate_only() || parts_.replica.BeginAnew(least_epoch, now, origin)) return absl::OkStatus();
  return absl::FailedPreconditionError("this broker is about to become the leader; see penstock cluster status");
}

absl::Status Steering::CheckRebuild() const {
  const Replica& replica = parts_.replica;
  const ClusterRecord& record = replica.watch().found();
  const auto lacks = [&](const CommitId& commit, const std::string& holder) {
    return absl::FailedPreconditionError(
        fmt::format("broker {} lacks commit {}, which {} has seen: acknowledged tasks would be lost. Start all brokers "
                    "and retry the command; to discard those tasks, add --accept-loss",
                    parts_.card.name, commit.sequence, holder));
  };
  if (const CommitId acknowledged = record.acknowledged.value_or(record.last);
      !HasCommitOf(replica, record, acknowledged)) {
    const BrokerCard* const leader = record.CardOf(record.leader);
    return lacks(acknowledged, leader == nullptr ? "the last leader" : leader->name);
  }
  if (HistoryContains(replica.epoch_starts(), replica.log().last(), {record.halted_at})) return absl::OkStatus();
  return lacks(record.halted_at, record.halted_by);
}

void Steering::Salvage(const v1::BeginClusterRequest& request, Span now, Done done) {
  const auto refuse = [&](std::string_view reason) {
    done(absl::FailedPreconditionError(fmt::format("broker {} {}", parts_.card.name, reason)));
  };
  const StoreHealth health = parts_.integrity.health();
  if (!request.accept_loss()) return refuse("would skip the tasks that it cannot read; add --accept-loss");
  if (health == StoreHealth::kIntact && !parts_.replica.record().data_loss) return refuse("is not corrupt");
  if (parts_.replica.led_epoch() == 0) return refuse("is a follower; see penstock cluster status for the next step");
  if (health == StoreHealth::kUnusable && parts_.applier.log().base().sequence != 0) {
    return refuse("cannot open its store; see docs/operations/cluster-recovery.md");
  }
  if (request.validate_only()) return done(absl::OkStatus());
  LogFor("cluster").warn("an operator accepted the loss of corrupt records partition={}", parts_.partition);
  if (health != StoreHealth::kIntact) {
    parts_.integrity.AcceptLoss();
    return done(absl::OkStatus());
  }
  parts_.replica.SetDataLoss(false);
  Await([this] { return !parts_.replica.record().data_loss; }, now, "the cluster cannot commit writes at the moment",
        std::move(done));
}

absl::Status Steering::CheckAnew(const v1::BeginClusterRequest& request, Span now) const {
  const ClusterRecord& record = parts_.replica.watch().found();
  if (parts_.replica.led_epoch() != 0 || AnotherLeads(parts_, now)) {
    return absl::FailedPreconditionError(
        fmt::format("broker {} is the cluster's leader; stop all brokers whose data is to be discarded",
                    record.CardOf(record.leader)->name));
  }
  const EntryLog& log = parts_.applier.log();
  if (request.accept_loss()) return absl::OkStatus();
  if (record.halt == Halt::kEnded) {
    return absl::FailedPreconditionError(fmt::format(
        "broker {} left the cluster, and this data lacks its later changes. To discard them, add --accept-loss",
        record.halted_by));
  }
  if (parts_.integrity.health() != StoreHealth::kIntact) {
    return absl::FailedPreconditionError(fmt::format(
        "the store of {} is corrupt. Pass an intact broker as --endpoint; if there is none, add --accept-loss",
        parts_.card.name));
  }
  if (parts_.replica.watch().state() != RecordWatch::State::kKnown) {
    return absl::FailedPreconditionError(
        "cannot determine from etcd's metadata which commits this broker lacks. If etcd has lost its data, run "
        "penstock cluster rebuild; to discard the data of other brokers, add --accept-loss");
  }
  if (log.Has(record.last)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("broker {} lacks {}: acknowledged tasks would be lost, and finished tasks may run again. If no "
                  "broker that has them can be recovered, add --accept-loss",
                  parts_.card.name, MissingCommits(record, log, parts_.applier.applied())));
}

void Steering::CheckPartitions(const v1::CheckPartitionsRequest& request, Done done) {
  const auto placement = Placement::Make({request.partitions().begin(), request.partitions().end()});
  if (!placement.ok()) return done(placement.status());
  AwaitPlacementCheck(*placement, LastRecord().placement, std::move(done));
}

// --- of the leader ---

absl::Status Steering::CheckLeads(Span now) const {
  if (parts_.replica.led_epoch() != 0) return absl::OkStatus();
  // A leader that waits for a copy gives no sign of life.
  const ClusterRecord& record = parts_.replica.watch().found();
  const BrokerCard* const leader = record.leader == parts_.card.id ? nullptr : record.CardOf(record.leader);
  return NotLeader(ToStd(Describe(parts_, now).refusal.message()), leader == nullptr ? "" : leader->endpoint);
}

absl::StatusOr<BrokerId> Steering::FindBroker(const std::string& name) const {
  std::vector<std::string> names;
  for (const BrokerCard& card : parts_.replica.record().brokers) {
    if (card.name == name) return card.id;
    names.push_back(card.name);
  }
  return absl::NotFoundError(fmt::format("the cluster has no broker {}; it has {}", name, fmt::join(names, ", ")));
}

void Steering::HandOver(const std::string& name, Span now, Done done) {
  if (const absl::Status status = CheckLeads(now); !status.ok()) return done(status);
  const Peers::Peer* const any = parts_.peers.Successor(now);
  const absl::StatusOr<BrokerId> next = !name.empty() ? FindBroker(name) : any != nullptr ? any->card.id : BrokerId();
  if (!next.ok() || *next == parts_.card.id) return done(next.status());
  if (const auto* follower = parts_.replica.follower(*next);
      follower != nullptr && follower->health != StoreHealth::kIntact) {
    return done(absl::FailedPreconditionError(fmt::format("the store of {} is corrupt; wait for its repair", name)));
  }
  if (!parts_.peers.IsLevel(*next, now)) {
    return done(absl::FailedPreconditionError(fmt::format("{} down or lagging, so {} remains the leader",
                                                          name.empty() ? "all followers are" : "broker " + name + " is",
                                                          parts_.card.name)));
  }
  if (const Peers::Peer* const peer = parts_.peers.Find(*next, now); peer->outdated) {
    return done(absl::FailedPreconditionError(
        fmt::format("broker {} is too old to lead with this data format; upgrade it first", peer->card.name)));
  }
  const BrokerCard& card = parts_.peers.Find(*next, now)->card;
  // For a leader that is stopping, a drained successor is better than none.
  if (parts_.replica.record().drained.contains(card.name) && parts_.replica.claims()) {
    return done(absl::FailedPreconditionError(
        fmt::format("broker {0} is drained; to let it lead, run: penstock cluster undrain {0}", card.name)));
  }
  if (parts_.peers.Find(*next, now)->short_of_space && any != nullptr && !any->short_of_space) {
    return done(absl::FailedPreconditionError(fmt::format(
        "the disk of broker {} is nearly full, so it would reject enqueues; free some space first", card.name)));
  }
  StartHandOver(card, now, std::move(done));
}

void Steering::StartHandOver(const BrokerCard& next, Span now, Done done) {
  successor_ = next.id;
  successor_until_ = now + kLevelTime;
  LogFor("cluster").info("handing over to={} partition={}", next.name, parts_.partition);
  Await([this, id = next.id] { return parts_.replica.record().leader == id; }, now,
        fmt::format("broker {} did not take over", next.name), std::move(done));
}

void Steering::HandOverIfUnsuited(DiskLevel disk, Span now) {
  if (hands_over() || now < next_automatic_handover_) return;
  const Peers::Peer* const next = BetterLeader(parts_.replica, parts_.peers, disk, now);
  if (next == nullptr) return;
  const bool short_of_space = disk >= DiskLevel::kShort;
  // Each attempt stops the engine, so the leader serves for a while after one that fails.
  next_automatic_handover_ = now + 2 * kChangeTime;
  StartHandOver(next->card, now, [this, short_of_space](const absl::Status& status) {
    if (status.ok()) {
      next_automatic_handover_ = 0;
      return;
    }
    LogFor("cluster").warn("{}, but remaining the leader error=\"{}\"",
                           short_of_space ? "low on disk space" : "drained", ToStd(status.message()));
  });
}

void Steering::ApproveDiscard(const wire::DiscardRequest& request, wire::DiscardResponse* response, Span now,
                              Done done) {
  const Replica& replica = parts_.replica;
  if (replica.led_epoch() == 0 || request.cluster() != replica.record().cluster) {
    return done(absl::UnavailableError("this broker is not the leader"));
  }
  const BrokerId id(request.broker());
  const DiscardApproval approval(replica, id);
  const uint32_t copies = replica.record().copies;
  const uint64_t store_bytes = ClusterFolder(parts_.data).StoreBytes();
  std::string obstacle;
  if (request.has_room_bytes() && store_bytes > request.room_bytes()) {
    obstacle = fmt::format("the leader's store is larger than the {} that would fit", FormatSize(request.room_bytes()));
  } else if (parts_.integrity.health() != StoreHealth::kIntact) {
    obstacle = "the leader's store is corrupt";
  } else if (!approval.IsLikely(parts_.peers, now)) {
    obstacle = fmt::format(
        "fewer than {} other brokers are in sync. Start another broker, or accept fewer replicas: penstock cluster "
        "copies {}",
        copies, copies - 1);
  }
  if (request.has_room_bytes()) {
    parts_.peers.OnStopped(
        id,
        obstacle.empty() ? "It is replacing its store with a copy. If this persists, free some space and check its log"
                         : "Free some space. It cannot replace its store with a copy yet, because " + obstacle,
        now);
  }
  if (!obstacle.empty()) return done(absl::FailedPreconditionError(obstacle));
  const auto is_granted = [this, approval, response] {
    if (parts_.integrity.health() != StoreHealth::kIntact || !approval.TryGrant(parts_.peers, ToMicros(ElapsedNow()))) {
      return false;
    }
    response->set_record(EncodeRecord(parts_.replica.record()));
    return true;
  };
  Await(is_granted, now, "the other replicas have not confirmed the latest commits", std::move(done));
}

absl::Status Steering::CheckDrain(const v1::DrainBrokerRequest& request, Span now) const {
  RETURN_IF_ERROR(CheckLeads(now));
  const ClusterRecord& record = parts_.replica.record();
  if (record.drained.contains(request.broker())) return absl::OkStatus();
  RETURN_IF_ERROR(FindBroker(request.broker()).status());
  if (request.undo()) return absl::OkStatus();
  bool has_other = false;
  for (const BrokerCard& card : record.brokers) {
    has_other |= card.name != request.broker() && !record.drained.contains(card.name);
  }
  if (has_other) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("{} is the only broker that is not drained; add or undrain another first", request.broker()));
}

void Steering::Drain(const v1::DrainBrokerRequest& request, Span now, Done done) {
  if (const absl::Status status = CheckDrain(request, now); !status.ok()) return done(status);
  LogFor("cluster").info("{} broker={} partition={}", request.undo() ? "undraining" : "draining", request.broker(),
                         parts_.partition);
  parts_.replica.SetDrained(request.broker(), !request.undo());
  const auto is_recorded = [this, request] {
    return parts_.replica.record().drained.contains(request.broker()) != request.undo();
  };
  const auto another_leads = [this, name = request.broker()] {
    const BrokerCard* const leader = parts_.replica.record().CardOf(parts_.replica.record().leader);
    return leader != nullptr && leader->name != name;
  };
  const auto await_handover = [this, request, is_recorded, another_leads, done = std::move(done)](absl::Status status) {
    if (status.ok() && !is_recorded()) status = NotLeader("the leader changed during the call", "");
    if (!status.ok() || request.undo()) return done(status);
    Await(another_leads, ToMicros(ElapsedNow()),
          fmt::format("broker {} is drained, but remains the leader until another broker can take over",
                      request.broker()),
          done);
  };
  Await([this, is_recorded,
         epoch = parts_.replica.led_epoch()] { return is_recorded() || parts_.replica.led_epoch() != epoch; },
        now, "the cluster cannot commit writes at the moment", await_handover);
}

void Steering::Resign(Span now) {
  if (!successor_) return parts_.replica.Renew(now);
  if (parts_.replica.HandOver(*successor_, now)) successor_.reset();
}

void Steering::Forget(const std::string& name, Span now, Done done) {
  if (const absl::Status status = CheckLeads(now); !status.ok()) return done(status);
  const absl::StatusOr<BrokerId> id = FindBroker(name);
  if (!id.ok()) return done(id.status());
  if (*id == parts_.card.id || parts_.peers.Find(*id, now) != nullptr) {
    return done(absl::FailedPreconditionError(fmt::format("broker {} is still running; stop it first", name)));
  }
  if (parts_.integrity.health() != StoreHealth::kIntact && !parts_.integrity.loss_accepted()) {
    return done(absl::FailedPreconditionError(fmt::format(
        "broker {0} may have the only intact replica, since the store of {1} is corrupt. Start {0}, or first run: "
        "penstock cluster salvage {1} --accept-loss",
        name, parts_.card.name)));
  }
  const ClusterRecord& record = parts_.replica.record();
  const auto is_other_undrained = [&](const BrokerCard& card) { return card.id != *id && !record.IsDrained(card.id); };
  if (!record.IsDrained(*id) && std::ranges::none_of(record.brokers, is_other_undrained)) {
    return done(absl::FailedPreconditionError(
        fmt::format("{} is the only broker that is not drained; add or undrain another first", name)));
  }
  const auto is_in_sync = [&](const BrokerCard& card) { return parts_.peers.IsLevel(card.id, now); };
  const auto in_sync =
      static_cast<uint32_t>(1 + std::count_if(record.brokers.begin(), record.brokers.end(), is_in_sync));
  if (in_sync < record.copies) {
    return done(absl::FailedPreconditionError(fmt::format(
        "writes would be blocked without broker {0}: commits need {1} replicas, but the brokers in sync provide only "
        "{2}. Start another broker first, or accept fewer replicas: penstock cluster copies {2}",
        name, record.copies, in_sync)));
  }
  parts_.replica.Forget(*id);
  parts_.replica.SetDrained(name, false);
  parts_.peers.Forget(*id);
  Await([this, id = *id] { return parts_.replica.record().CardOf(id) == nullptr; }, now,
        "the cluster cannot commit writes at the moment", std::move(done));
}

void Steering::LowerCopies(uint32_t copies, Span now, Done done) {
  if (const absl::Status status = CheckLeads(now); !status.ok()) return done(status);
  const std::vector<BrokerCard>& brokers = parts_.replica.record().brokers;
  const auto is_level = [&](const BrokerCard& card) { return parts_.peers.IsLevel(card.id, now); };
  const auto level = static_cast<uint32_t>(1 + std::count_if(brokers.begin(), brokers.end(), is_level));
  if (copies > parts_.replica.record().copies) {
    return done(absl::FailedPreconditionError(
        "the replica count increases automatically, up to cluster.copies, when enough brokers are in sync"));
  }
  if (copies < std::min(level, parts_.options.copies)) {
    return done(
        absl::FailedPreconditionError(fmt::format("{} brokers are in sync, so the replica count would increase again "
                                                  "immediately; to keep fewer replicas, lower cluster.copies",
                                                  level)));
  }
  parts_.replica.LowerCopies(copies);
  Await([this, copies] { return parts_.replica.record().copies <= copies; }, now, "commits are still blocked",
        std::move(done));
}

}  // namespace penstock::broker
