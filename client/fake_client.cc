#include "client/fake_client.h"

#include <algorithm>
#include <string>
#include <utility>

#include "client/callback_scope.h"
#include "client/files/spec.h"
#include "client/files/uploads.h"
#include "client/lookup/keys.h"
#include "client/many/enqueue_all.h"
#include "client/middleware/apply.h"
#include "client/task_spec.h"
#include "client/trace_context.h"
#include "common/clock.h"
#include "common/status.h"

namespace penstock {
namespace {

absl::Time RunTimeOf(const EnqueueOptions& options) {
  return options.run_time.value_or(WallNow() + std::max(options.delay, absl::ZeroDuration()));
}

// An input whose handle is in the result becomes an output, unless its name is taken.
void AddReturnedFiles(const std::vector<File>& inputs, const std::string& result, std::vector<File>* outputs) {
  for (const File& file : inputs) {
    const auto place = std::ranges::lower_bound(*outputs, file.name, {}, &File::name);
    const bool taken = place != outputs->end() && place->name == file.name;
    if (!taken && result.find(file.file_id) != std::string::npos) outputs->insert(place, file);
  }
}

// A filter that names nothing means all.
bool IsOrAny(const std::string& wanted, const std::string& value) { return wanted.empty() || wanted == value; }
bool IsOrAny(const std::vector<TaskState>& wanted, TaskState state) {
  return wanted.empty() || std::find(wanted.begin(), wanted.end(), state) != wanted.end();
}

}  // namespace

TaskInfo FakeClient::Known::Tell() const {
  const EnqueueOptions& options = task.options;
  TaskInfo all = info;
  all.queue = task.queue;
  all.type = task.type;
  all.is_workflow = task.workflow != nullptr;
  all.priority = options.priority.value_or(info.priority);
  all.unique_key = options.unique_key;
  all.tags = options.tags;
  all.key = options.key;
  all.group = options.group;
  all.output_entries = output.size();
  if (info.state != TaskState::kCompleted) all.files.clear();
  const bool ended = info.state == TaskState::kCompleted || info.state == TaskState::kCancelled;
  for (const auto& [name, source] : options.files) {
    v1::TaskFile file;
    if ((!ended || options.keep_input.value_or(false)) && file_transfer::FillFile("files", name, source, &file).ok()) {
      all.input_files.push_back(file_transfer::ToFile(file));
    }
  }
  // A broker keeps no more of these.
  if (ended) return all;
  all.payload = task.payload;
  all.content_type = options.content_type;
  all.headers = options.headers;
  all.named_costs = options.named_costs;
  all.max_attempts = options.max_attempts == 0 ? 20 : options.max_attempts;
  return all;
}

FakeClient::~FakeClient() {
  std::map<TaskId, Known> tasks;
  {
    MutexLock lock(mu_);
    tasks.swap(tasks_);
  }
  CallbackScope scope;
  for (const auto& [id, known] : tasks) {
    for (const WaitCallback& done : known.waiters) {
      done(absl::CancelledError("the client was destroyed while it waited for the task"));
    }
  }
}

std::vector<FakeClient::EnqueuedTask> FakeClient::Enqueued() const {
  MutexLock lock(mu_);
  std::vector<EnqueuedTask> enqueued;
  for (const auto& [id, known] : tasks_) {
    if (!known.info.id.empty()) enqueued.push_back({id, known.task});
  }
  return enqueued;
}

std::vector<FakeClient::EnqueuedTask> FakeClient::EnqueuedOfType(const std::string& type) const {
  std::vector<EnqueuedTask> tasks = Enqueued();
  std::erase_if(tasks, [&](const EnqueuedTask& task) { return task.task.type != type; });
  return tasks;
}

void FakeClient::FailEnqueues(absl::Status status) {
  MutexLock lock(mu_);
  fail_ = std::move(status);
}

absl::StatusOr<std::vector<EnqueueResult>> FakeClient::Add(std::vector<NewTask> tasks) {
  const TraceContext trace = CurrentTrace();
  MutexLock lock(mu_);
  RETURN_IF_ERROR(fail_);
  for (const NewTask& task : tasks) {
    v1::TaskSpec spec;  // refuses what the real client would
    RETURN_IF_ERROR(FillTaskSpec(task, &spec));
    RETURN_IF_ERROR(PropagateTrace(trace, spec.mutable_headers()));
    if (spec.has_signal()) return absl::UnimplementedError("FakeClient does not model signals; use TestBroker");
    RETURN_IF_ERROR(queues_.Admit(task.queue));
  }
  std::vector<EnqueueResult> results;
  for (NewTask& task : tasks) {
    AddTrace(trace, &task.options.headers);
    results.push_back(AddLocked(std::move(task)));
  }
  return results;
}

absl::StatusOr<std::vector<EnqueueResult>> FakeClient::UploadAndAdd(std::vector<NewTask> tasks, bool asynchronous) {
  if (asynchronous && std::any_of(tasks.begin(), tasks.end(), file_transfer::NeedsUpload)) {
    return file_transfer::AsyncUploadError();
  }
  file_transfer::Uploads uploads(*this);
  RETURN_IF_ERROR(uploads.Add(tasks));
  return Add(std::move(tasks));
}

EnqueueAllResult FakeClient::EnqueueGenerated(const TaskGenerator& next) {
  return many_tasks::EnqueueAll(*this, middleware_, next,
                                [this](std::vector<NewTask> tasks) { return Add(std::move(tasks)); });
}

EnqueueResult FakeClient::AddLocked(NewTask task) {
  EnqueueOptions& options = task.options;
  const TaskId id(0, next_id_, 0);
  if (!options.unique_key.empty()) {
    TaskId& holder = unique_[task.queue + '\xff' + task.type + '\xff' + options.group + '\xff' + options.unique_key];
    const auto found = tasks_.find(holder);
    if (found != tasks_.end() && !found->second.info.finished()) {
      if (options.unique_conflict == UniqueConflict::kKeep) return {holder, true};
      // Nobody runs tasks of a fake: each that is not ended waits.
      auto& [before, info, log_lines, waiters, output] = found->second;
      if (options.unique_conflict == UniqueConflict::kReplace) {
        options.run_time = before.options.run_time;
        options.delay = before.options.delay;
      } else {
        info.run_time = RunTimeOf(options);
      }
      ++info.revision;
      before = std::move(task);
      return {holder, true, true};
    }
    holder = id;
  }
  ++next_id_;
  TaskInfo& info = tasks_[id].info;
  info.id = id;
  info.state = TaskState::kAvailable;
  info.create_time = WallNow();
  info.run_time = RunTimeOf(options);
  tasks_[id].task = std::move(task);
  return {id};
}

void FakeClient::EnqueueAsync(NewTask task, EnqueueCallback done) {
  const bool asynchronous = failures_.Watch(1, done);
  const absl::Status applied = enqueue_chain::Apply(middleware_, task);
  const auto results = applied.ok() ? UploadAndAdd({std::move(task)}, asynchronous) : applied;
  CallbackScope scope;
  if (!results.ok()) return done(results.status());
  done(results->front());
}

void FakeClient::EnqueueManyAsync(std::vector<NewTask> tasks, EnqueueManyCallback done) {
  const bool asynchronous = failures_.Watch(tasks.size(), done);
  const absl::Status applied = enqueue_chain::ApplyToAll(middleware_, tasks);
  auto results = applied.ok() ? UploadAndAdd(std::move(tasks), asynchronous) : applied;
  CallbackScope scope;
  done(std::move(results));
}

absl::Status FakeClient::Flush(absl::Duration) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  return failures_.Take();
}

