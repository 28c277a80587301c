#ifndef PENSTOCK_BROKER_API_OPEN_CALLS_H_
#define PENSTOCK_BROKER_API_OPEN_CALLS_H_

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
  // The broker stops, or starts its engine anew: ends the call with UNAVAILABLE. Any thread, more than once; must not
  // block.
  virtual void Stop() = 0;
  // The same because its caller's rights have changed, while the core goes on.
  virtual void Revoke() { Stop(); }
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

// What such a call ends with.
inline absl::Status StoppingError() {
  return absl::UnavailableError(
      "the broker is stopping or restarting, or the token has expired, or permissions have changed; reconnect");
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_OPEN_CALLS_H_
