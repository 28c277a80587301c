#ifndef PENSTOCK_BROKER_API_ACCESS_GATE_H_
#define PENSTOCK_BROKER_API_ACCESS_GATE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/sign_out/revocation_list.h"
#include "common/access/policy.h"
#include "common/mutex.h"
#include "common/peer.h"

namespace penstock::broker {

namespace oidc {
class Verifier;
}  // namespace oidc

// Who calls, as far as the transport knows.
struct Caller {
  std::string address;
  std::string_view via;  // "grpc", "web" or "sqs"
  Credentials credentials = {};
  bool read_only = false;                         // the port changes nothing
  absl::Duration max_age = absl::ZeroDuration();  // of an answer that is good enough, where the method has shared ones
  // It needs no rights: the broker asks for itself, or has checked a signed link to what is asked for.
  bool vouched = false;
  // Of a call that another broker has passed on, and that goes no further.
  struct PassedOn {
    uint64_t cluster = 0;
    uint32_t partition = 0;
  };
  std::optional<PassedOn> passed_on = std::nullopt;
  bool dashboard = false;  // a person, whose enqueues are audited
  Peer peer = {};          // the other end of the connection, which may be a proxy or another broker
};

// A caller that was let in. Where there is none (null), the broker has no access file, and everything is allowed.
struct Pass {
  Credentials credentials;
  Grant grant;
  mutable std::atomic<uint64_t> checked_by = 0;  // the number of the last policy that gave the same grant
};

inline bool Allows(const Pass* pass, Right right, std::string_view queue) {
  return pass == nullptr || pass->grant.Allows(right, queue);
}

inline std::optional<Grant> GrantOf(const std::shared_ptr<const Pass>& pass) {
  return pass == nullptr ? std::nullopt : std::optional(pass->grant);
}

// The name under which a caller's tasks and request IDs are recorded. Null if the caller is not authenticated.
inline std::shared_ptr<const std::string> PrincipalOf(const std::shared_ptr<const Pass>& pass) {
  if (pass == nullptr || pass->grant.name == kAnonymous) return nullptr;
  return {pass, &pass->grant.name};
}

// The owner of the access file, shared by the gates of all partitions. Any thread.
class GateKeeper {
 public:
  // Updates the gates before it returns if the file has changed. Otherwise it costs one stat(2).
  virtual void Refresh() = 0;
  virtual void OnRefusal(const Caller& caller, std::string_view method, const absl::Status& status) = 0;
  virtual oidc::Verifier* verifier() { return nullptr; }

 protected:
  ~GateKeeper() = default;
};

// The access file that is in force. Any thread.
class Gate {
 public:
  // Null: there is no access file, as long as the broker runs.
  explicit Gate(std::shared_ptr<const AccessPolicy> policy)
      : controlled_(policy != nullptr), policy_(std::move(policy)) {}

  bool controlled() const { return controlled_; }
  std::shared_ptr<const AccessPolicy> policy() const;
  // REQUIRES: controlled.
  void SetPolicy(std::shared_ptr<const AccessPolicy> policy);

  // Before the first call. The keeper outlives all calls.
  void set_keeper(GateKeeper* keeper) { keeper_ = keeper; }
  void Refresh() const;
  // Null without an access file.
  oidc::Verifier* verifier() const { return keeper_ == nullptr ? nullptr : keeper_->verifier(); }
  // Adds a token to the credentials, and verifies it if it is a JWT. It never waits for the network.
  void SetToken(std::string_view token, Credentials* credentials) const;
  // Takes the value of an `authorization` header. Another scheme than Bearer counts as an unknown token.
  void SetAuthorization(std::string_view value, Credentials* credentials) const;
  // Removes the certificate of a forwarded call, unless the proxy sends `penstock-proxy-certificate: share`. `header`
  // returns a request header's value, or the empty string.
  static void DropProxyCertificate(absl::FunctionRef<std::string_view(const char*)> header, Credentials* credentials);
  // Reports an Unauthenticated or PermissionDenied response to the metrics, the status and the log. Ignores others.
  void CountRefusal(const Caller& caller, std::string_view method, const absl::Status& status) const;

  // Unauthenticated, after checking that the file has not changed. `now` is the machine's time.
  absl::StatusOr<std::shared_ptr<const Pass>> Admit(const Credentials& credentials, absl::Time now) const;
  // Whether the caller would be let in with the same rights now.
  bool StillHolds(const Pass& pass, absl::Time now) const;

  sign_out::RevocationList& revocations() { return revocations_; }
  bool IsSignedOut(const Credentials& credentials) const {
    return credentials.cookie_expiry != 0 && revocations_.Contains({credentials.token_hash, credentials.cookie_expiry});
  }

 private:
  const bool controlled_;
  sign_out::RevocationList revocations_;
  GateKeeper* keeper_ = nullptr;
  mutable Mutex mu_;
  std::shared_ptr<const AccessPolicy> policy_ ABSL_GUARDED_BY(mu_);
  // Grows after the policy has changed, so that nobody takes an older policy for the one of a number.
  std::atomic<uint64_t> policy_number_ = 1;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_GATE_H_
