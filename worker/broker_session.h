#ifndef PENSTOCK_WORKER_BROKER_SESSION_H_
#define PENSTOCK_WORKER_BROKER_SESSION_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/status.h"
#include "common/grpc/polled_stream.h"
#include "common/grpc/route.h"
#include "common/mutex.h"
#include "penstock/v1/worker_service.grpc.pb.h"
#include "worker/executor.h"
#include "worker/health.h"
#include "worker/options.h"
#include "worker/output/costs.h"
#include "worker/output/sender.h"
#include "worker/steps/grpc_transport.h"
#include "worker/worker_core.h"

namespace penstock {

// A worker's connection to the broker. Owned by Worker and kept alive by handlers that do not return.
//
// Drives the core from the stream's reactions, the handlers' threads and a keeper thread for what is due by time
// (renewals, timeouts, connecting again). One mutex guards the core; nothing is called out to under it but the
// executor's Clear and ReplaceSlot. At most one write is under way, and what gathers meanwhile goes in the next frame.
//
// In a worker with one slot and very short tasks, the slot's thread reads the stream itself between tasks.
class BrokerSession : public Executor::Observer, private PolledStream::Handler {
 public:
  struct Declarations {
    std::vector<std::string> schedules;
    std::shared_ptr<worker_hooks::Runner> hook_runner;
    std::shared_ptr<const worker_hooks::FailureHooks> failure_hooks;  // null: none
  };

  BrokerSession(const WorkerOptions& options, WorkerCore::Options core_options, std::map<std::string, int> types,
                Declarations declarations);
  ~BrokerSession() override;

  // InvalidArgument: a TLS file cannot be read.
  absl::Status Start(Executor* executor);
  // Hands nothing more to the executor, and takes nothing.
  void Drain();
  // Drains, and makes Wait return the error.
  void Abort(const absl::Status& error);
  // See Worker::Stop; the executor is stopped by the caller afterwards.
  void Stop(absl::Duration grace);
  // Makes a current or later Stop skip its waits for handlers and for the broker.
  void Interrupt();
  // See Worker::Wait.
  absl::Status Wait();
  WorkerHealth health() const;
  // Whether no task is held and all outcomes are acknowledged. Requests the missing acknowledgements.
  bool PollIdle();
  // Sets neither the slots nor the types without attempts.
  monitoring::WorkerMetrics metrics() const;

