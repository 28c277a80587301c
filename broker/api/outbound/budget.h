#ifndef PENSTOCK_BROKER_API_OUTBOUND_BUDGET_H_
#define PENSTOCK_BROKER_API_OUTBOUND_BUDGET_H_

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/outbound/sockets.h"
#include "common/mutex.h"
#include "common/peer.h"

namespace penstock::broker::outbound {

// Messages up to this size are not counted. gRPC needs about as much for any open call.
inline constexpr size_t kUncountedBytes = 16 << 10;

struct Recipient {
  Peer peer;
  bool http = false;
};

class Reservation;

// Limits the bytes of unsent responses per connection and in total. README.md has the rules. Thread-safe.
// Its owner holds it in a shared_ptr, and calls Stop before releasing it.
class Budget : public std::enable_shared_from_this<Budget> {
 public:
  using Granted = std::function<void(absl::StatusOr<std::shared_ptr<Reservation>>)>;

  explicit Budget(size_t limit) : limit_(limit) {}

  // Null: there is no room. An urgent message has a reserve beyond the limit.
  std::shared_ptr<Reservation> TryReserve(const Recipient& recipient, size_t bytes, bool urgent = false);
  // Calls `granted` on the budget's thread when there is room. Unavailable: the connection was closed, or the budget
  // has stopped.
  void Reserve(const Recipient& recipient, size_t bytes, Granted granted);
  // Counts a message that is being sent even if there is no room.
  std::shared_ptr<Reservation> Charge(const Recipient& recipient, size_t bytes);
  // Whether Charge has used twice the limit.
  bool overdrawn() const;
  // Closes a connection that the caller has found stalled, and fails its waiters.
  void Disconnect(const Peer& peer);
  // Whether the budget has just closed this connection, so its client may still be alive.
  bool HasClosed(const Peer& peer) const;

  // Fails all waiters. Idempotent.
  void Stop();

 private:
  friend class Reservation;

  struct Waiter {
    size_t bytes = 0;
    Granted granted;
  };
  struct Connection {
    Recipient recipient;
    size_t bytes = 0;
    size_t sending = 0;  // reservations whose message is with the transport
    std::deque<Waiter> waiters;
    int checks_without_completion = 0;
    int checks_without_progress = 0;
    uint64_t acknowledged = 0;           // by TCP, at the last progress
    uint64_t acknowledged_at_start = 0;  // at the first check since a completion

    // HTTP holds a message and its encoding, which is larger as JSON.
    size_t CostOf(size_t message_bytes) const { return recipient.http ? 2 * message_bytes : message_bytes; }
  };

  Connection& ConnectionOf(const Recipient& recipient) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void EraseIfUnused(const Connection& connection) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  bool HasRoom(const Connection& connection, size_t bytes, size_t limit) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  std::shared_ptr<Reservation> Take(Connection& connection, size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Resize(Reservation& reservation, size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void StartSending(Reservation& reservation, size_t bytes);
  void Release(Reservation& reservation);
  void GrantWaiters() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void FailWaiters(Connection& connection, const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  bool IsContended() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) { return used_ >= limit_ || !waiting_.empty(); }
  bool IsScarce() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) { return IsContended() && used_ > limit_ / 4 * 3; }
  void WakeThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Run();
  std::set<Peer> FindSuspects();
  bool IsStalled(const Socket& socket);
  void CloseIf(const std::set<Peer>& peers, absl::FunctionRef<bool(const Socket&)> is_stalled);
  void Close(const Socket& socket);

  const size_t limit_;
  mutable Mutex mu_;
  CondVar wake_;
  size_t used_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<Peer, Connection> connections_ ABSL_GUARDED_BY(mu_);
  std::deque<Connection*> waiting_ ABSL_GUARDED_BY(mu_);  // those with waiters, in round-robin order
  std::vector<std::pair<Granted, absl::StatusOr<std::shared_ptr<Reservation>>>> decided_ ABSL_GUARDED_BY(mu_);
  std::map<Peer, absl::Duration> closed_until_ ABSL_GUARDED_BY(mu_);
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  std::thread thread_ ABSL_GUARDED_BY(mu_);  // starts at the first contention
};

// Room for one message. Destroy it when the message has been sent or discarded; that runs no callbacks.
class Reservation {
 public:
  Reservation(std::shared_ptr<Budget> budget, Budget::Connection& connection)
      : budget_(std::move(budget)), connection_(connection) {}
  ~Reservation() { budget_->Release(*this); }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

  size_t bytes() const { return bytes_; }
  // Sets the message's final size, once. From now on, a delay is the client's fault.
  void StartSending(size_t final_bytes) { budget_->StartSending(*this, final_bytes); }

 private:
  friend class Budget;

  const std::shared_ptr<Budget> budget_;
  Budget::Connection& connection_;
  size_t bytes_ = 0;
  bool sending_ = false;
};

}  // namespace penstock::broker::outbound

#endif  // PENSTOCK_BROKER_API_OUTBOUND_BUDGET_H_
