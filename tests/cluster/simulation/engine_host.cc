#include "tests/cluster/simulation/engine_host.h"

#include <utility>

namespace penstock::broker::cluster_sim {
namespace {

// The last operation of a commit sets "applied".
Entry ToEntry(const CommitBatch& batch) {
  std::string_view value;
  batch.ForEach([&](const CommitBatch::Operation& operation) { value = operation.value; });
  const Applied applied = DecodeApplied(AppliedKey(0), value).value();
  return {{applied.sequence, applied.epoch, applied.hash}, std::make_shared<const std::string>(batch.operations())};
}

}  // namespace

EngineHost::EngineHost(SimWorld& world, SimCluster& cluster)
    : loop_(world.loop()),
      engine_(world.broker()),
      cluster_(cluster),
      random_(~world.config().seed * 3),
      stale_leaders_acknowledge_(random_.OneIn(2)) {
  cluster_.hooks().on_turn = [this](int broker) { OnTurn(broker); };
  cluster_.hooks().on_stop = [this](int broker) {
    if (broker == host_) EndEngine();
  };
  cluster_.hooks().on_pause = [this](int broker, Span until) {
    if (broker == host_) engine_.StandStill(until);
  };
}

void EngineHost::EndEngine() {
  if (term_ == nullptr) return;
  engine_.Kill(/*power_loss=*/false);
  term_->use = SimTerm::Use::kOver;
  term_->done = nullptr;
  term_ = nullptr;
}

void EngineHost::OnTurn(int broker) {
  if (!engine_.running()) EndEngine();
  if (term_ != nullptr && term_->recalled) engine_.Stop();
  const std::shared_ptr<SimTerm>& offered = cluster_.node(broker).member.term;
  if (offered == nullptr || offered->use != SimTerm::Use::kOffered || cluster_.leader() != broker) return;
  if (offered->stale) return CommitOnStaleBranch(broker, *offered);
  EndEngine();
  if (std::exchange(host_, broker) != broker) engine_.Reboot();
  term_ = offered;
  term_->use = SimTerm::Use::kInUse;
  const absl::Status started = engine_.Recover();
  // The API loads bulk jobs when the engine starts, and must not answer from an incomplete list.
  if (started.ok() && !integrity().blocked()) return;
  if (repair::IsCorruption(started)) integrity().Report(StoreHealth::kUnusable, started.ToString());
  cluster_.Expect(integrity().health() != StoreHealth::kIntact,
                  "a recovery fails only on a store that is known to be corrupt");
  EndEngine();
}

// The callers of a stale leader are not part of the history, so its commits need no content.
void EngineHost::CommitOnStaleBranch(int broker, SimTerm& term) {
  if (term.request || !random_.OneIn(6)) return;
  const std::string key = AppliedKey(0);
  CommitBatch batch;
  batch.Put(Family::kMeta, key,
            EncodeApplied(key, {cluster_.log(broker).last().sequence + 1, term.epoch, 0, random_.Bits()}));
  term.request = {ToEntry(batch), stale_leaders_acknowledge_};
  term.done = [](const absl::Status&) {};
}

void EngineHost::Replicate(const CoreBatch& batch, std::function<void()> done) {
  term_->done = [this, done = std::move(done)](const absl::Status& status) {
    outcome_ = status;
    loop_.After(0, done);
  };
  if (integrity().blocked() || term_->ended) {
    term_->Recall();
    return term_->Answer(absl::AbortedError("a read failed, or the term has ended"));
  }
  committed_after_failed_read_ |= term_->read_failed;
  term_->request =
      batch.sequence == 0 ? SimTerm::Request() : SimTerm::Request{ToEntry(batch.writes), !batch.effects.empty()};
  cluster_.Wake(host_);
  loop_.After(2 * cluster_.replica(host_)->options().failover_after, [this, term = term_, request = ++requests_] {
    if (request != requests_ || !term->done) return;
    term->Recall();
    term->Answer(absl::AbortedError("the commit timed out"));
  });
}

absl::Status EngineHost::Commit(const CoreBatch& batch, Written* written) {
  written->committed = written->synced = outcome_.ok() && batch.sequence != 0;
  return outcome_;
}

}  // namespace penstock::broker::cluster_sim
