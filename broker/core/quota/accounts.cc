#include "broker/core/quota/accounts.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "broker/core/quota/reserve.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::quota {
namespace {

constexpr double kAverageSeconds = 10;
// Other partitions cause a debt of at most this time, or one full batch.
constexpr double kMaxRemoteDebtSeconds = 60;
constexpr double kFullBatch = 10'000;

// The given partition, and the others that have enqueued for the quota.
size_t CountEnqueueingPartitions(const Inputs& inputs, const std::string& name, uint32_t partition) {
  const auto found = inputs.usage.find(name);
  if (found == inputs.usage.end()) return 1;
  const auto is_other = [&](const auto& entry) { return entry.first != partition && entry.second.enqueued > 0; };
  return 1 + static_cast<size_t>(std::ranges::count_if(found->second, is_other));
}

}  // namespace

Accounts::Accounts(CoreContext& context) : context_(context) {}
Accounts::~Accounts() = default;

void Accounts::Update() {
  std::shared_ptr<const Inputs> inputs = context_.options.quota_inputs();
  if (inputs == inputs_) return;
  if (inputs_ == nullptr || inputs->quotas != inputs_->quotas) Configure(*inputs);
  inputs_ = std::move(inputs);
  for (auto& [name, account] : accounts_) {
    Refill(&account);
    const PartitionUsage remote = RemoteUsage(*inputs_, name);
    const auto added = static_cast<double>(remote.enqueued - std::min(remote.enqueued, account.remote_enqueued));
    account.remote_bytes = remote.stored_bytes;
    account.remote_enqueued = remote.enqueued;
    ReserveOf(account).set_partitions(CountEnqueueingPartitions(*inputs_, name, context_.options.partition));
    // The report is late, so its tasks first take the tokens that have overflowed meanwhile.
    const double owed = added - std::exchange(account.overflow, 0);
    const double max_debt = std::max(kMaxRemoteDebtSeconds * account.quota.enqueue_rate, kFullBatch);
    account.tokens -= std::max(0.0, std::min(owed, account.tokens + max_debt));
  }
}

void Accounts::Configure(const Inputs& inputs) {
  std::map<std::string, Account> before = std::exchange(accounts_, {});
  for (const Quota& quota : inputs.quotas) {
    Account& account = accounts_[quota.name] = std::move(before[quota.name]);
    account.local_bytes = 0;
    if (account.quota == quota) continue;
    Refill(&account);
    account.quota = quota;
    account.lowest_bytes = UINT64_MAX;
    account.tokens = account.derived_tokens = account.burst();
    account.rate_exceeded_until = account.storage_exceeded_until = 0;
    account.remote_enqueued = RemoteUsage(inputs, quota.name).enqueued;
    reserves_[quota.name] = std::make_unique<Reserve>(account);
  }
  std::erase_if(reserves_, [this](const auto& entry) { return !accounts_.contains(entry.first); });
  for (const auto& [name, queue] : context_.state.queues()) {
    queue->quotas = Covering(name);
    for (Account* account : queue->quotas) account->local_bytes += queue->totals.bytes;
  }
}

PartitionUsage Accounts::RemoteUsage(const Inputs& inputs, const std::string& name) const {
  PartitionUsage sum;
  const auto found = inputs.usage.find(name);
  if (found == inputs.usage.end()) return sum;
  for (const auto& [partition, used] : found->second) {
    if (partition == context_.options.partition) continue;
    sum.stored_bytes += used.stored_bytes;
    sum.enqueued += used.enqueued;
  }
  return sum;
}

std::vector<Account*> Accounts::Covering(std::string_view queue) {
  std::vector<Account*> covering;
  for (auto& [name, account] : accounts_) {
    if (account.quota.Covers(queue)) covering.push_back(&account);
  }
  return covering;
}

void Accounts::Refill(Account* account) const {
  const Time now = context_.now.wall;
  if (now == account->refill_time) return;
  const double seconds = absl::ToDoubleSeconds(ToDuration(now - std::exchange(account->refill_time, now)));
  const double earned = seconds * account->quota.enqueue_rate;
  account->overflow += std::max(0.0, account->tokens + earned - account->burst());
  account->tokens = std::min(account->burst(), account->tokens + earned);
  account->derived_tokens = std::min(account->burst(), account->derived_tokens + earned);
  account->recent_tasks *= std::exp(-seconds / kAverageSeconds);
}

std::vector<View> Accounts::Views() {
  std::vector<View> views;
  views.reserve(accounts_.size());
  for (auto& [name, account] : accounts_) {
    Refill(&account);
    const Quota& quota = account.quota;
    const Time now = context_.now.wall;
    const bool full =
        now < account.storage_exceeded_until || (quota.stored_bytes != 0 && account.stored() >= quota.stored_bytes);
    const bool too_fast = now < account.rate_exceeded_until || (quota.enqueue_rate != 0 && account.tokens <= -1);
    views.push_back({quota, account.stored() - account.remote_bytes, account.enqueued_total, account.rejected_total,
                     account.recent_tasks / kAverageSeconds, full || too_fast, full});
  }
  return views;
}

}  // namespace penstock::broker::quota
