#include "client/async_failures.h"

#include <atomic>

#include "client/fork_guard.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::internal {

void AsyncFailures::Tally::Add(const Tally& other) {
  tasks += other.tasks;
  first.Update(other.first);
}

AsyncFailures::Caller AsyncFailures::CurrentThread() {
  static std::atomic<uint64_t> threads = 0;
  thread_local const uint64_t serial = ++threads;
  return {std::this_thread::get_id(), serial};
}

void AsyncFailures::Add(Caller caller, size_t tasks, const absl::Status& error) {
  if (ForkGuard::InChild()) return;  // a thread of the parent may have held the mutex
  MutexLock lock(mu_);
  // From Flush, DeadlineExceeded means that the enqueues continue.
  const Tally failure{tasks, absl::IsDeadlineExceeded(error) ? absl::UnknownError(error.message()) : error};
  unreported_.Add(failure);
  ThreadFailures& thread = threads_[caller.id];
  if (thread.serial < caller.serial) thread = {.serial = caller.serial};
  if (thread.serial == caller.serial) thread.unreported.Add(failure);
}

absl::Status AsyncFailures::Take() {
  const Caller caller = CurrentThread();
  MutexLock lock(mu_);
  Tally failed;
  if (const auto own = threads_.extract(caller.id); own && own.mapped().serial == caller.serial) {
    failed = own.mapped().taken_by_others;
  }
  failed.Add(std::exchange(unreported_, Tally()));
  if (failed.first.ok()) return absl::OkStatus();
  for (auto& [id, thread] : threads_) thread.taken_by_others.Add(std::exchange(thread.unreported, Tally()));
  return Annotate(failed.first, fmt::format("tasks that failed to enqueue: {}; first error", failed.tasks));
}

void AsyncFailures::LogUnreported(size_t logged) {
  Tally failed;
  {
    MutexLock lock(mu_);
    failed = unreported_;
  }
  if (failed.tasks <= logged) return;
  LogFor("enqueue").warn(
      "the client was destroyed with failed enqueues that no Flush has reported tasks={} reason=\"{}\"", failed.tasks,
      failed.first.ToString());
}

}  // namespace penstock::internal
