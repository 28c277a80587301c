#include "broker/core/pull/lease_table.h"

#include "broker/core/state/core_state.h"

namespace penstock::broker::pull {

void LeaseTable::Set(const Lease& lease, const LeaseTerms& terms) {
  if (lease.pulled) Remove(lease);
  terms_[lease.task] = terms;
  ++counts_[lease.queue];
  by_deadline_.insert({terms.deadline, lease.task});
  by_position_[{lease.queue, lease.session, lease.token}] = lease.task;
  if (terms.request != 0) by_request_[{lease.session, terms.request, lease.token}] = lease.task;
}

void LeaseTable::Remove(const Lease& lease) {
  const LeaseTerms terms = terms_.extract(lease.task).mapped();
  if (--counts_[lease.queue] == 0) counts_.erase(lease.queue);
  by_deadline_.erase({terms.deadline, lease.task});
  by_position_.erase({lease.queue, lease.session, lease.token});
  if (terms.request != 0) by_request_.erase({lease.session, terms.request, lease.token});
}

const LeaseTerms* LeaseTable::Find(TaskId task) const {
  const auto found = terms_.find(task);
  return found == terms_.end() ? nullptr : &found->second;
}

uint64_t LeaseTable::CountOf(QueueId queue) const {
  const auto found = counts_.find(queue);
  return found == counts_.end() ? 0 : found->second;
}

std::vector<TaskId> LeaseTable::OfRequest(SessionNumber poller, uint64_t request) const {
  std::vector<TaskId> tasks;
  const auto end = by_request_.upper_bound({poller, request, FencingToken(UINT64_MAX)});
  for (auto it = by_request_.lower_bound({poller, request, FencingToken()}); it != end; ++it) {
    tasks.push_back(it->second);
  }
  return tasks;
}

}  // namespace penstock::broker::pull