void FakeClient::Complete(TaskId id, std::string result) { (void)End(id, TaskState::kCompleted, std::move(result)); }

void FakeClient::Kill(TaskId id, std::string error_message) {
  (void)End(id, TaskState::kDead, std::move(error_message));
}

absl::StatusOr<bool> FakeClient::CancelTask(TaskId id, const std::string& reason) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  RETURN_IF_ERROR(End(id, TaskState::kCancelled, reason));
  return true;
}

absl::Status FakeClient::End(TaskId id, TaskState state, std::string text) {
  TaskInfo ended;
  std::vector<WaitCallback> waiters;
  std::vector<std::shared_ptr<Subscription>> subscriptions;
  {
    MutexLock lock(mu_);
    if (state == TaskState::kCancelled) {
      ASSIGN_OR_RETURN(const TaskInfo before, InfoLocked(id));
      if (before.finished()) return absl::FailedPreconditionError("the task is finished");
    }
    Known& known = tasks_[id];
    TaskInfo& info = known.info;
    if (state == TaskState::kCompleted) AddReturnedFiles(known.Tell().input_files, text, &info.files);
    info.state = state;
    info.end_time = WallNow();
    if (state != TaskState::kCompleted) info.files.clear();
    if (state == TaskState::kDead) {
      info.dead_reason = "rejected";
      info.attempts.push_back({.number = ++info.attempt, .outcome = "failed", .error_message = std::move(text)});
    } else {
      (state == TaskState::kCompleted ? info.result : info.cancel_reason) = std::move(text);
    }
    ended = known.Tell();
    waiters.swap(known.waiters);
    for (const std::weak_ptr<Subscription>& weak : subscriptions_) {
      if (auto subscription = weak.lock()) subscriptions.push_back(std::move(subscription));
    }
  }
  changed_.SignalAll();
  {
    CallbackScope scope;
    for (const WaitCallback& done : waiters) done(ended);
  }
  SubscriptionUpdate update;
  update.tasks.push_back({id, state, ended.type, std::max(ended.attempt, 1), *ended.end_time, ended.dead_reason});
  for (const auto& subscription : subscriptions) {
    const auto& [queue, options, told] = *subscription;
    if (queue == ended.queue && IsOrAny(options.type, ended.type) && IsOrAny(options.states, state)) told(update);
  }
  return absl::OkStatus();
}

