#ifndef PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_H_
#define PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_H_

// Makes sign-outs durable. Every partition stores them, and forwarded calls name their cookie. So the leader that
// serves a call rejects a revoked cookie even if the forwarding broker lags behind.

#include <functional>
#include <vector>

#include "absl/status/status.h"
#include "broker/api/api.h"
#include "broker/api/sign_out/revocation_list.h"

namespace penstock::broker::sign_out {

using Done = std::function<void(const absl::Status&)>;

// Revokes the cookies on this broker immediately. Calls `done` once all partitions have stored them or failed to.
void Revoke(Api& front, const std::vector<CookieId>& cookies, Done done);

// The remaining functions apply to the partition of `api`.

// Fails unless this broker is the leader.
void StoreAsLeader(Api& api, const std::vector<CookieId>& cookies, Done done);
// Adds the stored revocations to the gate's list.
void Load(Api& api, const StoreReader& store);
// Retries failed writes and deletes obsolete entries. Called once per second.
void Maintain(Api& api);

}  // namespace penstock::broker::sign_out

#endif  // PENSTOCK_BROKER_API_SIGN_OUT_REVOCATION_H_
