#ifndef PENSTOCK_BROKER_CORE_SEND_BUDGET_BUDGET_H_
#define PENSTOCK_BROKER_CORE_SEND_BUDGET_BUDGET_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>

#include "absl/functional/function_ref.h"
#include "broker/model/types.h"

namespace penstock::broker::send_budget {

inline constexpr Span kFirstStallTimeout = 5 * kSecond;

// What a worker has shown since memory became scarce. Each level opens one more pool to it.
enum Level : uint8_t { kUnknown, kAlive, kWorking };

// The deliveries of one stream. The byte counts are totals since the stream was opened.
struct Account {
  Ticket stream;
  SessionNumber session;  // empty: the session has left the stream
  Span stall_timeout = 0;
  uint64_t dispatched = 0;
  uint64_t released = 0;      // sent or discarded, as last reported
  uint64_t report_until = 0;  // the stream reports its progress until it has released this much
  bool paused = false;        // until its next report
  bool closed = false;
  uint64_t wait_number = 0;  // not 0: it waits for room in a pool
  Level pool = kUnknown;     // that its bytes count against
  Level level = kUnknown;
  uint64_t level_period = 0;

  uint64_t unsent() const { return dispatched - released; }
  bool owes_report() const { return released < report_until; }
  bool blocked() const { return paused || closed || wait_number != 0; }
};

// What a stream may be given in one turn.
struct Grant {
  size_t bytes = 0;  // the last task may exceed it
  size_t max_task_bytes = SIZE_MAX;
  Level pool = kUnknown;
};

// Limits the bytes of deliveries that have been dispatched but not sent. README.md has the rules.
class Budget {
 public:
  explicit Budget(size_t bytes);

  // The account exists until its session has left it and its stream is closed. Null: the budget is unlimited.
  Account* Open(Ticket stream, SessionNumber session, Span stall_timeout);
  void Leave(Account* account);
  void Close(Account* account);
  Account* Find(Ticket stream);

  // Returns whether this ends a pause.
  bool Release(Account* account, uint64_t released);
  void RaiseLevel(Account* account, Level level);

  Grant GrantFor(const Account& account) const;
  // Returns whether the stream must report when it has sent these bytes.
  bool Charge(Account* account, const Grant& grant, size_t bytes);

  // The next task is larger than the grant allows.
  void Wait(Account* account);
  // Ends the wait of an account for which there is room. Null: there is none.
  Account* WakeNext();

  // While accounts wait, visits those that occupy a pool once per second.
  void CheckStalls(Span now, absl::FunctionRef<void(const Account&)> visit);
  Span next_check() const { return has_waiters() ? next_check_ : kNever; }

  size_t limit() const { return limit_; }

 private:
  struct Pool {
    size_t limit = 0;
    size_t used = 0;
    std::map<uint64_t, Account*> waiters;  // by wait_number
    bool newest_next = false;
  };

  bool has_waiters() const { return !pools_[kUnknown].waiters.empty(); }
  bool scarce() const { return pools_[kUnknown].used >= limit_ / 2 || has_waiters(); }
  Level LevelOf(const Account& account) const { return account.level_period == period_ ? account.level : kUnknown; }
  size_t PooledBytes(const Account& account) const;
  void EndWait(Account* account);

  const size_t limit_;
  const size_t stream_limit_;
  const size_t small_bytes_;
  std::array<Pool, kWorking + 1> pools_;
  std::map<Ticket, Account> accounts_;
  uint64_t period_ = 1;  // changes between periods of scarcity
  uint64_t next_wait_number_ = 1;
  Span next_check_ = 0;
};

}  // namespace penstock::broker::send_budget

#endif  // PENSTOCK_BROKER_CORE_SEND_BUDGET_BUDGET_H_
