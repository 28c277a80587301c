#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_BLOCKED_KEYS_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_BLOCKED_KEYS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "worker/relay/outbox/table.h"

namespace penstock::relay::outbox {

// The FIFO keys of rejected rows. Later rows of such a key get an error that names the rejected row, which takes them
// out of the polls. That error is cleared once the rejected row has been retried or deleted.
class BlockedKeys {
 public:
  explicit BlockedKeys(Table& table) : table_(table) {}

  // Reads the rejected rows up to `last_id`, and releases the rows that no longer have to wait. True: earlier rows may
  // have become pending, so a list of pending rows is out of date.
  absl::StatusOr<bool> Refresh(int64_t last_id);
  // The error for a row that has to wait.
  std::optional<std::string> ReasonToWait(const Row& row, const std::string& key) const;

 private:
  Table& table_;
  std::set<int64_t> rejected_;                                    // those with a FIFO key
  std::map<std::pair<std::string, std::string>, int64_t> first_;  // by queue and key
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_BLOCKED_KEYS_H_
