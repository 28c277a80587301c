#ifndef PENSTOCK_CLIENT_FAKE_CLIENT_H_
#define PENSTOCK_CLIENT_FAKE_CLIENT_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/async_failures.h"
#include "client/client.h"
#include "client/fake_bulk.h"
#include "client/fake_queues.h"
#include "client/fake_schedules.h"
#include "client/fake_throttles.h"
#include "common/mutex.h"

namespace penstock {

// A client for tests of code that enqueues: no broker. Remembers what was enqueued and lets the test say how tasks end.
// Any thread. Callbacks are called by the thread that enqueues, or that ends the task, and the rules of client/client.h
// hold in them.
//
//   penstock::FakeClient client;
//   SignUp(&client, "ann@example.com");
//   ASSERT_EQ(client.EnqueuedOfType("mail.welcome").size(), 1);
class FakeClient : public Client {
 public:
  using Client::CancelTask;
  using Client::DeleteTask;
  using Client::DeleteTaskById;
  using Client::Download;
  using Client::ExplainTask;
  using Client::GetTask;
  using Client::ListTaskLogLines;
  using Client::RerunTask;
  using Client::RetryTask;
  using Client::Stream;
  using Client::UpdateTask;
  using Client::WaitAsync;
  using Client::WaitTask;
  using Client::Watch;

  FakeClient() = default;
  // As ClientOptions::enqueue_middleware.
  explicit FakeClient(std::vector<EnqueueMiddleware> enqueue_middleware) : middleware_(std::move(enqueue_middleware)) {}
  // Fails what waits with Cancelled.
  ~FakeClient() override;

  struct EnqueuedTask {
    TaskId id;
    NewTask task;
  };

  // Everything enqueued so far, in order.
  std::vector<EnqueuedTask> Enqueued() const;
  std::vector<EnqueuedTask> EnqueuedOfType(const std::string& type) const;
  // Every enqueue from now on fails with this; OK ends that.
  void FailEnqueues(absl::Status status);
  // Ends a task; whoever waits for it is told.
  void Complete(TaskId id, std::string result);
  void Kill(TaskId id, std::string error_message);

  void EnqueueAsync(NewTask task, EnqueueCallback done) override;
  void EnqueueManyAsync(std::vector<NewTask> tasks, EnqueueManyCallback done) override;
  absl::Status Flush(absl::Duration timeout) override;
  absl::StatusOr<TaskInfo> WaitTask(TaskId id, absl::Duration timeout) override;
  // Calls `done` when the test ends the task, however long that takes; at once if it is finished or the timeout is 0.
  void WaitAsync(TaskId id, absl::Duration timeout, WaitCallback done) override;
  absl::StatusOr<TaskInfo> GetTask(TaskId id, bool include_payload = false) override;
  // What the test said that handlers logged.
  absl::StatusOr<TaskLog> ListTaskLogLines(TaskId id, uint64_t after_position = 0) override;
  void AddLogLine(TaskId id, std::string text);
  // Visits the items of AddOutput, and waits until the test ends the task. There are no restart markers.
  absl::Status Stream(TaskId id, const TaskStreamCallback& visit, const TaskStreamOptions& options = {}) override;
  void AddOutput(TaskId id, std::string json, std::string step = "");
  // Files are kept in memory, with the broker's default size limit. Enqueued() shows each source as a File. The
  // default content type is application/octet-stream for any name.
  absl::StatusOr<File> UploadFile(const std::string& queue, const std::string& name, const FileSource& source,
                                  absl::Duration keep_for = absl::Hours(1)) override;
  absl::Status AbortUpload(const std::string& queue, const File& file) override;
  absl::Status Download(const TaskRef& task, const std::string& name, const FileSink& sink,
                        FileOptions options = {}) override;
  // Adds an output file as a handler would. Complete publishes it, and any other end drops it.
  absl::StatusOr<File> Attach(TaskId id, const std::string& name, const FileSource& source);
  // Calls `changed` once, with the task as it is.
  std::shared_ptr<void> Watch(TaskId id, WatchCallback changed) override;
  // Tells of tasks that the test ends or the code under test cancels, from the thread that does it.
  std::shared_ptr<void> Subscribe(const std::string& queue, const SubscribeOptions& options,
                                  SubscribeCallback told) override;
  // What the test said, or nothing: then the task's state without reasons.
  absl::StatusOr<TaskExplanation> ExplainTask(TaskId id) override;
  void SetExplanation(TaskId id, TaskExplanation explanation);
  absl::StatusOr<bool> CancelTask(TaskId id, const std::string& reason = "") override;
  absl::Status RetryTask(TaskId id) override;
  // Of every task that the test has ended, whatever its queue keeps.
  absl::StatusOr<TaskId> RerunTask(TaskId id) override;
  // Of a task that the test has not ended. Enqueued() shows it as it is now.
  absl::StatusOr<ChangedTask> UpdateTask(TaskId id, const TaskChange& change) override;
  // Enqueued() does not have it any more. Who waits for it is told NotFound.
  absl::Status DeleteTask(TaskId id) override;
  absl::StatusOr<DeleteTaskResult> DeleteTaskById(TaskId id, const DeleteTaskOptions& options = {}) override;
  absl::StatusOr<DeleteTaskResult> DeleteTasksByKey(const std::string& queue, const std::string& unique_key,
                                                    const DeleteTaskOptions& options = {}) override;
  absl::StatusOr<TaskId> FindTaskByKey(const std::string& queue, const std::string& unique_key) override;
  absl::StatusOr<TaskId> FindTask(const UniqueKeyHolder& key, std::optional<absl::Duration> timeout = {}) override;
  // In the order of their enqueue, or newest first without a queue. Knows queue, states, type, tag, keys and group of a
  // filter; Unimplemented with more.
  absl::StatusOr<TaskPage> ListTasks(const TaskFilter& filter, int page_size = 100,
                                     const std::string& page_token = "") override;
  BulkClient& Bulk() override { return bulk_; }
  // Settings change nothing, but a queue that drains refuses enqueues. Of keys ListKeys has those that the test holds.
  QueueClient& Queues() override { return queues_; }
  void HoldKey(const std::string& queue, const HeldKey& key) { queues_.Hold(queue, key); }
  ScheduleClient& Schedules() override { return schedules_; }
  ThrottleClient& Throttles() override { return throttles_; }

