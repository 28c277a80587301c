#include "broker/cluster/steering.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "broker/cluster/store_contents.h"
#include "broker/core/state/epochs.h"
#include "common/coding.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

// For a change of the record, and for a successor to get level after the last commit.
constexpr Span kChangeTime = 5 * kSecond;
constexpr Span kLevelTime = kSecond;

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
  for (const Wait& wait : std::exchange(waits_, {})) wait.done(status);
}

// --- beginning ---

void Steering::Begin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now, Done done) {
  if (const absl::Status status = StartBegin(request, least_epoch, now); !status.ok()) return done(status);
  if (request.validate_only()) return done(absl::OkStatus());
  Await([this] { return parts_.replica.led_epoch() != 0; }, now,
        "etcd did not take the record, or another broker was quicker", std::move(done));
}

absl::Status Steering::StartBegin(const v1::BeginClusterRequest& request, uint64_t least_epoch, Span now) {
  const ClusterView view = Describe(parts_, now);
  const v1::ClusterData::State state = view.cluster.data().state();
  if (state == v1::ClusterData::STATE_UNSPECIFIED) {
    return absl::UnavailableError(view.problem.empty() ? "etcd has not answered yet" : view.problem);
  }
  const auto refuse = [&](std::string_view otherwise) {
    return absl::FailedPreconditionError(view.problem.empty() ? std::string(otherwise) : view.problem);
  };
  ClusterRecord origin;
  origin.cluster = Decoder(RandomBytes(8)).Big64() | 1;
  if (request.kind() == v1::BeginClusterRequest::KIND_REBUILD) {
    if (state != v1::ClusterData::STATE_RECORD_LOST)
      return refuse("etcd has the cluster's record, so there is nothing to rebuild");
    origin = parts_.belonging.noted();
  } else if (request.kind() == v1::BeginClusterRequest::KIND_ANEW) {
    RETURN_IF_ERROR(CheckAnew(request, now));
  } else if (state != v1::ClusterData::STATE_NOT_BEGUN) {
    return refuse(fmt::format("the cluster {} has been begun already", parts_.options.name));
  }
  RETURN_IF_ERROR(CheckPlacement(parts_.applier.store(), parts_.options.placement(), parts_.partition));
  if (parts_.partition == 0 && !request.accept_loss()) {
    const ClusterRecord& found = parts_.replica.watch().found();
    const ClusterRecord& before = found.epoch != 0 ? found : parts_.belonging.noted();
    RETURN_IF_ERROR(CheckRemovedPartitions(parts_.data.path(), before.placement, parts_.options.placement()));
  }
  if (request.validate_only()) return absl::OkStatus();
  if (request.kind() != v1::BeginClusterRequest::KIND_UNSPECIFIED) {
    // Brokers that cannot be asked may have handed out ids and tokens of later epochs.
    least_epoch = kRestoreLeap + std::max({least_epoch, request.seen_epoch(), view.cluster.epoch(),
                                           parts_.belonging.noted().epoch, view.cluster.data().last_epoch()});
  }
  if (parts_.replica.BeginAnew(least_epoch, now, origin)) return absl::OkStatus();
  return absl::FailedPreconditionError("this broker is about to lead; see penstock cluster status");
}

absl::Status Steering::CheckAnew(const v1::BeginClusterRequest& request, Span now) const {
  const ClusterRecord& record = parts_.replica.watch().found();
  if (parts_.replica.led_epoch() != 0 || AnotherLeads(parts_, now)) {
    return absl::FailedPreconditionError(
        fmt::format("broker {} leads the cluster; stop all brokers that have the data to be given up",
                    record.CardOf(record.leader)->name));
  }
  const EntryLog& log = parts_.applier.log();
  if (request.accept_loss()) return absl::OkStatus();
  if (parts_.replica.watch().state() != RecordWatch::State::kKnown) {
    return absl::FailedPreconditionError(
        "etcd's record does not tell what these data lack. If etcd has lost its data, run penstock cluster rebuild; to "
        "give up what other brokers have, add --accept-loss");
  }
  if (log.Has(record.last)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      fmt::format("broker {} lacks {}: tasks that were acknowledged would be lost, and finished ones may run again. If "
                  "no broker that has them can come back, add --accept-loss",
                  parts_.card.name, MissingCommits(record, log, parts_.applier.applied())));
}

absl::Status Steering::CheckPartitions(const v1::CheckPartitionsRequest& request) const {
  ASSIGN_OR_RETURN(const Placement placement,
                   Placement::Make({request.partitions().begin(), request.partitions().end()}));
  return CheckPlacement(parts_.applier.store(), placement, parts_.partition);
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
  if (!parts_.peers.IsLevel(*next, now)) {
    return done(absl::FailedPreconditionError(fmt::format("{} away or behind, so {} leads on",
                                                          name.empty() ? "all followers are" : "broker " + name + " is",
                                                          parts_.card.name)));
  }
  successor_ = *next;
  successor_until_ = now + kLevelTime;
  const std::string& called = parts_.peers.Find(*next, now)->card.name;
  LogFor("cluster").info("handing over to={} partition={}", called, parts_.partition);
  Await([this, next = *next] { return parts_.replica.record().leader == next; }, now,
        fmt::format("broker {} did not take over", called), std::move(done));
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
    return done(absl::FailedPreconditionError(fmt::format("broker {} still runs; stop it first", name)));
  }
  parts_.replica.Forget(*id);
  parts_.peers.Forget(*id);
  Await([this, id = *id] { return parts_.replica.record().CardOf(id) == nullptr; }, now, "no commit counts just now",
        std::move(done));
}

void Steering::LowerCopies(uint32_t copies, Span now, Done done) {
  if (const absl::Status status = CheckLeads(now); !status.ok()) return done(status);
  const std::vector<BrokerCard>& brokers = parts_.replica.record().brokers;
  const auto is_level = [&](const BrokerCard& card) { return parts_.peers.IsLevel(card.id, now); };
  const auto level = static_cast<uint32_t>(1 + std::count_if(brokers.begin(), brokers.end(), is_level));
  if (copies > parts_.replica.record().copies) {
    return done(absl::FailedPreconditionError(
        "copies rise by themselves, up to the option cluster.copies, when enough brokers are level"));
  }
  if (copies < std::min(level, parts_.options.copies)) {
    return done(absl::FailedPreconditionError(fmt::format(
        "{} brokers are level, so copies would rise again at once; to keep fewer, lower the option cluster.copies",
        level)));
  }
  parts_.replica.LowerCopies(copies);
  Await([this, copies] { return parts_.replica.record().copies <= copies; }, now, "commits still wait",
        std::move(done));
}

}  // namespace penstock::broker
