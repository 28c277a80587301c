#include "client/async_failures.h"

#include "client/fork_guard.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::internal {

void AsyncFailures::Add(size_t tasks, const absl::Status& error) {
  if (ForkGuard::InChild()) return;  // a thread of the parent may have held the mutex
  MutexLock lock(mu_);
  tasks_ += tasks;
  // From Flush, DeadlineExceeded means that the enqueues continue.
  first_.Update(absl::IsDeadlineExceeded(error) ? absl::UnknownError(error.message()) : error);
}

absl::Status AsyncFailures::Take() {
  MutexLock lock(mu_);
  if (first_.ok()) return first_;
  return Annotate(std::exchange(first_, absl::OkStatus()),
                  fmt::format("tasks that failed to enqueue: {}; first error", std::exchange(tasks_, 0)));
}

}  // namespace penstock::internal
