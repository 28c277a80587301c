#include "worker/worker.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <thread>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "client/middleware/apply.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "worker/broker_session.h"
#include "worker/exception_message.h"
#include "worker/executor.h"
#include "worker/handler_run.h"
#include "worker/hooks/dead_event.h"
#include "worker/monitoring/metrics.h"
#include "worker/periodic/upserter.h"
#include "worker/stop_signals.h"
#include "worker/worker_peer.h"

namespace penstock {

// Everything that the application specifies. Test helpers copy it.
struct WorkerDefinition {
  WorkerOptions options;
  bool has_explicit_queues = false;
  std::map<std::string, RawHandler> handlers;
  std::map<std::string, Executor::Batch> batches;
  std::map<std::string, int> type_limits;  // of both; 0: none
  std::map<std::string, absl::Duration> end_graces;
  std::vector<Middleware> middleware;
  std::vector<NewSchedule> periodic;
  absl::Status registration;  // the first mistake
};

struct Worker::Parts : WorkerDefinition {
  internal::WorkerPeer::ObserverWrapper wrap_observer;  // only in tests
  std::shared_ptr<BrokerSession> session;
  std::unique_ptr<Executor> executor;
  // Set last by Start; the session and the executor live from then on.
  std::atomic<bool> started = false;
  bool owns_process = false;
  std::shared_ptr<worker_hooks::Runner> hook_runner;
  std::unique_ptr<periodic::Upserter> upserter;  // null without periodic tasks
  std::atomic<bool> starting = false;
  std::stop_source cancel_start;
  Mutex start_mu;  // held during Start
  absl::Status start_status ABSL_GUARDED_BY(start_mu);
  Mutex finish_mu;
  bool finished ABSL_GUARDED_BY(finish_mu) = false;

  BrokerSession::Declarations Declarations() const;
  absl::Status RunStartHook() const;
  void RunStopHook() const {
    if (options.hooks.on_stop) hook_runner->Call("on_stop", options.hooks.on_stop);
  }

