#include "broker/api/stats/backlogs.h"

namespace penstock::broker::stats {

void Backlogs::Apply(const Update& update) {
  time_ = update.time;
  added_.clear();
  for (const auto& [queue, backlog] : update.changes) {
    const auto before = by_queue_.extract(queue);
    if (before) {
      available_ -= before.mapped().available;
      oldest_first_.erase({before.mapped().since, queue});
    }
    if (backlog.available == 0) continue;
    if (!before) added_.push_back(queue);
    by_queue_.emplace(queue, backlog);
    available_ += backlog.available;
    oldest_first_.emplace(backlog.since, queue);
  }
}

}  // namespace penstock::broker::stats