std::shared_ptr<void> FakeClient::Subscribe(const std::string& queue, const SubscribeOptions& options,
                                            SubscribeCallback told) {
  const auto subscription = std::make_shared<Subscription>(Subscription{queue, options, std::move(told)});
  {
    MutexLock lock(mu_);
    std::erase_if(subscriptions_, [](const auto& weak) { return weak.expired(); });
    subscriptions_.push_back(subscription);
  }
  subscription->told(SubscriptionUpdate());  // it counts from now on
  return subscription;
}

absl::StatusOr<TaskExplanation> FakeClient::ExplainTask(TaskId id) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const TaskInfo info, InfoLocked(id));
  if (!info.finished() && explanations_.contains(id)) return explanations_[id];
  return TaskExplanation{.state = info.state};
}

void FakeClient::SetExplanation(TaskId id, TaskExplanation explanation) {
  MutexLock lock(mu_);
  explanations_[id] = std::move(explanation);
}

absl::StatusOr<TaskInfo> FakeClient::InfoLocked(TaskId id) const {
  const auto found = tasks_.find(id);
  if (found == tasks_.end()) return absl::NotFoundError("task " + id.ToString() + " not found");
  return found->second.Tell();
}

absl::StatusOr<TaskInfo> FakeClient::WaitTask(TaskId id, absl::Duration timeout) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const absl::Duration deadline = ElapsedNow() + timeout;
  MutexLock lock(mu_);
  absl::StatusOr<TaskInfo> info = InfoLocked(id);
  while (info.ok() && !info->finished() && ElapsedNow() < deadline) {
    changed_.WaitFor(mu_, deadline - ElapsedNow());
    info = InfoLocked(id);
  }
  return info;
}