  // Whether the type may be registered.
  bool Admit(const std::string& type, int max_concurrency);
  // Notes the first mistake.
  bool Refuse(std::string_view field, std::string_view problem) {
    if (registration.ok()) registration = InvalidField(field, problem);
    return false;
  }
};

namespace {

// As many as the broker's limits.tasks_per_worker gives one worker by default.
constexpr int kTasksMax = 1'000;

// Start waits this long for the periodic tasks, so that their schedules usually exist when it returns.
constexpr absl::Duration kUpsertWait = absl::Seconds(1);
// Failure hooks get at least this long after the drain.
constexpr absl::Duration kHookGrace = absl::Seconds(5);

// For the worker's own calls. Stop waits for them, so their timeout is short.
ClientOptions ToClientOptions(const WorkerOptions& options) {
  return {.broker = options.broker,
          .timeout = absl::Seconds(4),
          .ca_file = options.ca_file,
          .cert_file = options.cert_file,
          .key_file = options.key_file,
          .token = options.token,
          .token_file = options.token_file,
          .server_name = options.server_name,
          .tls = options.tls};
}

}  // namespace

Worker::Worker(WorkerOptions options) : parts_(std::make_unique<Parts>()) {
  parts_->has_explicit_queues = !options.queues.empty();
  parts_->options = std::move(options);
}

Worker::~Worker() { Stop(); }

bool Worker::Parts::Admit(const std::string& type, int max_concurrency) {
  if (const std::string wrong = ProblemOfName(type); !wrong.empty()) return Refuse("type", wrong);
  if (type_limits.contains(type)) return Refuse("type", type + " is registered twice");
  if (max_concurrency < 0 || max_concurrency > 10'000) {
    return Refuse("max_concurrency", "for type " + type + " must be 0 to 10,000");
  }
  if (started) return Refuse("type", type + " must be registered before the worker starts");
  type_limits[type] = max_concurrency;
  return true;
}

void Worker::RegisterRaw(std::string type, RawHandler handler, HandlerOptions options) {
  if (!parts_->Admit(type, options.max_concurrency)) return;
  if (options.end_grace > absl::ZeroDuration()) parts_->end_graces[type] = options.end_grace;
  parts_->handlers[std::move(type)] = std::move(handler);
}

void Worker::RegisterRawBatch(std::string type, RawBatchHandler handler, BatchOptions options) {
  if (!parts_->Admit(type, options.max_concurrency)) return;
  const int slots = options.max_concurrency > 0 ? std::min(options.max_concurrency, parts_->options.concurrency)
                                                : parts_->options.concurrency;
  if (options.max_size < 0 || options.max_size > slots) {
    parts_->Refuse("max_size",
                   fmt::format("for type {} must be 1 to its concurrency ({}), or 0 for that maximum, got {}. "
                               "Raise concurrency for larger batches",
                               type, slots, options.max_size));
    return;
  }
  if (options.max_wait < absl::ZeroDuration() || options.max_wait > absl::Seconds(10)) {
    parts_->Refuse("max_wait", "for type " + type + " must be 0 to 10 s");
    return;
  }
  if (options.max_size == 0) options.max_size = slots;
  parts_->batches[std::move(type)] = {std::move(handler), options};
}

void Worker::DeclareQueue(const std::string& queue) {
  std::vector<std::string>& queues = parts_->options.queues;
  if (parts_->started || queue.empty() || std::find(queues.begin(), queues.end(), queue) != queues.end()) return;
  if (!parts_->has_explicit_queues) queues.push_back(queue);
}

void Worker::Use(Middleware middleware) { parts_->middleware.push_back(std::move(middleware)); }

void Worker::Periodic(NewSchedule schedule) {
  if (schedule.name.empty()) schedule.name = schedule.task.queue + "/" + schedule.task.type;
  if (parts_->starting || parts_->started) {
    return LogFor("worker").error("a periodic task is ignored; declare it before Start schedule={}", schedule.name);
  }
  parts_->periodic.push_back(std::move(schedule));
}

void Worker::OnDeadEvent(const std::string& queue, DeadEventHook hook) {
  if (parts_->starting || parts_->started)
    return LogFor("worker").error("OnDeadEvent is ignored; call it before Start");
  RegisterRaw(worker_hooks::kDeadEventType, worker_hooks::DeadEventHandler(std::move(hook)));
  std::vector<std::string>& queues = parts_->options.queues;
  if (std::find(queues.begin(), queues.end(), queue) == queues.end()) queues.push_back(queue);
}

BrokerSession::Declarations Worker::Parts::Declarations() const {
  BrokerSession::Declarations declarations;
  for (const NewSchedule& schedule : periodic) declarations.schedules.push_back(schedule.name);
  if (!options.hooks.on_failed && !options.hooks.on_dead) return declarations;
  const auto get_task = [connection = ToClientOptions(options)](TaskId id) -> absl::StatusOr<TaskInfo> {
    ASSIGN_OR_RETURN(const std::unique_ptr<Client> client, Client::Connect(connection));
    return client->GetTask(id);
  };
  declarations.hook_runner = hook_runner;
  declarations.failure_hooks = std::make_shared<worker_hooks::FailureHooks>(
      worker_hooks::FailureHooks{options.hooks.on_failed, options.hooks.on_dead, get_task});
  return declarations;
}

absl::Status Worker::Parts::RunStartHook() const {
  try {
    return options.hooks.on_start ? options.hooks.on_start(cancel_start.get_token()) : absl::OkStatus();
  } catch (...) {
    return absl::UnknownError(internal::ExceptionMessage(std::current_exception()));
  }
}

absl::Status Worker::Start() {
  if (parts_->started) return absl::FailedPreconditionError("the worker has already been started");
  {
    MutexLock lock(parts_->start_mu);
    parts_->start_status = StartSession();
    RETURN_IF_ERROR(parts_->start_status);
  }
  if (parts_->cancel_start.stop_requested()) Stop();
  return absl::OkStatus();
}

absl::Status Worker::StartSession() {
  RETURN_IF_ERROR(parts_->options.Validate());
  parts_->options.retiring = internal::ResolveRetiring(parts_->options).value();
  RETURN_IF_ERROR(parts_->registration);
  if (parts_->type_limits.empty() || parts_->type_limits.size() > 1'000) {
    return InvalidField("types", "register 1 to 1,000 handlers");
  }
  const WorkerOptions& options = parts_->options;
  RETURN_IF_ERROR(periodic::Validate(parts_->periodic));
  if (parts_->cancel_start.stop_requested()) return absl::OkStatus();
  parts_->starting = true;
  const absl::Cleanup end_start = [this] { parts_->starting = false; };
  if (const absl::Status status = parts_->RunStartHook(); !status.ok()) {
    const bool stopped = absl::IsCancelled(status) && parts_->cancel_start.stop_requested();
    return stopped ? absl::OkStatus() : Annotate(status, "the on_start hook failed");
  }
  parts_->hook_runner = std::make_shared<worker_hooks::Runner>(options.concurrency);
  absl::Cleanup undo_start = [this] {
    parts_->upserter.reset();
    parts_->RunStopHook();
  };
  RETURN_IF_ERROR(parts_->registration);  // on_start may have registered handlers
  if (parts_->cancel_start.stop_requested()) return absl::OkStatus();
  if (!parts_->periodic.empty()) {
    ASSIGN_OR_RETURN(parts_->upserter, periodic::Upserter::Start(ToClientOptions(options), parts_->periodic));
    parts_->upserter->Await(kUpsertWait);
  }
  WorkerCore::Options core;
  core.concurrency = options.concurrency;
  core.prefetch = options.prefetch >= 0 ? options.prefetch : std::min(options.concurrency, 64);
  core.type_limits = parts_->type_limits;
  std::erase_if(core.type_limits, [](const auto& type) { return type.second == 0; });
  core.end_graces = parts_->end_graces;
  std::map<std::string, RawHandler> handlers;
  for (const auto& [type, handler] : parts_->handlers) handlers[type] = WrapHandler(handler, parts_->middleware);
  std::map<std::string, Executor::Batch> batches;
  for (const auto& [type, batch] : parts_->batches) {
    batches[type] = {WrapBatch(batch.handler, parts_->middleware), batch.options};
    core.batch_waits[type] = batch.options.max_wait;
    // The next batch gathers while one runs.
    if (options.prefetch < 0) {
      core.prefetch = std::max(core.prefetch, std::min(batch.options.max_size, kTasksMax - options.concurrency));
    }
  }
  core.prefetch_most = options.prefetch >= 0 ? core.prefetch : std::max(core.prefetch, kTasksMax - options.concurrency);
  core.release_prefetched = options.prefetch < 0;
  core.max_stuck = options.max_stuck >= 0 ? options.max_stuck : options.concurrency;
  core.lease = options.lease;
  core.reconnect_min = options.reconnect_min;
  core.reconnect_max = options.reconnect_max;
  auto session = std::make_shared<BrokerSession>(options, std::move(core), parts_->type_limits, parts_->Declarations());
  std::shared_ptr<Executor::Observer> observer = session;
  if (parts_->wrap_observer) observer = parts_->wrap_observer(session);
  auto executor = std::make_unique<Executor>(options.concurrency, std::move(handlers), observer, std::move(batches));
  RETURN_IF_ERROR(session->Start(executor.get()));
  parts_->session = std::move(session);
  parts_->executor = std::move(executor);
  if (parts_->upserter != nullptr) {
    parts_->upserter->SetErrorHandler([this](const absl::Status& error) { parts_->session->Abort(error); });
  }
  std::move(undo_start).Cancel();
  parts_->started = true;
  return absl::OkStatus();
}

void Worker::Drain() {
  if (parts_->starting) parts_->cancel_start.request_stop();
  if (parts_->started) parts_->session->Drain();
}

void Worker::Stop() {
  parts_->cancel_start.request_stop();
  if (!parts_->started) return;
  const absl::Duration deadline = ElapsedNow() + parts_->options.drain_grace;
  parts_->session->Stop(parts_->options.drain_grace);
  parts_->executor->Stop();
  // A hook cannot wait for itself. Run or the destructor does the rest.
  if (parts_->hook_runner->InsideHook()) return;
  MutexLock lock(parts_->finish_mu);
  if (std::exchange(parts_->finished, true)) return;
  if (parts_->upserter != nullptr) parts_->upserter->Stop();
  parts_->hook_runner->Close(std::max(deadline - ElapsedNow(), kHookGrace));
  parts_->RunStopHook();
}

absl::Status Worker::Wait() {
  {
    MutexLock lock(parts_->start_mu);
    if (!parts_->started) return parts_->start_status;
  }
  return parts_->session->Wait();
}

int Worker::running() const { return health().running; }

WorkerHealth Worker::health() const { return parts_->started ? parts_->session->health() : WorkerHealth(); }

std::string Worker::metrics() const {
  monitoring::WorkerMetrics snapshot = parts_->started ? parts_->session->metrics() : monitoring::WorkerMetrics();
  snapshot.slots = parts_->options.concurrency;
  for (const auto& [type, limit] : parts_->type_limits) snapshot.attempts.try_emplace(type);
  return monitoring::FormatMetrics(snapshot);
}

absl::Status Worker::RunAsMain() {
  parts_->owns_process = true;
  return Run();
}

absl::Status Worker::Run() {
  StopSignals signals;
  RETURN_IF_ERROR(signals.Install(parts_->owns_process));
  // A start hook runs on the waiter's thread, so that a signal can interrupt it.
  const bool start_later = parts_->options.hooks.on_start && !parts_->started;
  absl::Status status = start_later ? absl::OkStatus() : Start();
  if (status.ok()) {
    std::thread waiter([&] {
      if (start_later) status = Start();
      if (status.ok()) status = Wait();
      if (parts_->started) Stop();  // after a failed start, Run can be called again
      signals.Wake();
    });
    bool interrupted = false;
    if (const int number = signals.Next(); number != 0) {
      LogFor("worker").info("signal {}; draining running={}", number, running());
      parts_->cancel_start.request_stop();
      std::thread stopper([this] { Stop(); });
      interrupted = signals.Next() != 0;
      if (interrupted && parts_->started) {
        parts_->session->Interrupt();
        parts_->hook_runner->Interrupt();
      }
      stopper.join();
    }
    waiter.join();
    if (interrupted) status = absl::CancelledError("a second signal interrupted the graceful shutdown");
  }
  return status;
}

std::unique_ptr<Worker> internal::WorkerPeer::Copy(const Worker& worker, ObserverWrapper wrap) {
  auto copy = std::make_unique<Worker>(worker.parts_->options);
  static_cast<WorkerDefinition&>(*copy->parts_) = *worker.parts_;
  copy->parts_->wrap_observer = std::move(wrap);
  return copy;
}

WorkerOptions& internal::WorkerPeer::options(Worker& worker) { return worker.parts_->options; }

Executor& internal::WorkerPeer::executor(Worker& worker) { return *worker.parts_->executor; }

bool internal::WorkerPeer::IsIdle(const Worker& worker) {
  const Worker::Parts& parts = *worker.parts_;
  if (parts.upserter != nullptr && !parts.upserter->Await(absl::ZeroDuration())) return false;
  // In this order, because an acknowledgement can post a hook.
  return parts.session->PollIdle() && parts.hook_runner->idle();
}

}  // namespace penstock
