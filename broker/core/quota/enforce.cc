#include "broker/core/quota/enforce.h"

#include <algorithm>
#include <cmath>
#include <string_view>

#include "absl/algorithm/container.h"
#include "broker/core/quota/reserve.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::quota {
namespace {

constexpr Span kExceededFor = 10 * kSecond;
constexpr Span kStoragePause = 10 * kSecond;
// A pause outlasts a change of the quota.
constexpr Span kMaxPause = kMinute;
// Producers must not stay locked out long after accepted work has ended.
constexpr double kMaxDerivedDebtSeconds = 60;

void NoteRateExceeded(const CoreContext& context, Account* account) {
  account->rate_exceeded_until = context.now.wall + kExceededFor;
}

void NoteStorageExceeded(const CoreContext& context, Account* account) {
  account->storage_exceeded_until = context.now.wall + kExceededFor;
}

void NoteLowestBytes(Account* account) {
  account->lowest_bytes = std::min(account->lowest_bytes, std::max(account->quota.stored_bytes, account->stored()));
}

Span TimeToEarn(const Account& account, double tokens) {
  return static_cast<Span>(std::ceil(tokens / account.quota.enqueue_rate * 1'000)) * kMilli;
}

}  // namespace

void Request::Add(const std::vector<Account*>& accounts, std::string_view queue, uint64_t spec_bytes,
                  const QueueState* source) {
  for (Account* account : accounts) {
    Share* share = absl::c_find_if(shares_, [&](const Share& other) { return other.account == account; });
    if (share == shares_.end()) share = &shares_.emplace_back(Share{account, queue});
    ++share->tasks;
    if (source == nullptr || !absl::c_linear_search(source->quotas, account)) {
      share->bytes += spec_bytes + kTaskOverheadBytes;
    }
  }
}

absl::Status Request::CheckBytes(CoreContext& context) const {
  for (const auto& [account, queue, tasks, bytes] : shares_) {
    const uint64_t limit = account->quota.stored_bytes;
    NoteLowestBytes(account);
    if (limit == 0 || bytes == 0 || account->stored() + bytes <= limit) continue;
    account->rejected_total += tasks;
    NoteStorageExceeded(context, account);
    if (bytes > limit) {
      return LimitReached("quota.stored_bytes",
                          fmt::format("the request needs {}, but quota {} allows {} in total; enqueue a smaller batch, "
                                      "or ask an operator to raise the quota",
                                      FormatSize(bytes), account->quota.name, FormatSize(limit)));
    }
    return LimitReached(
        "quota.stored_bytes",
        fmt::format("quota {} is full: its queues store {} of {}, and the request needs {}; retry "
                    "later, delete finished tasks, or ask an operator to raise the quota",
                    account->quota.name, FormatSize(account->stored()), FormatSize(limit), FormatSize(bytes)),
        absl::Seconds(1));
  }
  return absl::OkStatus();
}

absl::Status Request::Check(CoreContext& context) const {
  RETURN_IF_ERROR(CheckBytes(context));
  for (const Share& share : shares_) {
    Account* account = share.account;
    context.quotas.Refill(account);
    // One token admits a batch of any size, or single tasks would starve it. Later batches wait for the debt.
    if (account->quota.enqueue_rate == 0 || account->tokens >= 1) continue;
    const Span for_debt = TimeToEarn(*account, 1 - account->tokens);
    const auto for_reserve =
        context.quotas.ReserveOf(*account).TimeUntilAdmitted(share.queue, share.tasks, context.now.wall);
    if (for_reserve == 0) continue;
    account->rejected_total += share.tasks;
    NoteRateExceeded(context, account);
    const absl::Duration wait = ToDuration(std::min(for_debt, for_reserve.value_or(for_debt)));
    return LimitReached(
        "quota.enqueue_rate",
        fmt::format("quota {} allows {} tasks per second; retry in {}, or ask an operator to raise the quota",
                    account->quota.name, account->quota.enqueue_rate, penstock::FormatDuration(wait)),
        wait);
  }
  return absl::OkStatus();
}

void Request::Charge(CoreContext& context) const {
  for (const auto& [account, queue, tasks, bytes] : shares_) {
    context.quotas.Refill(account);
    const auto count = static_cast<double>(tasks);
    account->enqueued_total += tasks;
    account->recent_tasks += count;
    if (account->quota.enqueue_rate == 0) continue;
    context.quotas.ReserveOf(*account).Charge(queue, tasks, context.now.wall);
    // Derived tasks that use the whole rate must slow down by what the reserve admits.
    if (account->tokens < 1 && account->derived_tokens < account->burst() / 2) account->derived_tokens -= count;
    account->tokens -= count;
  }
}

absl::Status CheckBytes(CoreContext& context, const QueueState& queue, uint64_t bytes, const QueueState* source) {
  Request request;
  request.Add(queue.quotas, queue.name, bytes, source);
  return request.CheckBytes(context);
}

void ChargeDerived(CoreContext& context, const QueueState& queue) {
  for (Account* account : queue.quotas) {
    context.quotas.Refill(account);
    ++account->enqueued_total;
    account->recent_tasks += 1;
    if (account->tokens > -kMaxDerivedDebtSeconds * account->quota.enqueue_rate) account->tokens -= 1;
    account->derived_tokens -= 1;
  }
}

const Quota* DelayFanOut(CoreContext& context, const QueueState& queue, bool has_unfinished_children, bool resuming) {
  for (Account* account : queue.quotas) {
    const Quota& quota = account->quota;
    context.quotas.Refill(account);
    // Resuming for every token would replay a handler once per child.
    const double needed = resuming ? std::max(1.0, account->burst() / 2) : 1;
    const bool too_fast = quota.enqueue_rate != 0 && account->derived_tokens < needed;
    // The workflow itself may be what fills the quota, so it continues with one child at a time.
    const bool full = quota.stored_bytes != 0 && account->stored() >= quota.stored_bytes && has_unfinished_children;
    if (!too_fast && !full) continue;
    if (!resuming) full ? NoteStorageExceeded(context, account) : NoteRateExceeded(context, account);
    return &quota;
  }
  return nullptr;
}

Span DelayHandlers(CoreContext& context, const QueueState& queue) {
  Span pause = 0;
  for (Account* account : queue.quotas) {
    const Quota& quota = account->quota;
    context.quotas.Refill(account);
    if (quota.enqueue_rate != 0 && account->derived_tokens < -account->burst()) {
      pause = std::max(pause, TimeToEarn(*account, -account->derived_tokens));
      NoteRateExceeded(context, account);
    }
    // A backlog over the quota must drain at full speed. Only one that keeps growing is slowed.
    NoteLowestBytes(account);
    if (quota.stored_bytes != 0 && account->stored() > account->lowest_bytes + quota.stored_bytes) {
      pause = std::max(pause, kStoragePause);
      NoteStorageExceeded(context, account);
    }
  }
  return std::min(pause, kMaxPause);
}

}  // namespace penstock::broker::quota
