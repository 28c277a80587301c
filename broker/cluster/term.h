#ifndef PENSTOCK_BROKER_CLUSTER_TERM_H_
#define PENSTOCK_BROKER_CLUSTER_TERM_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/cluster/entry_log.h"
#include "broker/cluster/repair/integrity.h"
#include "broker/engine/commit_log.h"
#include "common/mutex.h"

namespace penstock::broker {

// One epoch of leading, in which at most one engine runs: the place where that engine's commit thread and the member's
// thread meet. Any thread.
class Term {
 public:
  // A commit, or without an entry the question whether this broker still leads.
  struct Request {
    std::optional<Entry> entry;
    bool acknowledges = true;  // the commit has effects for callers or workers
  };
  enum class Use : uint8_t {
    kOffered,
    kInUse,  // an engine reads the store, which must get no commit of another epoch
    kOver,   // no engine runs in it, and none will
  };

  // A request may take `patience`. `wake` tells the member's thread that there is something for it; it is not called
  // after End. `integrity` outlives the term.
  Term(uint64_t epoch, absl::Duration patience, repair::Integrity& integrity, std::function<void()> wake)
      : epoch_(epoch), patience_(patience), integrity_(integrity), wake_(std::move(wake)) {}

  uint64_t epoch() const { return epoch_; }
  Use use() const;
  // Its engine should stop.
  bool recalled() const;

  // --- the engine's side ---
  // The log for the term's engine; the term is in use until that is destroyed. Null: it is not offered any more.
  static std::unique_ptr<CommitLog> Take(const std::shared_ptr<Term>& term);

  // --- the member's side ---
  std::optional<Request> Next();
  // The request of Next counts, and is in the store.
  void Done();
  // Questions may be answered without a request until then.
  void TrustUntil(absl::Duration elapsed);
  // Requests still succeed meanwhile.
  void Recall();
  // Requests fail from now on, with this reason.
  void End(const std::string& reason);

 private:
  class Log;

  // Aborted: the outcome is unknown.
  absl::Status Ask(Request request);
  bool IsTrusted() const;
  void Release();

  const uint64_t epoch_;
  const absl::Duration patience_;
  repair::Integrity& integrity_;
  const std::function<void()> wake_;

  mutable Mutex mu_;
  CondVar answered_;
  Use use_ ABSL_GUARDED_BY(mu_) = Use::kOffered;
  bool recalled_ ABSL_GUARDED_BY(mu_) = false;
  absl::Status end_ ABSL_GUARDED_BY(mu_);
  std::optional<Request> request_ ABSL_GUARDED_BY(mu_);
  bool done_ ABSL_GUARDED_BY(mu_) = false;
  absl::Duration trusted_until_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_TERM_H_
