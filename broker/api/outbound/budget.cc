#include "broker/api/outbound/budget.h"

#include <algorithm>

#include "broker/api/open_calls.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/text.h"

namespace penstock::broker::outbound {
namespace {

// One response of this size per connection never waits, so that status and lists work while the budget is full.
constexpr size_t kAlwaysGrantedBytes = 64 << 10;

// Timeouts are numbers of checks, so a pause of the broker does not count against its clients.
constexpr absl::Duration kStallCheckInterval = absl::Milliseconds(500);
constexpr int kMaxChecksWithoutProgress = 5;
constexpr int kMaxChecksWithoutCompletion = 60;
constexpr uint64_t kProgressBytes = 16 << 10;  // more than pings and heartbeats
// Closing a connection that holds no more than this helps only if there are many.
constexpr size_t kSmallHolderBytes = 256 << 10;
constexpr absl::Duration kRememberClosed = absl::Seconds(30);

}  // namespace

std::shared_ptr<Reservation> Budget::TryReserve(const Recipient& recipient, size_t bytes, bool urgent) {
  // With the reserve, JSON responses still fit in the buffers of the HTTP servers.
  const size_t limit = urgent ? limit_ / 8 * 11 : limit_;
  MutexLock lock(mu_);
  Connection& connection = ConnectionOf(recipient);
  if ((urgent || connection.waiters.empty()) && HasRoom(connection, bytes, limit)) return Take(connection, bytes);
  EraseIfUnused(connection);
  return nullptr;
}

void Budget::Reserve(const Recipient& recipient, size_t bytes, Granted granted) {
  {
    MutexLock lock(mu_);
    if (!stopped_) {
      Connection& connection = ConnectionOf(recipient);
      if (connection.waiters.empty()) waiting_.push_back(&connection);
      connection.waiters.push_back({bytes, std::move(granted)});
      return GrantWaiters();
    }
  }
  granted(StoppingError());
}

std::shared_ptr<Reservation> Budget::Charge(const Recipient& recipient, size_t bytes) {
  std::shared_ptr<Reservation> reservation;
  {
    MutexLock lock(mu_);
    reservation = Take(ConnectionOf(recipient), bytes);
  }
  reservation->StartSending(bytes);
  return reservation;
}

bool Budget::overdrawn() const {
  MutexLock lock(mu_);
  return used_ >= 2 * limit_;
}

bool Budget::HasClosed(const Peer& peer) const {
  MutexLock lock(mu_);
  const auto found = closed_until_.find(peer);
  return found != closed_until_.end() && ElapsedNow() < found->second;
}

void Budget::Disconnect(const Peer& peer) {
  CloseIf({peer}, [](const Socket&) { return true; });
}

void Budget::Stop() {
  std::thread thread;
  {
    MutexLock lock(mu_);
    stopped_ = true;
    while (!waiting_.empty()) FailWaiters(*waiting_.front(), StoppingError());
    thread = std::move(thread_);
    wake_.Signal();
  }
  if (thread.joinable()) thread.join();
}

Budget::Connection& Budget::ConnectionOf(const Recipient& recipient) {
  const auto [entry, added] = connections_.try_emplace(recipient.peer);
  if (added) entry->second.recipient = recipient;
  return entry->second;
}

void Budget::EraseIfUnused(const Connection& connection) {
  if (connection.bytes == 0 && connection.waiters.empty()) connections_.erase(Peer(connection.recipient.peer));
}

bool Budget::HasRoom(const Connection& connection, size_t bytes, size_t limit) const {
  if (connection.bytes == 0) return used_ < limit || bytes <= kAlwaysGrantedBytes;
  // A connection leaves at least as much free as it already holds.
  return used_ + connection.CostOf(bytes) + connection.bytes <= limit;
}

std::shared_ptr<Reservation> Budget::Take(Connection& connection, size_t bytes) {
  auto reservation = std::make_shared<Reservation>(shared_from_this(), connection);
  Resize(*reservation, std::max<size_t>(bytes, 1));
  return reservation;
}

void Budget::Resize(Reservation& reservation, size_t bytes) {
  Connection& connection = reservation.connection_;
  const size_t before = connection.CostOf(std::exchange(reservation.bytes_, bytes));
  connection.bytes = connection.bytes - before + connection.CostOf(bytes);
  used_ = used_ - before + connection.CostOf(bytes);
}

void Budget::StartSending(Reservation& reservation, size_t bytes) {
  MutexLock lock(mu_);
  reservation.sending_ = true;
  ++reservation.connection_.sending;
  Resize(reservation, std::max<size_t>(bytes, 1));
  GrantWaiters();
}

void Budget::Release(Reservation& reservation) {
  MutexLock lock(mu_);
  Connection& connection = reservation.connection_;
  Resize(reservation, 0);
  if (reservation.sending_) {
    --connection.sending;
    connection.checks_without_completion = connection.checks_without_progress = 0;
  }
  EraseIfUnused(connection);
  GrantWaiters();
}

void Budget::GrantWaiters() {
  for (size_t skipped = 0; used_ < limit_ && skipped < waiting_.size();) {
    Connection& connection = *waiting_.front();
    waiting_.pop_front();
    if (Waiter& waiter = connection.waiters.front(); HasRoom(connection, waiter.bytes, limit_)) {
      decided_.emplace_back(std::move(waiter.granted), Take(connection, waiter.bytes));
      connection.waiters.pop_front();
      skipped = 0;
    } else {
      ++skipped;
    }
    if (!connection.waiters.empty()) waiting_.push_back(&connection);
  }
  if (!decided_.empty() || IsContended()) WakeThread();
}

void Budget::FailWaiters(Connection& connection, const absl::Status& status) {
  for (Waiter& waiter : connection.waiters) decided_.emplace_back(std::move(waiter.granted), status);
  connection.waiters.clear();
  std::erase(waiting_, &connection);
  EraseIfUnused(connection);
}

void Budget::WakeThread() {
  if (!stopped_ && !thread_.joinable()) thread_ = std::thread([this] { Run(); });
  wake_.Signal();
}

void Budget::Run() {
  absl::Duration next_check = ElapsedNow() + kStallCheckInterval;
  while (true) {
    decltype(decided_) decided;
    {
      MutexLock lock(mu_);
      if (decided_.empty() && stopped_) return;
      if (decided_.empty()) wake_.WaitFor(mu_, IsContended() ? next_check - ElapsedNow() : absl::InfiniteDuration());
      decided.swap(decided_);
    }
    for (auto& [granted, reservation] : decided) std::exchange(granted, nullptr)(std::move(reservation));
    if (ElapsedNow() < next_check) continue;
    CloseIf(FindSuspects(), [this](const Socket& socket) { return IsStalled(socket); });
    next_check = ElapsedNow() + kStallCheckInterval;
  }
}

std::set<Peer> Budget::FindSuspects() {
  std::set<Peer> suspects;
  MutexLock lock(mu_);
  size_t small_bytes = 0;
  for (auto& [peer, connection] : connections_) {
    if (connection.sending == 0) continue;
    if (connection.waiters.empty()) {
      if (!IsScarce()) continue;
      if (connection.bytes <= kSmallHolderBytes) {
        small_bytes += connection.bytes;
        if (small_bytes <= limit_ / 4) continue;
      }
    }
    if (++connection.checks_without_completion > 1) suspects.insert(peer);
  }
  return suspects;
}

bool Budget::IsStalled(const Socket& socket) {
  MutexLock lock(mu_);
  const auto found = connections_.find(socket.peer);
  if (found == connections_.end() || found->second.sending == 0) return false;
  Connection& connection = found->second;
  // HTTP/1.1 has no flow control of its own, so an empty socket means that the broker is behind.
  const bool waits_for_broker = connection.recipient.http && socket.queued_bytes == 0;
  if (waits_for_broker || socket.acknowledged_bytes >= connection.acknowledged + kProgressBytes) {
    connection.acknowledged = socket.acknowledged_bytes;
    connection.checks_without_progress = 0;
  }
  if (connection.checks_without_completion <= 2) connection.acknowledged_at_start = socket.acknowledged_bytes;
  const uint64_t sent = socket.acknowledged_bytes - connection.acknowledged_at_start;
  // A connection that has taken far more than it holds is reading only other streams.
  const bool reads_steadily = sent >= kProgressBytes * static_cast<uint64_t>(connection.checks_without_completion) &&
                              sent <= 2 * connection.bytes;
  const bool frozen = ++connection.checks_without_progress > kMaxChecksWithoutProgress && IsScarce();
  return frozen || (connection.checks_without_completion > kMaxChecksWithoutCompletion && !reads_steadily);
}

void Budget::CloseIf(const std::set<Peer>& peers, absl::FunctionRef<bool(const Socket&)> is_stalled) {
  const absl::Status status = VisitSockets(peers, [&](const Socket& socket) {
    if (is_stalled(socket)) Close(socket);
  });
  if (!status.ok()) LogFor("api").warn("cannot check for stalled connections error=\"{}\"", ToStd(status.message()));
}

void Budget::Close(const Socket& socket) {
  size_t unsent = 0;
  {
    MutexLock lock(mu_);
    std::erase_if(closed_until_, [now = ElapsedNow()](const auto& entry) { return entry.second <= now; });
    closed_until_[socket.peer] = ElapsedNow() + kRememberClosed;
    if (const auto found = connections_.find(socket.peer); found != connections_.end()) {
      unsent = found->second.bytes;
      FailWaiters(found->second, absl::UnavailableError("the client is not reading its responses; reconnect"));
      WakeThread();
    }
  }
  LogFor("api").warn("connection closed because the client is not reading responses from={} unsent_bytes={}",
                     socket.peer.HostText(), unsent);
  socket.Abort();
}

}  // namespace penstock::broker::outbound
