#ifndef PENSTOCK_BROKER_API_ACCESS_GATE_H_
#define PENSTOCK_BROKER_API_ACCESS_GATE_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "common/access/policy.h"
#include "common/mutex.h"

namespace penstock::broker {

// Who calls, as far as the transport knows.
struct Caller {
  std::string address;
  std::string_view via;  // "grpc" or "web"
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

  // Unauthenticated. `now` is the machine's time.
  absl::StatusOr<std::shared_ptr<const Pass>> Admit(const Credentials& credentials, absl::Time now) const;
  // Whether the caller would be let in with the same rights now.
  bool StillHolds(const Pass& pass, absl::Time now) const;

 private:
  const bool controlled_;
  mutable Mutex mu_;
  std::shared_ptr<const AccessPolicy> policy_ ABSL_GUARDED_BY(mu_);
  // Grows after the policy has changed, so that nobody takes an older policy for the one of a number.
  std::atomic<uint64_t> policy_number_ = 1;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_GATE_H_
