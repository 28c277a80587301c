#ifndef PENSTOCK_WORKER_RELAY_REDIS_SESSION_H_
#define PENSTOCK_WORKER_RELAY_REDIS_SESSION_H_

#include <cstdint>
#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "worker/relay/redis/connection.h"
#include "worker/relay/source.h"

namespace penstock::relay::redis {

struct ServerRole {
  bool replica = false;
  std::string warning = {};  // set if the server does not allow the complete check
};

// Fails with a BlindError for a replica that is disconnected from its primary.
absl::StatusOr<ServerRole> CheckRole(Connection& connection);

enum class Progress : uint8_t { kIdle, kBusy };

// Calls `relay_batch` repeatedly with the server's recent role. An idle session returns OK after a while, so that the
// source reconnects: after a switchover, the URL may lead to another server while the old one still responds.
absl::Status RunSession(SourceContext& context, Connection& connection,
                        const std::function<absl::StatusOr<Progress>(const ServerRole&)>& relay_batch);

}  // namespace penstock::relay::redis

#endif  // PENSTOCK_WORKER_RELAY_REDIS_SESSION_H_
