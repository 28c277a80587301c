#include "worker/relay/outbox/server_watch.h"

#include <chrono>
#include <utility>

#include "common/clock.h"
#include "common/status.h"
#include "worker/relay/source.h"

namespace penstock::relay::outbox {
namespace {

constexpr absl::Duration kTrialInterval = absl::Seconds(15);

}  // namespace

ServerWatch::ServerWatch(std::string server_id, Connect connect)
    : server_id_(std::move(server_id)), connect_(std::move(connect)), try_at_(ElapsedNow() + kTrialInterval) {}

bool ServerWatch::ShouldReconnect() {
  if (server_id_.empty() || ElapsedNow() < try_at_) return false;
  if (!trial_.valid()) trial_ = std::async(std::launch::async, &ServerWatch::TryConnection, this);
  if (trial_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) return false;
  const absl::StatusOr<std::string> id = trial_.get();
  try_at_ = ElapsedNow() + kTrialInterval;
  warning_ = id.ok() ? "" : "cannot open a connection to check for a switchover: " + std::string(id.status().message());
  return id.ok() ? *id != server_id_ : IsBlind(id.status());
}

absl::StatusOr<std::string> ServerWatch::TryConnection() const {
  ASSIGN_OR_RETURN(const std::unique_ptr<Database> database, connect_());
  return database->ServerId();
}

}  // namespace penstock::relay::outbox
