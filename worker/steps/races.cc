#include "worker/steps/races.h"

#include <algorithm>
#include <utility>

namespace penstock::steps {

bool Race::Observe(const std::map<pid_t, Participant>& threads) {
  std::set<pid_t> waiters;
  for (const auto& [id, thread] : threads) {
    if (thread.place != Participant::Place::kHandler) continue;
    const ThreadSample sample = SampleThread(id);
    if (sample.activity == Activity::kRunning) return false;
    if (sample.timed) waiters.insert(id);
  }
  lost_ |= !std::includes(waiters.begin(), waiters.end(), waiters_.begin(), waiters_.end());
  waiters_ = std::move(waiters);
  return true;
}

}  // namespace penstock::steps
