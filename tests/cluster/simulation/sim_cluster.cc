#include "tests/cluster/simulation/sim_cluster.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "broker/cluster/repair/checked_store.h"
#include "broker/storage/applied.h"
#include "fmt/format.h"
#include "tests/cluster/simulation/record_kinds.h"

namespace penstock::broker::cluster_sim {

SimCluster::SimCluster(SimLoop& loop, uint64_t seed, uint64_t keep_log)
    : ClusterWorld(loop, seed, {}), keep_log_(keep_log), traces_(std::getenv("PENSTOCK_TRACE") != nullptr) {
  sending_.message_bytes = 4 << 10;
  sending_.window_bytes = 16 << 10;
  for (int broker = 0; broker < kBrokers; ++broker) NewDisk(broker);
}

void SimCluster::Count(const std::string& event, int broker) {
  ++seen_[event];
  if (traces_) fmt::print("{} us, broker {}: {} | {}\n", now(), broker, event, Describe());
}

std::string SimCluster::Describe() {
  const auto text = [](const CommitId& commit) { return fmt::format("{}@{}", commit.sequence, commit.epoch); };
  std::string out =
      fmt::format("epoch {} leader {} last {} copies {} halt {} acknowledged {}", record_.epoch, Find(record_.leader),
                  text(record_.last), record_.copies, static_cast<int>(record_.halt), text(last_acknowledged_));
  for (int broker = 0; broker < kBrokers; ++broker) {
    out +=
        fmt::format(" | log {}..{} applied {}", log(broker).base().sequence, text(log(broker).last()), applied(broker));
    if (!IsIntact(broker)) out += fmt::format(" corrupt {}", static_cast<int>(node(broker).integrity->health()));
    const Replica* const running = replica(broker);
    out += running == nullptr
               ? " down"
               : fmt::format(" trouble {}{}{}", static_cast<int>(running->trouble(now())),
                             running->led_epoch() != 0 ? " leads" : "", running->watch().changing() ? " changing" : "");
  }
  return out;
}

// --- disks and processes ---

void SimCluster::NewDisk(int broker) {
  ClusterWorld::NewDisk(broker);
  node(broker) = {};
  node(broker).integrity = std::make_unique<repair::Integrity>();
  SetStore(broker, std::make_unique<FaultyStore>());
  ResetLog(broker, {});
}

void SimCluster::SetStore(int broker, std::unique_ptr<FaultyStore> store) {
  store->set_hooks({[this, broker](const RecordKey& key) { hooks_.before_read(broker, key); },
                    [this, broker](const RecordKey& key) {
                      Count(fmt::format("failed reads: {}", KindOf(key.first, key.second)), broker);
                      if (const auto& term = node(broker).member.term) term->read_failed = true;
                    }});
  node(broker).store = std::move(store);
}

void SimCluster::ResetLog(int broker, const CommitId& base) {
  Of(broker).log = std::make_unique<MemoryLog>(base);
  Of(broker).log->on_cut = [this](const CommitId& commit) {
    Expect(rolled_back() || !tree_.Contains(last_acknowledged_, commit), "no acknowledged commit is cut from a log");
  };
}

void SimCluster::Start(int broker) {
  if (replica(broker) != nullptr) return;
  node(broker).integrity = std::make_unique<repair::Integrity>();
  node(broker).gauge = {};
  Open(broker);
}

// Partition::OpenReplica, Applier::Open, Member::Open
void SimCluster::Open(int broker) {
  Node& self = node(broker);
  if (self.marked_corrupt) self.integrity->Report(StoreHealth::kCorrupt, "marked as corrupt");
  self.store->data().LosePower(0);  // opening syncs
  const absl::StatusOr<Applied> stored = ReadApplied(*self.store, 0);
  if (stored.ok() && !self.store->unusable()) {
    const CommitId last{stored->sequence, stored->epoch, stored->hash};
    if (!log(broker).Has(last)) ResetLog(broker, last);
    Of(broker).applied = last.sequence;
  } else {
    self.integrity->Report(StoreHealth::kUnusable, "the store cannot be opened");
    Of(broker).applied = log(broker).base().sequence;
  }
  self.durable = applied(broker);
  self.checked = repair::MakeCheckedStore(*self.store, *self.integrity);
  ClusterWorld::Start(broker);
  replica(broker)->SetNoted(self.noted);
  const Replica::Options& options = replica(broker)->options();
  self.member.peers = std::make_unique<Peers>(options.card, *replica(broker), options.failover_after,
                                              [this, broker](uint64_t stream, const wire::FromLeader& message) {
                                                SendVerdict(broker, stream, message.verdict());
                                              });
  self.member.avoids_replay = self.noted.cluster != 0;
  self.awaits_space = false;
  self.integrity->ResetGate();
  Count("starts", broker);
}

void SimCluster::Stop(int broker, uint64_t unsynced_kept) {
  hooks_.on_stop(broker);
  node(broker).member = {};
  node(broker).awaits_space = false;
  ClusterWorld::Stop(broker, unsynced_kept);
}

void SimCluster::PowerOff(int broker) {
  Stop(broker, random_.Below(2));
  SimStore& data = node(broker).store->data();
  data.LosePower(random_.Below(data.unsynced() + 1));
}

void SimCluster::Pause(int broker, Span time) {
  ClusterWorld::Pause(broker, time);
  hooks_.on_pause(broker, now() + time);
}

// PartitionKeeper::LookAtIntegrity
void SimCluster::Scrub(int broker) {
  Node& self = node(broker);
  if (!responds(broker) || self.marked_corrupt || self.store->Verify().ok()) return;
  self.integrity->Report(StoreHealth::kCorrupt, "found by a scrub");
  Count("scrubs that find corruption", broker);
}

// ClusterFolder::InstallCopy
void SimCluster::Replace(int broker, std::unique_ptr<FaultyStore> store, Replacement replacement) {
  constexpr std::array kEvents = {"copies to catch up", "repairs", "superseded stores", "discarded stores"};
  Count(kEvents.at(static_cast<size_t>(replacement)), broker);
  Expect(store->intact(), "only intact copies are installed");
  Stop(broker, UINT32_MAX);
  SetStore(broker, std::move(store));
  if (replacement != Replacement::kRepair) ResetLog(broker, {});
  Node& self = node(broker);
  self.marked_corrupt = false;
  if (self.integrity->health() != StoreHealth::kIntact) self.integrity->OnReplaced();
  Open(broker);
}

// --- the member's thread ---

// Member::Turn
void SimCluster::Turn(int broker) {
  Node& self = node(broker);
  if (self.awaits_space || !NoteRecord(broker)) return;
  self.disk = self.gauge.Update(DiskSize(broker) - UsedSpace(broker) < kWatermark, /*is_critical=*/false, now());
  Replica& own = *replica(broker);
  own.SetHealth(self.integrity->health());
  self.marked_corrupt = self.integrity->health() != StoreHealth::kIntact;
  if (!TendTerm(broker)) return;
  Step(broker);
  Sync(broker);
  ApplyLog(broker);
  SimTerm* const term = self.member.term.get();
  if (term != nullptr && term->submitted && own.led_epoch() == term->epoch && !own.waits() &&
      applied(broker) == log(broker).last().sequence) {
    if (self.integrity->health() == StoreHealth::kUnusable) term->End();
    if (term->done && term->request->acknowledges) JudgeAcknowledgement(*term, log(broker).last());
    term->submitted = false;
    term->request.reset();
    term->Answer(absl::OkStatus());
  }
  TrimLog(broker);
  JudgeTurn(broker);
  hooks_.on_turn(broker);
}

// Belonging::Look
bool SimCluster::NoteRecord(int broker) {
  Replica& own = *replica(broker);
  ClusterRecord& noted = node(broker).noted;
  const ClusterRecord& found = own.watch().found();
  const bool fed = std::exchange(node(broker).member.fed, false);
  if (found.epoch == 0 || found.halt != Halt::kNone) return true;
  if (own.is_superseded()) {
    Expect(!tree_.Contains(last_acknowledged_, own.position().commit), "only diverged stores are superseded");
    Replace(broker, std::make_unique<FaultyStore>(), Replacement::kReset);
    return false;
  }
  const bool fits = AreRelated(found, noted) || fed || log(broker).last().sequence == 0 || log(broker).Has(found.last);
  if (!fits || own.watch().state() != RecordWatch::State::kKnown) return true;
  if (found.cluster != noted.cluster || found.leader != noted.leader || found.copies != noted.copies ||
      found.brokers != noted.brokers || found.epoch_starts != noted.epoch_starts) {
    noted = found;
    own.SetNoted(noted);
  }
  return true;
}

// Member::StepAside
bool SimCluster::StepAside(int broker, const repair::TermPlan& plan) {
  using Action = repair::TermPlan::Action;
  if (plan.action == Action::kHandOver && replica(broker)->HandOver(plan.successor, now()))
    Count("handovers by corrupt leaders", broker);
  if (plan.action != Action::kReplayLog) return true;
  node(broker).integrity->OnLogReplay();
  Replace(broker, std::make_unique<FaultyStore>(), Replacement::kRepair);
  return false;
}

// Member::TendTerm
bool SimCluster::TendTerm(int broker) {
  Replica& own = *replica(broker);
  repair::Integrity& integrity = *node(broker).integrity;
  std::shared_ptr<SimTerm>& term = node(broker).member.term;
  const uint64_t epoch = own.led_epoch();
  if (term != nullptr && term->epoch != epoch) {
    term->End();
    if (term->use != SimTerm::Use::kOver) return true;
    term = nullptr;
    integrity.ResetGate();
  }
  if (epoch == 0) return true;
  const repair::TermPlan plan = repair::PlanTerm(own, integrity, now());
  if (term == nullptr) {
    if (!plan.serves()) return StepAside(broker, plan);
    if (applied(broker) != log(broker).last().sequence) return true;
    Expect(integrity.health() == StoreHealth::kIntact, "no corrupt broker serves while an intact replica exists");
    integrity.ResetGate(plan.skipping);
    term = std::make_shared<SimTerm>();
    term->epoch = epoch;
    term->stale = !tree_.Contains(log(broker).last(), last_acknowledged_);
    Count(term->stale ? "stale terms" : "terms", broker);
  }
  // Steering::HandOverIfUnsuited
  if (MemberState& member = node(broker).member; !term->recalled && now() >= member.next_handover) {
    if (const Peers::Peer* const next = BetterLeader(own, *member.peers, node(broker).disk, now())) {
      hand_over_ = Find(next->card.id);
      member.next_handover = now() + 10 * kSecond;
      Count("handovers for disk space", broker);
    }
  }
  if (hand_over_ || std::exchange(renew_, false) || !plan.serves() || plan.skipping != integrity.skipping() ||
      integrity.blocked())
    term->Recall();
  if (term->submitted) return true;
  if (term->request) {
    if (integrity.TakeSkipped()) own.SetDataLoss(true);
    const std::optional<Entry>& entry = term->request->entry;
    if (entry) {
      tree_.Add(log(broker).last(), entry->id);
      backlog_[entry->id.hash] = NextBacklog(broker);
    }
    entry ? own.Commit(*entry, now(), term->request->acknowledges) : own.Confirm(now());
    term->submitted = true;
  } else if (term->use == SimTerm::Use::kOver && own.trouble(now()) == Replica::Trouble::kNone) {
    if (!plan.serves()) return StepAside(broker, plan);
    const std::optional<int> to = std::exchange(hand_over_, std::nullopt);
    if (!to || !own.HandOver(*to == kNobody ? BrokerId() : id(*to), now())) own.Renew(now());
  }
  return true;
}

// Member::Applicable, Applier::Apply
void SimCluster::ApplyLog(int broker) {
  constexpr uint64_t kSyncEvery = 8;
  Node& self = node(broker);
  while (applied(broker) < replica(broker)->applicable()) {
    const Entry entry = Of(broker).log->Read(applied(broker) + 1).value();
    if (self.member.term != nullptr && entry.id.epoch != self.member.term->epoch) return;
    const bool sync = ++Of(broker).applied % kSyncEvery == 0;
    if (sync) self.durable = applied(broker);
    if (self.integrity->health() == StoreHealth::kUnusable) continue;
    const absl::Status status = self.store->Commit(CommitBatch(*entry.operations), sync);
    if (!status.ok()) self.integrity->Report(StoreHealth::kUnusable, status.ToString());
  }
}

// Applier::Trim, Peers::NeededAfter
void SimCluster::TrimLog(int broker) {
  if (node(broker).durable <= log(broker).base().sequence + keep_log_) return;
  const uint64_t base = node(broker).durable - keep_log_;
  bool reaches_intact = false;  // the guarantee's condition on cluster.keep_log
  for (int other = 0; other < kBrokers; ++other) {
    if (node(other).member.fetch != 0 && (other == broker || broker == leader())) return;
    reaches_intact = reaches_intact || (node(other).durable >= base && CanRecoverFrom(other));
  }
  if (reaches_intact) Of(broker).log->Trim(base);
}

}  // namespace penstock::broker::cluster_sim