void FakeClient::WaitAsync(TaskId id, absl::Duration timeout, WaitCallback done) {
  absl::StatusOr<TaskInfo> info;
  {
    MutexLock lock(mu_);
    info = InfoLocked(id);
    if (info.ok() && !info->finished() && timeout > absl::ZeroDuration()) {
      return tasks_[id].waiters.push_back(std::move(done));
    }
  }
  CallbackScope scope;
  done(std::move(info));
}

absl::StatusOr<TaskInfo> FakeClient::GetTask(TaskId id, bool include_payload) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(TaskInfo info, InfoLocked(id));
  if (!include_payload) info.payload.clear();
  return info;
}

absl::StatusOr<TaskLog> FakeClient::ListTaskLogLines(TaskId id, uint64_t after_position) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  MutexLock lock(mu_);
  RETURN_IF_ERROR(InfoLocked(id).status());
  const std::vector<TaskLogLine>& lines = tasks_[id].log_lines;
  TaskLog log;
  log.last_position = lines.size();
  for (uint64_t i = after_position; i < lines.size(); ++i) log.lines.push_back(lines[i]);
  return log;
}

void FakeClient::AddLogLine(TaskId id, std::string text) {
  MutexLock lock(mu_);
  Known& known = tasks_[id];
  known.log_lines.push_back({WallNow(), std::max(known.info.attempt, 1), std::move(text)});
}

void FakeClient::AddOutput(TaskId id, std::string json, std::string step) {
  MutexLock lock(mu_);
  std::vector<TaskStreamEvent>& output = tasks_[id].output;
  output.push_back({.position = output.size() + 1, .json = std::move(json), .step = std::move(step)});
  changed_.SignalAll();
}

absl::Status FakeClient::Stream(TaskId id, const TaskStreamCallback& visit, const TaskStreamOptions& options) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const absl::Duration deadline = ElapsedNow() + options.timeout;
  const std::stop_callback on_stop(options.stop, [this] {
    MutexLock lock(mu_);
    changed_.SignalAll();
  });
  for (uint64_t after = options.after;; ++after) {
    ASSIGN_OR_RETURN(const std::optional<TaskStreamEvent> event, AwaitEvent(id, after, options, deadline));
    if (!event) return absl::OkStatus();
    if (event->kind == TaskStreamEvent::Kind::kEnd) return visit(*event);
    RETURN_IF_ERROR(visit(*event));
  }
}

absl::StatusOr<std::optional<TaskStreamEvent>> FakeClient::AwaitEvent(TaskId id, uint64_t after,
                                                                      const TaskStreamOptions& options,
                                                                      absl::Duration deadline) {
  MutexLock lock(mu_);
  while (!options.stop.stop_requested()) {
    ASSIGN_OR_RETURN(TaskInfo info, InfoLocked(id));
    if (after > info.output_entries) return absl::OutOfRangeError("the position is beyond the end of the stream");
    if (after < info.output_entries) return std::optional(tasks_[id].output[after]);
    if (info.finished()) {
      info.payload.clear();
      return std::optional(TaskStreamEvent{
          .kind = TaskStreamEvent::Kind::kEnd, .position = after, .task = std::make_shared<TaskInfo>(std::move(info))});
    }
    if (options.stored_only) return std::optional<TaskStreamEvent>();
    if (ElapsedNow() >= deadline) return absl::DeadlineExceededError("the stream did not end within the timeout");
    changed_.WaitFor(mu_, deadline - ElapsedNow());
  }
  return absl::CancelledError("a stop of the stream was requested");
}

std::shared_ptr<void> FakeClient::Watch(TaskId id, WatchCallback changed) {
  absl::StatusOr<TaskInfo> info;
  {
    MutexLock lock(mu_);
    info = InfoLocked(id);
  }
  if (info.ok()) info->payload.clear();
  changed(std::move(info));
  return nullptr;
}

