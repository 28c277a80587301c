#include "client/pending_enqueues.h"

#include "client/fork_guard.h"
#include "common/clock.h"
#include "common/logging.h"

namespace penstock {

PendingEnqueues::Ticket PendingEnqueues::Begin(size_t tasks) {
  if (ForkGuard::InChild()) return {};  // a thread of the parent may have held the mutex
  MutexLock lock(mu_);
  tasks_[generation_] += tasks;
  return {generation_, tasks};
}

void PendingEnqueues::OnResult(Ticket ticket, const absl::Status& status) {
  if (status.ok() || ticket.tasks == 0) return;
  MutexLock lock(mu_);
  if (!closing_) return;
  lost_ += ticket.tasks;
  first_loss_.Update(status);
}

void PendingEnqueues::End(Ticket ticket) {
  if (ticket.tasks == 0) return;
  MutexLock lock(mu_);
  const auto entry = tasks_.find(ticket.generation);
  entry->second -= ticket.tasks;
  if (entry->second > 0) return;
  tasks_.erase(entry);
  ended_.SignalAll();
}

size_t PendingEnqueues::Await(absl::Duration timeout) {
  const absl::Duration deadline = ElapsedNow() + timeout;
  MutexLock lock(mu_);
  const uint64_t last = generation_++;
  while (true) {
    size_t left = 0;
    for (const auto& [generation, tasks] : tasks_) left += generation <= last ? tasks : 0;
    if (left == 0 || ElapsedNow() >= deadline) return left;
    ended_.WaitFor(mu_, deadline - ElapsedNow());
  }
}

void PendingEnqueues::StartClosing() {
  MutexLock lock(mu_);
  closing_ = true;
}

size_t PendingEnqueues::LogLosses() {
  MutexLock lock(mu_);
  if (lost_ == 0) return 0;
  LogFor("enqueue").error(
      "the client was destroyed with unconfirmed enqueues, which may be lost; call Flush first, or raise close_timeout "
      "tasks={} reason=\"{}\"",
      lost_, first_loss_.ToString());
  return lost_;
}

}  // namespace penstock
