#include "broker/core/send_budget/budget.h"

#include <algorithm>
#include <utility>

namespace penstock::broker::send_budget {
namespace {

// Two batches of the dispatcher: one is sent while the next is committed.
constexpr size_t kStreamBytesMax = 8 << 20;
constexpr size_t kSmallBytesMax = 16 << 10;

}  // namespace

Budget::Budget(size_t bytes)
    : limit_(bytes),
      stream_limit_(std::min(kStreamBytesMax, bytes / 4)),
      small_bytes_(std::min(kSmallBytesMax, bytes / 64)) {
  pools_[kUnknown].limit = bytes - bytes / 4;
  pools_[kAlive].limit = bytes / 8;
  pools_[kWorking].limit = bytes / 8;
}

Account* Budget::Open(Ticket stream, SessionNumber session, Span stall_timeout) {
  if (limit_ == 0) return nullptr;
  Account* account = &accounts_[stream];
  account->stream = stream;
  account->session = session;
  account->stall_timeout = stall_timeout;
  RaiseLevel(account, kAlive);
  return account;
}

void Budget::Leave(Account* account) {
  EndWait(account);
  account->session = SessionNumber();
  account->stall_timeout = kFirstStallTimeout;
  if (account->closed) accounts_.erase(accounts_.find(account->stream));
}

void Budget::Close(Account* account) {
  EndWait(account);
  Release(account, account->dispatched);
  account->closed = true;
  if (account->session.empty()) accounts_.erase(accounts_.find(account->stream));
}

Account* Budget::Find(Ticket stream) {
  const auto found = accounts_.find(stream);
  return found == accounts_.end() ? nullptr : &found->second;
}

// Excludes what a stream can hold while the pools are full: an unreported rest, a grant, and the grant's last task.
size_t Budget::PooledBytes(const Account& account) const {
  return account.unsent() - std::min<uint64_t>(account.unsent(), 3 * small_bytes_);
}

bool Budget::Release(Account* account, uint64_t released) {
  if (released <= account->released) return false;  // reports can overtake each other
  Pool& pool = pools_[account->pool];
  pool.used -= PooledBytes(*account);
  account->released = released;
  pool.used += PooledBytes(*account);
  if (!scarce()) ++period_;
  return std::exchange(account->paused, false);
}

void Budget::RaiseLevel(Account* account, Level level) {
  if (!scarce() || level <= LevelOf(*account)) return;
  account->level = level;
  account->level_period = period_;
  if (account->wait_number != 0) Wait(account);
}

Grant Budget::GrantFor(const Account& account) const {
  if (!scarce()) {
    const size_t own_room = stream_limit_ - std::min<uint64_t>(account.unsent(), stream_limit_);
    return {.bytes = std::min(own_room, limit_ / 2 - pools_[kUnknown].used)};
  }
  if (account.owes_report()) return {};
  for (const Level level : {kUnknown, kAlive, kWorking}) {
    const Pool& pool = pools_[level];
    if (level > LevelOf(account) || pool.used >= pool.limit) continue;
    return {.bytes = std::min(stream_limit_ / 16, pool.limit - pool.used), .pool = level};
  }
  return {.bytes = small_bytes_, .max_task_bytes = small_bytes_, .pool = account.pool};
}

bool Budget::Charge(Account* account, const Grant& grant, size_t bytes) {
  if (bytes == 0) return false;
  pools_[account->pool].used -= PooledBytes(*account);
  account->dispatched += bytes;
  account->pool = grant.pool;
  pools_[account->pool].used += PooledBytes(*account);
  // Far from the limits, the counts that accompany the worker's requests are enough.
  const bool ample = !scarce() && pools_[kUnknown].used < limit_ / 8;
  if (account->unsent() < (ample ? stream_limit_ / 4 : small_bytes_)) return false;
  account->report_until = account->dispatched;
  account->level = kUnknown;
  return true;
}

void Budget::Wait(Account* account) {
  if (account->wait_number == 0) account->wait_number = next_wait_number_++;
  for (const Level level : {kUnknown, kAlive, kWorking}) {
    if (level <= LevelOf(*account)) pools_[level].waiters.emplace(account->wait_number, account);
  }
}

void Budget::EndWait(Account* account) {
  for (Pool& pool : pools_) pool.waiters.erase(account->wait_number);
  account->wait_number = 0;
}

Account* Budget::WakeNext() {
  for (Pool& pool : pools_) {
    if (pool.waiters.empty() || pool.used >= pool.limit) continue;
    // Turns of the oldest bound every wait. Turns of the newest let a worker pass a crowd that stalled earlier.
    Account* account = pool.newest_next ? pool.waiters.rbegin()->second : pool.waiters.begin()->second;
    pool.newest_next = !pool.newest_next;
    EndWait(account);
    return account;
  }
  return nullptr;
}

void Budget::CheckStalls(Span now, absl::FunctionRef<void(const Account&)> visit) {
  if (now < next_check()) return;
  next_check_ = now + kSecond;
  for (const auto& [stream, account] : accounts_) {
    if (PooledBytes(account) > 0) visit(account);
  }
}

}  // namespace penstock::broker::send_budget