absl::StatusOr<std::vector<TaskId>> FakeClient::Find(const TaskFilter& filter, bool all_queues) const {
  if (filter.start_create_time || filter.end_create_time || !filter.error.empty() || !filter.where.empty() ||
      !filter.text.empty()) {
    return absl::UnimplementedError(
        "FakeClient filters only by queue, states, type, tag, keys and group; use penstock::test_broker");
  }
  MutexLock lock(mu_);
  std::vector<TaskId> found;
  for (const auto& [id, known] : tasks_) {
    const TaskInfo info = known.Tell();
    const bool tagged =
        filter.tag.empty() || std::find(info.tags.begin(), info.tags.end(), filter.tag) != info.tags.end();
    // A fake runs no steps, so none of its tasks has a parent.
    if (filter.parent || filter.stopped || !filter.release.empty() || (filter.workflows && !info.is_workflow)) continue;
    if (!filter.worker.empty() && info.worker != filter.worker) continue;
    if ((all_queues || info.queue == filter.queue) && IsOrAny(filter.states, info.state) &&
        IsOrAny(filter.type, info.type) && tagged && IsOrAny(filter.key, info.key) &&
        IsOrAny(filter.group, info.group) && IsOrAny(filter.unique_key, info.unique_key)) {
      found.push_back(id);
    }
  }
  return found;
}

absl::StatusOr<TaskPage> FakeClient::ListTasks(const TaskFilter& filter, int page_size, const std::string& page_token) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  const bool newest_first = filter.queue.empty();
  ASSIGN_OR_RETURN(std::vector<TaskId> found, Find(filter, /*all_queues=*/newest_first));
  if (newest_first) std::reverse(found.begin(), found.end());
  TaskPage page;
  MutexLock lock(mu_);
  for (TaskId id : found) {
    if (!page_token.empty() && (newest_first ? id.ToString() >= page_token : id.ToString() <= page_token)) continue;
    if (static_cast<int>(page.tasks.size()) == page_size) {
      page.next_page_token = page.tasks.back().id.ToString();
      break;
    }
    ASSIGN_OR_RETURN(TaskInfo info, InfoLocked(id));
    info.payload.clear();
    info.result.clear();
    info.attempts.clear();
    info.files.clear();
    page.tasks.push_back(std::move(info));
  }
  return page;
}

absl::Status FakeClient::RetryTask(TaskId id) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const TaskInfo before, InfoLocked(id));
  if (before.state != TaskState::kDead) return absl::FailedPreconditionError("the task is not dead");
  TaskInfo& info = tasks_[id].info;
  info.state = TaskState::kAvailable;
  info.dead_reason.clear();
  info.end_time.reset();
  return absl::OkStatus();
}

absl::StatusOr<TaskId> FakeClient::RerunTask(TaskId id) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  NewTask again;
  {
    MutexLock lock(mu_);
    ASSIGN_OR_RETURN(const TaskInfo info, InfoLocked(id));
    if (!info.finished()) return absl::FailedPreconditionError("the task is not finished");
    again = tasks_[id].task;
  }
  again.options.run_time.reset();
  again.options.delay = absl::ZeroDuration();
  again.options.expire_time.reset();
  if (again.options.unique_window > absl::ZeroDuration()) {
    again.options.unique_key.clear();
    again.options.unique_window = absl::ZeroDuration();
  }
  again.options.unique_conflict = UniqueConflict::kKeep;
  again.options.headers["penstock-rerun-of"] = id.ToString();
  ASSIGN_OR_RETURN(const std::vector<EnqueueResult> results, Add({std::move(again)}));
  if (results.front().duplicate) return absl::AlreadyExistsError("another task has its unique key");
  return results.front().id;
}