  std::vector<bool> OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) override;
  void OnProgress(TaskId task, uint64_t token, double percent, std::string text) override;
  void OnLog(TaskId task, uint64_t token, std::string line) override;
  absl::Status OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                            const FollowUpPrefix& follow_ups) override;
  steps::Transport* step_transport() override { return options_.durable_steps ? step_transport_.get() : nullptr; }
  steps::Transport* callback_transport() override { return step_transport_.get(); }
  size_t result_bytes_max() const override { return result_bytes_max_; }
  void OnLeaseLost(TaskId task, uint64_t token) override;
  void OnAttemptsReset(TaskId task, uint64_t token) override;
  void OnRunTimeoutRestarted(TaskId task, uint64_t token, absl::Duration timeout) override;
  std::stop_token drain_token() const override { return drain_.get_token(); }
  bool holds_polls() const override { return true; }
  void OnStuckBody(TaskId task, uint64_t token, const std::string& step, bool stuck) override;
  std::span<const EnqueueMiddleware> enqueue_middleware() const override { return options_.enqueue_middleware; }
  worker_files::Transport* file_transport() override { return step_transport_.get(); }
  worker_output::Sender* output_sender() override { return output_sender_.get(); }
  worker_output::CostReporter* cost_reporter() override { return cost_reporter_.get(); }
  absl::Status OnOutputCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) override;

 private:
  void Connect() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // `flush`: asks for the acknowledgements that the broker holds back.
  void WriteNext(bool flush = false) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnInitialMetadata() override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnRead() override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnWriteDone(bool ok) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnDone(const grpc::Status& result) override ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Decides which thread reads the message after a delivery.
  void ChoosePoller() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void TakeWelcome(const v1::Welcome& welcome, std::vector<WorkerCore::Cancel>* cancels)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void TakeRefusal(const v1::Refusal& refusal, std::vector<WorkerCore::Cancel>* cancels)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void ScheduleReconnect(const absl::Status& status, bool was_connected) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnRejected(const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void Keep();
  WorkerHealth HealthLocked() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void DrainLocked() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void HandleStuck(absl::Duration now) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Blocks until the broker has acknowledged the starts of `tasks`, or they are no longer held.
  void AwaitRecordedStarts(std::span<const TaskDelivery> tasks) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void CancelAll(const std::vector<WorkerCore::Cancel>& cancels);
  // Waits until `done` or the time is up. Returns done().
  bool WaitUntil(absl::Duration timeout, const std::function<bool()>& done) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  const WorkerOptions options_;
  const std::map<std::string, int> types_;
  const Declarations declarations_;
  Executor* executor_ = nullptr;
  std::shared_ptr<Route> route_;
  std::unique_ptr<steps::GrpcTransport> step_transport_;
  std::unique_ptr<worker_output::Sender> output_sender_;
  std::unique_ptr<worker_output::CostReporter> cost_reporter_;
  std::atomic<size_t> result_bytes_max_ = ReportLimits().result;
  std::stop_source drain_;  // its callbacks only cancel held polls

  mutable Mutex mu_;
  CondVar changed_;       // for Stop and Wait
  CondVar keeper_due_;    // for the keeper
  CondVar acknowledged_;  // for AwaitRecordedStarts
  WorkerCore core_ ABSL_GUARDED_BY(mu_);
  std::string session_id_ ABSL_GUARDED_BY(mu_);
  Route::Attempt attempt_ ABSL_GUARDED_BY(mu_);                     // of the last stream
  std::unique_ptr<MonitoredContext> context_ ABSL_GUARDED_BY(mu_);  // null: there is no stream
  bool unanswered_ ABSL_GUARDED_BY(mu_) = false;                    // the Hello has timed out
  int quick_runs_ ABSL_GUARDED_BY(mu_) = 0;                         // consecutive
  bool active_ ABSL_GUARDED_BY(mu_) = false;                        // a task has started since the keeper's last turn
  bool welcomed_ ABSL_GUARDED_BY(mu_) = false;
  bool ever_welcomed_ ABSL_GUARDED_BY(mu_) = false;
  uint64_t reconnects_ ABSL_GUARDED_BY(mu_) = 0;
  bool interrupted_ ABSL_GUARDED_BY(mu_) = false;
  bool writing_ ABSL_GUARDED_BY(mu_) = false;
  bool flushed_ ABSL_GUARDED_BY(mu_) = false;      // the last request was empty
  absl::Status stuck_error_ ABSL_GUARDED_BY(mu_);  // too many handlers are stuck, or Abort was called
  absl::Status refused_ ABSL_GUARDED_BY(mu_);      // rejected before its first session
  // Why each broker is not connected, as gRPC says it; logged once.
  std::map<std::string, std::string> away_reasons_ ABSL_GUARDED_BY(mu_);
  bool asked_to_drain_ ABSL_GUARDED_BY(mu_) = false;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;  // Stop was called
  bool leaving_ ABSL_GUARDED_BY(mu_) = false;   // a goodbye is sent on each stream until the session has ended
  bool closing_ ABSL_GUARDED_BY(mu_) = false;   // the stream ends and is not opened again
  bool goodbye_ ABSL_GUARDED_BY(mu_) = false;   // to be said
  bool stopped_ ABSL_GUARDED_BY(mu_) = false;
  absl::Duration reconnect_at_ ABSL_GUARDED_BY(mu_);
  absl::Duration keeper_wakes_at_ ABSL_GUARDED_BY(mu_);
  v1::WorkRequest request_ ABSL_GUARDED_BY(mu_);  // being written while writing_
  v1::WorkResponse response_;
  PolledStream rpc_;
  std::thread keeper_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_BROKER_SESSION_H_