 private:
  // Whoever ends or logs a task that was never enqueued makes one that has no id in its info.
  struct Known {
    NewTask task;   // as it is now
    TaskInfo info;  // what became of it
    std::vector<TaskLogLine> log_lines;
    std::vector<WaitCallback> waiters;
    std::vector<TaskStreamEvent> output = {};

    TaskInfo Tell() const;  // both together, as a broker tells it
  };
  struct Subscription {
    std::string queue;
    SubscribeOptions options;
    SubscribeCallback told;
  };

  EnqueueAllResult EnqueueGenerated(const TaskGenerator& next) override;
  absl::StatusOr<std::vector<EnqueueResult>> UploadAndAdd(std::vector<NewTask> tasks, bool asynchronous);
  absl::StatusOr<std::vector<EnqueueResult>> Add(std::vector<NewTask> tasks);
  EnqueueResult AddLocked(NewTask task) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  absl::StatusOr<TaskInfo> InfoLocked(TaskId id) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  absl::StatusOr<std::vector<TaskId>> Find(const TaskFilter& filter, bool all_queues = false) const;
  // Oldest first. NotFound if there are none.
  absl::StatusOr<std::vector<TaskInfo>> FindAllByKey(const UniqueKeyHolder& key) const;
  absl::Status Forget(TaskId id);
  // Empty: there is no event yet, and `options` asks only for stored ones.
  absl::StatusOr<std::optional<TaskStreamEvent>> AwaitEvent(TaskId id, uint64_t after, const TaskStreamOptions& options,
                                                            absl::Duration deadline);
  // Ends a task with its result, its error or the reason, and tells those who wait for it or have subscribed. An error:
  // it is to be cancelled, and is unknown or finished.
  absl::Status End(TaskId id, TaskState state, std::string text);

  const std::vector<EnqueueMiddleware> middleware_ = {};
  internal::AsyncFailures failures_;
  FakeThrottles throttles_;
  FakeBulk bulk_{[this](const TaskFilter& filter) { return Find(filter); },
                 [this](const BulkJobSpec& spec, TaskId id) {
                   if (spec.action == BulkAction::kCancel) return CancelTask(id, spec.reason).status();
                   if (spec.action == BulkAction::kRerun) return RerunTask(id).status();
                   return spec.action == BulkAction::kRetry ? RetryTask(id) : DeleteTask(id);
                 }};
  FakeQueues queues_{[this](const TaskFilter& filter) { return Find(filter); },
                     [this](TaskId id) { (void)Forget(id); }};
  FakeSchedules schedules_{[this](NewTask task) -> absl::StatusOr<TaskId> {
    const auto results = Add({std::move(task)});
    if (!results.ok()) return results.status();
    return results->front().id;
  }};
  mutable Mutex mu_;
  CondVar changed_;
  absl::Status fail_ ABSL_GUARDED_BY(mu_);
  uint64_t next_id_ ABSL_GUARDED_BY(mu_) = 1;
  std::map<TaskId, Known> tasks_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, TaskId> unique_ ABSL_GUARDED_BY(mu_);  // by queue, type, group and key
  std::map<TaskId, TaskExplanation> explanations_ ABSL_GUARDED_BY(mu_);
  std::map<std::string, std::shared_ptr<const std::string>> contents_ ABSL_GUARDED_BY(mu_);  // by file ID
  std::vector<std::weak_ptr<Subscription>> subscriptions_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_FAKE_CLIENT_H_
