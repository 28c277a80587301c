#ifndef PENSTOCK_WORKER_TESTING_LOCAL_WORKER_H_
#define PENSTOCK_WORKER_TESTING_LOCAL_WORKER_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "common/mutex.h"
#include "worker/executor.h"
#include "worker/worker.h"

namespace penstock::test_support {

// Points ClientOptions or WorkerOptions at a test broker, regardless of the PENSTOCK_* variables.
template <class Options>
void Redirect(const std::string& address, Options& options) {
  options.broker = address;
  options.tls = false;
  options.token = "test";
  options.token_file = options.ca_file = options.cert_file = options.key_file = options.server_name = "";
}

// Forwards an executor's reports to its session, and counts the runs. Thread-safe.
//
// Its runs hold no polls, because the broker's clock stands still. They ignore the drain, which TestContext starts
// early.
class RunObserver : public Executor::Observer {
 public:
  // Before the first report.
  void set_session(std::shared_ptr<Executor::Observer> session) { session_ = std::move(session); }
  int64_t runs() const { return runs_; }
  std::string last_type() const;

  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override;
  void OnProgress(TaskId task, uint64_t token, double percent, std::string text) override {
    session_->OnProgress(task, token, percent, std::move(text));
  }
  void OnLog(TaskId task, uint64_t token, std::string line) override { session_->OnLog(task, token, std::move(line)); }
  absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                            const FollowUpPrefix& follow_ups) override {
    return session_->OnCheckpoint(task, token, std::move(checkpoint), follow_ups);
  }
  void OnLeaseLost(TaskId task, uint64_t token) override { session_->OnLeaseLost(task, token); }
  void OnAttemptsReset(TaskId task, uint64_t token) override { session_->OnAttemptsReset(task, token); }
  void OnRunTimeoutRestarted(TaskId task, uint64_t token, absl::Duration timeout) override {
    session_->OnRunTimeoutRestarted(task, token, timeout);
  }
  void OnStuckBody(TaskId task, uint64_t token, const std::string& step, bool stuck) override {
    session_->OnStuckBody(task, token, step, stuck);
  }
  steps::Transport* step_transport() override { return session_->step_transport(); }
  steps::Transport* callback_transport() override { return session_->callback_transport(); }
  size_t result_bytes_max() const override { return session_->result_bytes_max(); }
  std::span<const EnqueueMiddleware> enqueue_middleware() const override { return session_->enqueue_middleware(); }
  worker_files::Transport* file_transport() override { return session_->file_transport(); }
  worker_output::Sender* output_sender() override { return session_->output_sender(); }
  worker_output::CostReporter* cost_reporter() override { return session_->cost_reporter(); }
  absl::Status OnOutputCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) override {
    return session_->OnOutputCheckpoint(checkpoint, follow_ups);
  }

 private:
  std::shared_ptr<Executor::Observer> session_;
  std::atomic<int64_t> runs_ = 0;
  mutable Mutex mu_;
  std::string last_type_ ABSL_GUARDED_BY(mu_);
};

// Starts a copy of `worker` on a test broker. Stopping the copy cancels its handlers at once.
absl::StatusOr<std::unique_ptr<Worker>> StartLocalWorker(const Worker& worker, const std::string& address,
                                                         std::shared_ptr<RunObserver> observer);

}  // namespace penstock::test_support

#endif  // PENSTOCK_WORKER_TESTING_LOCAL_WORKER_H_
