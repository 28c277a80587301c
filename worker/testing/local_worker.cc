#include "worker/testing/local_worker.h"

#include <algorithm>

#include "common/status.h"
#include "worker/worker_peer.h"

namespace penstock::test_support {

std::string RunObserver::last_type() const {
  MutexLock lock(mu_);
  return last_type_;
}

std::vector<bool> RunObserver::OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) {
  std::vector<bool> started = session_->OnTurn(ended, next);
  MutexLock lock(mu_);
  if (!next.empty()) last_type_ = next.front().type;
  runs_ += std::count(started.begin(), started.end(), true);
  return started;
}

absl::StatusOr<std::unique_ptr<Worker>> StartLocalWorker(const Worker& worker, const std::string& address,
                                                         std::shared_ptr<RunObserver> observer) {
  std::unique_ptr<Worker> copy =
      internal::WorkerPeer::Copy(worker, [observer = std::move(observer)](std::shared_ptr<Executor::Observer> session) {
        observer->set_session(std::move(session));
        return observer;
      });
  WorkerOptions& options = internal::WorkerPeer::options(*copy);
  Redirect(address, options);
  options.retiring = options.retiring.value_or(false);
  RETURN_IF_ERROR(options.Validate());
  options.drain_grace = absl::ZeroDuration();
  RETURN_IF_ERROR(copy->Start());
  return copy;
}

}  // namespace penstock::test_support
