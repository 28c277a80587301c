#include "broker/core/timeouts/enforcer.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace penstock::broker::timeouts {
namespace {

constexpr Span kSweepInterval = 5 * kSecond;
constexpr Span kGrace = 30 * kSecond;
// Longer than the kill_grace of penstock-worker can be.
constexpr Span kLibraryGrace = 15 * kMinute;
constexpr size_t kLeasesPerStep = 1'024;

}  // namespace

void Enforcer::Sweep() {
  const auto& lists = context_.state.lease_lists();
  for (size_t visited = 0; has_leases();) {
    const auto next = lists.upper_bound(cursor_);
    if (next == lists.end()) break;
    if (visited >= kLeasesPerStep) return;
    cursor_ = next->first;
    const LeaseList& leases = *next->second;
    Session* session = leases.count == 0 ? nullptr : sessions_.Find(cursor_);
    if (session == nullptr || session->pull) continue;
    visited += leases.count;
    Check(session, leases);
  }
  previous_ = std::exchange(current_, {});
  cursor_ = SessionNumber();
  next_sweep_ = context_.now.wall + kSweepInterval;
}

void Enforcer::Check(Session* session, const LeaseList& leases) {
  const Time now = context_.now.wall;
  const Span grace = session->is_library ? kLibraryGrace : kGrace;
  const bool reports_starts = session->reports_starts || session->is_library || leases.started > 0;
  int64_t free_slots = int64_t{session->concurrency} - leases.started;
  std::vector<std::pair<TaskId, Time>> overdue;
  for (uint32_t index = leases.first; index != kNoLease; index = context_.state.LeaseAt(index).next) {
    const Lease& lease = context_.state.LeaseAt(index);
    const bool has_slot = lease.started || free_slots > 0;
    if (!reports_starts) --free_slots;
    const Span unwatched = lease.started ? lease.run_timeout_seconds * kSecond : kSweepInterval;
    if (now < lease.start_time + unwatched) continue;
    Clock clock = ClockOf(lease);
    clock.start = has_slot ? std::max(clock.start, lease.start_time) : now;
    if (!has_slot || now < clock.start + clock.timeout) {
      clock.overdue_sweeps = 0;
    } else if (session->connected() && ++clock.overdue_sweeps > grace / kSweepInterval) {
      overdue.emplace_back(lease.task, clock.start);
      continue;
    }
    current_.emplace(lease.token, clock);
  }
  for (const auto& [task, start] : overdue) {
    Lease* lease = context_.state.FindLease(task);
    // A handler that has timed out may still occupy the slot that this task needs.
    if (lease->started || (!reports_starts && start < session->hung_since)) {
      sessions_.TimeOut(session, lease, start);
    } else {
      sessions_.Recall(session, lease);
    }
  }
}

Enforcer::Clock Enforcer::ClockOf(const Lease& lease) {
  const uint32_t seconds = lease.run_timeout_seconds;
  const auto found = previous_.find(lease.token);
  if (found != previous_.end() && found->second.lease_seconds == seconds) return found->second;
  if (seconds != 0) return {lease.start_time, seconds * kSecond, seconds};
  return {context_.now.wall, ReadTimeout(lease)};
}

Span Enforcer::ReadTimeout(const Lease& lease) {
  const QueueState* queue = context_.state.FindQueue(lease.queue);
  const auto task = lifecycle_.Load(lease.task);
  if (!task.ok()) context_.Unreadable(task.status(), "task " + lease.task.ToString());
  if (!task.ok() || task->block == nullptr) return queue->settings.run_timeout;
  const SlotExtras& extras = task->extras();
  const Time life_end = Lifecycle::LifeEnd(extras, lease.create_time, task->record.get(), queue);
  return std::min(extras.run_timeout != 0 ? extras.run_timeout : queue->settings.run_timeout,
                  life_end - context_.now.wall);
}

}  // namespace penstock::broker::timeouts
