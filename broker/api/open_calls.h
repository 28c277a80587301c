#ifndef PENSTOCK_BROKER_API_OPEN_CALLS_H_
#define PENSTOCK_BROKER_API_OPEN_CALLS_H_

#include <cstdint>
#include <memory>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "broker/api/access/gate.h"
#include "common/mutex.h"

namespace penstock::broker {

// A call that lasts until somebody ends it: a stream, a wait.
class OpenCall {
 public:
  virtual ~OpenCall() = default;
  // Ends the call with `why`, because the broker stops or restarts its engine. Any thread, more than once; must not
  // block.
  virtual void Stop(const absl::Status& why) = 0;
  // Like Stop, but the core continues: the caller's token has expired, or its permissions have changed.
  virtual void Revoke(const absl::Status& why) { Stop(why); }
};

// Every open call, so that a stopping broker can end them. Any thread; owned by the edge.
class OpenCalls {
 public:
  // Stops the call at once if StopAll has been called.
  void Add(const std::shared_ptr<OpenCall>& call, std::shared_ptr<const Pass> pass = nullptr);
  void Remove(const OpenCall* call);
  void StopAll();
  // Stops those that are open now; later ones go on.
  void StopOpen();
  // Revokes those of callers with a pass that `holds` no longer.
  void RevokeUnless(absl::FunctionRef<bool(const Pass& pass)> holds);

 private:
  struct Entry {
    std::weak_ptr<OpenCall> call;
    std::shared_ptr<const Pass> pass;
  };
  std::vector<Entry> All();

  Mutex mu_;
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  absl::flat_hash_map<const OpenCall*, Entry> calls_ ABSL_GUARDED_BY(mu_);
};

// The statuses of a stopped and of a revoked call. Both are UNAVAILABLE, so that clients reconnect.
inline absl::Status StoppingError() {
  return absl::UnavailableError("the broker is stopping or restarting; reconnect");
}
absl::Status RevokedError(const Pass& pass);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_OPEN_CALLS_H_
