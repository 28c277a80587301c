#include "worker/relay/outbox/blocked_keys.h"

#include <algorithm>
#include <vector>

#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::outbox {
namespace {

std::string WaitingFor(int64_t id) { return fmt::format("{} {}, which has the same FIFO key", kWaitingPrefix, id); }

}  // namespace

absl::StatusOr<bool> BlockedKeys::Refresh(int64_t last_id) {
  ASSIGN_OR_RETURN(FailedRows failed, table_.ReadFailed(last_id));
  const std::set<int64_t> before(rejected_.begin(), rejected_.upper_bound(last_id));
  rejected_.erase(rejected_.begin(), rejected_.upper_bound(last_id));
  first_.clear();
  for (const Row& row : failed.rejected) {
    std::string key = FifoKeyOf(row.options);
    if (key.empty()) continue;
    rejected_.insert(row.key.id);
    if (first_.try_emplace({row.queue, std::move(key)}, row.key.id).second) {
      failed.waiting_errors.erase(WaitingFor(row.key.id));
    }
  }
  for (const std::string& error : failed.waiting_errors) RETURN_IF_ERROR(table_.ClearError(error, last_id));
  return !failed.waiting_errors.empty() || !std::ranges::includes(rejected_, before);
}

std::optional<std::string> BlockedKeys::ReasonToWait(const Row& row, const std::string& key) const {
  if (key.empty() || first_.empty()) return std::nullopt;
  const auto first = first_.find({row.queue, key});
  if (first == first_.end() || first->second >= row.key.id) return std::nullopt;
  return WaitingFor(first->second);
}

}  // namespace penstock::relay::outbox
