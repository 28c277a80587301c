#include "worker/relay/redis/session.h"

#include "absl/strings/match.h"
#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::redis {
namespace {

constexpr absl::Duration kIdlePoll = absl::Milliseconds(100);
constexpr absl::Duration kRoleCheckInterval = absl::Seconds(1);
constexpr absl::Duration kIdleSessionMax = absl::Seconds(15);

}  // namespace

absl::StatusOr<ServerRole> CheckRole(Connection& connection) {
  // Unlike ROLE and INFO, HELLO needs no permission.
  const absl::StatusOr<Reply> hello = connection.Call({"HELLO", "2"});
  if (!connection.is_open()) return hello.status();
  if (!hello.ok())
    return ServerRole{
        .warning = fmt::format("cannot check whether the server is a replica: {}", ToStd(hello.status().message()))};
  ServerRole role;
  for (size_t i = 0; i < hello->items.size(); i += 2) {
    if ((*hello)[i].text == "role") role.replica = (*hello)[i + 1].text != "master";
  }
  if (!role.replica) return role;

  const absl::StatusOr<Reply> info = connection.Call({"INFO", "replication"});
  if (!connection.is_open()) return info.status();
  if (!info.ok()) {
    role.warning =
        "cannot check whether this Redis replica is connected to its primary; grant +info, or use the primary";
  } else if (absl::StrContains(info->text, "master_link_status:down")) {
    return BlindError("the Redis server is a replica that is disconnected from its primary; use the primary's URL");
  }
  return role;
}

absl::Status RunSession(SourceContext& context, Connection& connection,
                        const std::function<absl::StatusOr<Progress>(const ServerRole&)>& relay_batch) {
  ServerRole role;
  absl::Duration check_at = ElapsedNow();
  absl::Duration busy_at = ElapsedNow();
  while (!context.stopping() && ElapsedNow() - busy_at < kIdleSessionMax) {
    if (ElapsedNow() >= check_at) {
      ASSIGN_OR_RETURN(role, CheckRole(connection));
      check_at = ElapsedNow() + kRoleCheckInterval;
    }
    const absl::StatusOr<Progress> progress = relay_batch(role);
    if (absl::IsAborted(progress.status())) continue;
    RETURN_IF_ERROR(progress.status());
    if (*progress == Progress::kIdle) {
      context.Sleep(kIdlePoll);
    } else {
      busy_at = ElapsedNow();
    }
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::redis
