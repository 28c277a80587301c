#include "broker/cluster/term.h"

#include <algorithm>
#include <utility>

#include "broker/cluster/wire.h"
#include "common/clock.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// A broker that woke from a long pause must not make workers drop what they run for its successor.
bool TakesFromWorkers(const Effects& effects) {
  return std::any_of(
      effects.session_messages.begin(), effects.session_messages.end(),
      [](const SessionMessage& message) { return message.end || message.welcome || !message.refusals.empty(); });
}

}  // namespace

// Every commit is synced, so relaxed queues are like the others and there is nothing to do between batches.
class Term::Log final : public CommitLog {
 public:
  explicit Log(std::shared_ptr<Term> term) : term_(std::move(term)) {}
  ~Log() override { term_->Release(); }

  absl::StatusOr<uint64_t> Begin(const Applied&, Time) override { return term_->epoch(); }

  absl::Status Commit(const CoreBatch& batch, Written* written) override {
    if (term_->integrity_.blocked()) {  // rule 7
      term_->Recall();
      return absl::AbortedError("a read of its store failed");
    }
    if (batch.sequence == 0) {
      if (batch.effects.needs_leadership) return term_->Ask({});
      return term_->IsTrusted() && !TakesFromWorkers(batch.effects) ? absl::OkStatus() : term_->Ask({});
    }
    const absl::Duration began = ElapsedNow();
    ASSIGN_OR_RETURN(Entry entry, EntryOf(batch.writes.operations()));
    RETURN_IF_ERROR(term_->Ask({std::move(entry), !batch.effects.empty()}));
    *written = {.committed = true, .synced = true, .latency = ElapsedNow() - began};
    return absl::OkStatus();
  }

  void OnUnreadable(std::string_view what) override { term_->integrity_.OnInconsistency(what); }

  absl::Duration UntilRest() const override { return absl::InfiniteDuration(); }
  absl::Status Rest() override { return absl::OkStatus(); }
  bool owes_rest() const override { return false; }

 private:
  const std::shared_ptr<Term> term_;
};

std::unique_ptr<CommitLog> Term::Take(const std::shared_ptr<Term>& term) {
  MutexLock lock(term->mu_);
  if (term->use_ != Use::kOffered) return nullptr;
  term->use_ = Use::kInUse;
  return std::make_unique<Log>(term);
}

Term::Use Term::use() const {
  MutexLock lock(mu_);
  return use_;
}

bool Term::recalled() const {
  MutexLock lock(mu_);
  return recalled_;
}

bool Term::IsTrusted() const {
  MutexLock lock(mu_);
  return end_.ok() && ElapsedNow() < trusted_until_;
}

absl::Status Term::Ask(Request request) {
  const absl::Duration deadline = ElapsedNow() + patience_;
  MutexLock lock(mu_);
  RETURN_IF_ERROR(end_);
  request_ = std::move(request);
  done_ = false;
  wake_();
  while (!done_ && end_.ok() && ElapsedNow() < deadline) answered_.WaitFor(mu_, deadline - ElapsedNow());
  if (done_) return absl::OkStatus();
  RETURN_IF_ERROR(end_);
  // The term goes on, and the commit may count later. But callers had better try another broker.
  recalled_ = true;
  return absl::AbortedError(
      fmt::format("its disk, its followers or etcd did not respond within {}", penstock::FormatDuration(patience_)));
}

void Term::Release() {
  MutexLock lock(mu_);
  use_ = Use::kOver;
  if (end_.ok()) wake_();
}

std::optional<Term::Request> Term::Next() {
  MutexLock lock(mu_);
  return std::exchange(request_, std::nullopt);
}

void Term::Done() {
  {
    MutexLock lock(mu_);
    done_ = true;
  }
  answered_.Signal();
}

void Term::TrustUntil(absl::Duration elapsed) {
  MutexLock lock(mu_);
  trusted_until_ = elapsed;
}

void Term::Recall() {
  MutexLock lock(mu_);
  recalled_ = true;
  if (use_ == Use::kOffered) use_ = Use::kOver;
}

void Term::End(const std::string& reason) {
  Recall();
  MutexLock lock(mu_);
  end_.Update(absl::AbortedError(reason));
  answered_.Signal();
}

}  // namespace penstock::broker