absl::StatusOr<ChangedTask> FakeClient::UpdateTask(TaskId id, const TaskChange& change) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  v1::UpdateTaskRequest request;  // refuses what the real client would
  RETURN_IF_ERROR(FillUpdate(id, change, &request));
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const TaskInfo before, InfoLocked(id));
  if (before.finished()) return absl::FailedPreconditionError("the task is finished");
  if (change.release) return absl::UnimplementedError("FakeClient has no releases; use TestBroker");
  if (change.revision.value_or(before.revision) != before.revision) {
    return absl::AbortedError("the task is at revision " + std::to_string(before.revision));
  }
  if (change.queue.value_or(before.queue) != before.queue) RETURN_IF_ERROR(queues_.Admit(*change.queue));
  auto& [task, info, log_lines, waiters, output] = tasks_[id];
  RETURN_IF_ERROR(MergeChange(change, &task));
  if (change.run_time || change.delay) info.run_time = RunTimeOf(task.options);
  return ChangedTask{++info.revision, info.run_time.value_or(WallNow())};
}

absl::Status FakeClient::DeleteTask(TaskId id) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  return Forget(id);
}

absl::StatusOr<DeleteTaskResult> FakeClient::DeleteTaskById(TaskId id, const DeleteTaskOptions& options) {
  RETURN_IF_ERROR(options.dry_run ? GetTask(id).status() : DeleteTask(id));
  return DeleteTaskResult{.deleted = 1};
}

absl::StatusOr<DeleteTaskResult> FakeClient::DeleteTasksByKey(const std::string& queue, const std::string& unique_key,
                                                              const DeleteTaskOptions& options) {
  ASSIGN_OR_RETURN(const auto tasks, FindAllByKey({queue, unique_key, options.type, options.group}));
  for (const TaskInfo& task : tasks) RETURN_IF_ERROR(DeleteTaskById(task.id, options).status());
  return DeleteTaskResult{.deleted = tasks.size()};
}

absl::StatusOr<TaskId> FakeClient::FindTaskByKey(const std::string& queue, const std::string& unique_key) {
  return FindTask({queue, unique_key});
}

absl::StatusOr<TaskId> FakeClient::FindTask(const UniqueKeyHolder& key, std::optional<absl::Duration>) {
  ASSIGN_OR_RETURN(const std::vector<TaskInfo> tasks, FindAllByKey(key));
  TaskId found = tasks.back().id;
  for (const TaskInfo& task : tasks) {
    if (task.type != tasks.front().type || task.group != tasks.front().group) {
      return absl::FailedPreconditionError("the unique key is ambiguous in queue " + key.queue +
                                           "; choose a task by its type and group");
    }
    if (task.state == TaskState::kAvailable) found = task.id;
  }
  return found;
}

absl::StatusOr<std::vector<TaskInfo>> FakeClient::FindAllByKey(const UniqueKeyHolder& key) const {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  RETURN_IF_ERROR(key_lookup::Validate(key.queue, key.unique_key));
  MutexLock lock(mu_);
  std::vector<TaskInfo> tasks;
  for (const auto& [id, known] : tasks_) {
    TaskInfo info = known.Tell();
    if (info.queue == key.queue && info.unique_key == key.unique_key && IsOrAny(key.type, info.type) &&
        (!key.group || *key.group == info.group)) {
      tasks.push_back(std::move(info));
    }
  }
  if (tasks.empty()) return absl::NotFoundError("queue " + key.queue + " has no task with this unique key");
  return tasks;
}

absl::Status FakeClient::Forget(TaskId id) {
  std::vector<WaitCallback> waiters;
  {
    MutexLock lock(mu_);
    RETURN_IF_ERROR(InfoLocked(id).status());
    waiters.swap(tasks_[id].waiters);
    tasks_.erase(id);
  }
  changed_.SignalAll();
  CallbackScope scope;
  for (const WaitCallback& done : waiters) done(absl::NotFoundError("the task was deleted"));
  return absl::OkStatus();
}

}  // namespace penstock
