#include "worker/broker_session.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/call_status.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "common/grpc/grpc_threads.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/frame_convert.h"

namespace penstock {
namespace {

constexpr size_t kFrameBytes = 1 << 20;
// Handlers that were cancelled get this long before their tasks are handed back.
constexpr absl::Duration kAfterCancel = absl::Seconds(1);
// At the end: for the last outcomes to be acknowledged (the broker may be away), and for the goodbye to be answered.
constexpr absl::Duration kFlush = absl::Seconds(5);
constexpr absl::Duration kGoodbye = absl::Seconds(2);
// The keeper sleeps at least so long, for a write may be under way; and at most so long, for KeepGrpcAwake.
constexpr absl::Duration kKeeperMin = absl::Milliseconds(5);
constexpr absl::Duration kKeeperMax = absl::Milliseconds(400);
// While tasks start. At most the core's delay for reporting a start, or each start would have to wake the keeper.
constexpr absl::Duration kKeeperActive = absl::Milliseconds(100);
// After this many quick runs, the stream need not be polled during the next one. The core then delays start reports.
constexpr int kQuickRuns = 16;
constexpr absl::Duration kQuickRun = absl::Milliseconds(1);
// If that run is slow after all, polling resumes after this time. The background thread wakes up that often to check.
constexpr absl::Duration kMaxUnattended = absl::Milliseconds(50);

// The configuration of the worker or the broker has to change before a Hello can succeed.
bool IsRejection(const absl::Status& status) {
  return absl::IsInvalidArgument(status) || absl::IsUnauthenticated(status) || absl::IsPermissionDenied(status) ||
         absl::IsUnimplemented(status) || IsBrokerOlder(status);
}

std::vector<TaskId> ToIds(const google::protobuf::RepeatedPtrField<std::string>& texts) {
  std::vector<TaskId> ids;
  for (const std::string& text : texts) ids.push_back(TaskId::Parse(text).value_or(TaskId()));
  return ids;
}

}  // namespace

BrokerSession::BrokerSession(const WorkerOptions& options, WorkerCore::Options core_options,
                             std::map<std::string, int> types, Declarations declarations)
    : options_(options),
      types_(std::move(types)),
      declarations_(std::move(declarations)),
      core_(std::move(core_options)),
      rpc_(mu_, *this, response_, kMaxUnattended) {}

BrokerSession::~BrokerSession() = default;

absl::Status BrokerSession::Start(Executor* executor) {
  executor_ = executor;
  ChannelOptions connection;
  connection.broker = options_.broker;
  connection.reconnect_max = options_.reconnect_max;
  connection.tls = {{"ca_file or tls.ca", options_.ca_file},
                    {"cert_file or tls.cert", options_.cert_file},
                    {"key_file or tls.key", options_.key_file},
                    options_.server_name,
                    options_.tls};
  connection.token = options_.token;
  connection.token_file = options_.token_file;
  ASSIGN_OR_RETURN(route_, Route::Open(std::move(connection)));
  step_transport_ = std::make_unique<steps::GrpcTransport>(route_);
  output_sender_ = std::make_unique<worker_output::Sender>(*step_transport_);
  cost_reporter_ = std::make_unique<worker_output::CostReporter>(*step_transport_);
  {
    MutexLock lock(mu_);
    Connect();
  }
  keeper_ = std::thread([this] { Keep(); });
  return absl::OkStatus();
}

// --- the stream ---

void BrokerSession::Connect() {
  unanswered_ = false;
  welcomed_ = false;
  attempt_ = route_->Current();
  // The core says how long to wait between attempts; gRPC would wait for longer by itself.
  grpc::experimental::ChannelResetConnectionBackoff(&attempt_->channel());
  context_ = std::make_unique<MonitoredContext>(attempt_->monitor());
  route_->PrepareStream(context_.get());
  const absl::Status started = rpc_.Start(*attempt_.way, "/penstock.v1.WorkerService/Work", *context_);
  if (!started.ok()) {
    context_.reset();
    return ScheduleReconnect(started, /*was_connected=*/false);
  }
  request_.Clear();
  FillHello(options_, types_, session_id_, core_.Held(), request_.mutable_hello());
  v1::DeclaredSchedules* const declared = request_.mutable_hello()->mutable_declared_schedules();
  for (const std::string& name : declarations_.schedules) declared->add_names(name);
  writing_ = true;
  rpc_.Write(request_);
  core_.OnHello(ElapsedNow());
}

void BrokerSession::WriteNext(bool flush) {
  if (!rpc_.writable() || !welcomed_) return;
  if (writing_) {
    // Only polling completes the write, and reports must not wait for a handler to return.
    if (rpc_.paused() && core_.running() > 0 && core_.WantsFrame(ElapsedNow())) rpc_.Resume();
    return;
  }
  const absl::Duration now = ElapsedNow();
  if (core_.WantsFrame(now)) {
    request_.Clear();
    const WorkerCore::Frame frame = core_.BuildFrame(now, kFrameBytes);
    FillRequest(frame, core_.limits().result, &request_);
    for (size_t i = 0; i < frame.outcomes.size(); ++i) {
      if (const auto& hooks = frame.outcomes[i]->hooks) hooks->OnSent(request_.outcomes(static_cast<int>(i)));
    }
    flushed_ = false;
  } else if ((flush || core_.has_announced_starts()) && !flushed_) {
    // The broker holds back acknowledgements unless the latest request is empty.
    request_.Clear();
    flushed_ = true;
  } else if (goodbye_) {
    goodbye_ = false;
    request_.Clear();
    request_.set_goodbye(true);
  } else {
    return;
  }
  writing_ = true;
  rpc_.Write(request_);
}

void BrokerSession::OnWriteDone(bool ok) {
  writing_ = false;
  if (ok) WriteNext();
}

void BrokerSession::OnInitialMetadata() { route_->OnResponse(attempt_, *context_); }

void BrokerSession::ChoosePoller() {
  // Other slots need tasks while a handler runs, and a backlog needs credit to be sent meanwhile.
  const bool alternates = options_.concurrency == 1 && core_.running() == 0 && core_.held() <= 2;
  if (alternates && quick_runs_ == kQuickRuns && !core_.draining()) {
    rpc_.Pause();
  } else {
    rpc_.Resume();
  }
}

void BrokerSession::OnRead() {
  mu_.Unlock();
  std::vector<TaskDelivery> tasks;
  std::vector<WorkerCore::Cancel> cancels;
  tasks.reserve(static_cast<size_t>(response_.deliveries_size()));
  for (v1::Delivery& delivery : *response_.mutable_deliveries()) tasks.push_back(ToDelivery(&delivery));
  for (v1::DeadTask& dead : *response_.mutable_dead_tasks()) {
    worker_hooks::PostDeath(*declarations_.hook_runner, declarations_.failure_hooks, ToDelivery(dead.mutable_task()),
                            {dead.error().type(), dead.error().message(), dead.error().detail()});
  }
  {
    MutexLock lock(mu_);
    if (response_.has_welcome()) TakeWelcome(response_.welcome(), &cancels);
    const absl::Duration now = ElapsedNow();
    std::erase_if(tasks, [&](const TaskDelivery& task)
                             ABSL_NO_THREAD_SAFETY_ANALYSIS { return !core_.OnDelivery(task, now, &cancels); });
    for (const v1::Refusal& refusal : response_.refusals()) TakeRefusal(refusal, &cancels);
    if (response_.acknowledged_frame() != 0) core_.OnAcknowledged(response_.acknowledged_frame());
    for (TaskId task : ToIds(response_.cancelled_task_ids())) {
      if (auto cancel = core_.OnCancelled(task)) cancels.push_back(*cancel);
    }
    if (response_.drain() && !std::exchange(asked_to_drain_, true)) {
      LogFor("worker").info("drain requested running={}", core_.running());
      DrainLocked();
    }
    acknowledged_.SignalAll();
    if (!tasks.empty()) ChoosePoller();
    if (core_.NextDeadline() < keeper_wakes_at_) keeper_due_.Signal();
    WriteNext();
    if (core_.draining()) changed_.SignalAll();
  }
  // After the lock, and before what they name may be delivered again: reads are one after the other.
  CancelAll(cancels);
  if (!tasks.empty()) executor_->Submit(std::move(tasks));
  mu_.Lock();
}

void BrokerSession::TakeWelcome(const v1::Welcome& welcome, std::vector<WorkerCore::Cancel>* cancels) {
  session_id_ = welcome.session_id();
  core_.SetLimits(ToLimits(welcome, core_.limits()));
  step_transport_->set_message_bytes_max(core_.limits().message);
  result_bytes_max_ = core_.limits().result;
  const std::vector<TaskId> lost = ToIds(welcome.lost_task_ids());
  // Others of them are finished: only their acknowledgement has not come.
  const auto lost_count = std::count_if(
      lost.begin(), lost.end(), [this](TaskId task) ABSL_NO_THREAD_SAFETY_ANALYSIS { return core_.Holds(task); });
  *cancels = core_.OnWelcome(welcome.resumed(), FromProto(welcome.lease()), lost, ToIds(welcome.cancelled_task_ids()),
                             ElapsedNow());
  welcomed_ = true;
  goodbye_ = leaving_;
  if (std::exchange(ever_welcomed_, true)) ++reconnects_;
  away_reasons_.clear();
  LogFor("worker").info("connected broker={} resumed={} lost={}", attempt_->broker(), welcome.resumed(), lost_count);
  keeper_due_.Signal();
}

void BrokerSession::TakeRefusal(const v1::Refusal& refusal, std::vector<WorkerCore::Cancel>* cancels) {
  const TaskId task = TaskId::Parse(refusal.task_id()).value_or(TaskId());
  if (auto* hooks = core_.HooksOfSent(task, refusal.fencing_token())) hooks->OnRefused(refusal);
  if (refusal.reason() == v1::Refusal::REASON_INVALID) {
    if (!core_.OnRefused(task, refusal.fencing_token(), monitoring::AttemptOutcome::kFailed, refusal.message(),
                         refusal.permanent())) {
      LogFor("worker").error("report rejected task={} problem=\"{}\"", refusal.task_id(), refusal.message());
    }
  } else if (refusal.reason() == v1::Refusal::REASON_STALE_LEASE) {
    core_.OnRefused(task, refusal.fencing_token(), monitoring::AttemptOutcome::kLost);
  }
  const bool start_refused = core_.AwaitsAcknowledgement(task, refusal.fencing_token());
  if (refusal.reason() != v1::Refusal::REASON_STALE_LEASE && !start_refused) return;
  if (auto cancel = core_.OnStale(task, refusal.fencing_token(), ElapsedNow())) cancels->push_back(*cancel);
}

void BrokerSession::OnDone(const grpc::Status& result) {
  absl::Status status = unanswered_ ? absl::DeadlineExceededError("no response") : CallStatus(result);
  if (attempt_->moved()) status = absl::UnavailableError("it stopped responding and now has another IP address");
  std::vector<WorkerCore::Cancel> cancels;
  context_.reset();
  const bool was_connected = std::exchange(welcomed_, false);
  writing_ = false;
  core_.OnDisconnected();
  // OK answers a goodbye. NOT_FOUND may follow one whose answer was lost.
  if (leaving_ && (status.ok() || absl::IsNotFound(status))) session_id_.clear();
  if (leaving_ && session_id_.empty()) closing_ = true;
  if (absl::IsNotFound(status) && !session_id_.empty()) {
    // The session has ended: what we hold was given to others. A new one begins with the next Hello.
    session_id_.clear();
    cancels = core_.OnSessionLost(ElapsedNow());
    acknowledged_.SignalAll();
    LogFor("worker").warn("session lost broker={} running={}; starting a new one", options_.broker, cancels.size());
  }
  if (!was_connected && IsRejection(status)) {
    OnRejected(status);
  } else if (IsEndedByTokenExpiry(status)) {
    LogFor("worker").info("token expired broker={}; reconnecting", attempt_->broker());
    attempt_->RequireProtocolCheck();  // a load balancer may choose another broker
    reconnect_at_ = ElapsedNow() + core_.NextBackoff(RandomFraction());
  } else {
    ScheduleReconnect(status, was_connected);
  }
  mu_.Unlock();
  CancelAll(cancels);
  mu_.Lock();
  keeper_due_.Signal();
  changed_.SignalAll();
}

void BrokerSession::ScheduleReconnect(const absl::Status& status, bool was_connected) {
  // OK, UNKNOWN, INTERNAL: a proxy has ended the stream.
  const bool is_away = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status) || status.ok() ||
                       absl::IsUnknown(status) || absl::IsInternal(status);
  const Route::Next next = is_away ? route_->OnFailure(attempt_, status) : Route::Next();
  reconnect_at_ = ElapsedNow() + std::min(core_.NextBackoff(RandomFraction()), next.pause_max);
  const std::string reason(ToStd(status.message()));
  const bool is_news = (was_connected || !next.untried) && away_reasons_[attempt_->broker()] != reason;
  if (!closing_ && is_news) {  // once, not at every attempt
    // What is not known yet the next attempt tells.
    const std::optional<absl::Status> why =
        was_connected ? status : attempt_->maker().Explain(status, absl::ZeroDuration());
    if (why) {
      away_reasons_[attempt_->broker()] = reason;
      LogFor("worker").warn("disconnected broker={} reason=\"{}\"; reconnecting", attempt_->broker(),
                            ToStd(why->message()));
    }
  }
}

void BrokerSession::OnRejected(const absl::Status& status) {
  if (!ever_welcomed_) {
    refused_ =
        IsBrokerOlder(status) ? status : Annotate(status, "the broker at " + options_.broker + " rejected this worker");
    return;
  }
  // Each broker has its own access file, so try the next one, but without the short pauses of a failover.
  route_->OnFailure(attempt_, status);
  reconnect_at_ = ElapsedNow() + core_.NextBackoff(RandomFraction());
  const std::string reason = status.ToString();
  if (std::exchange(away_reasons_[attempt_->broker()], reason) != reason) {
    LogFor("worker").error("the broker rejected this worker; retrying broker={} reason=\"{}\"", attempt_->broker(),
                           ToStd(status.message()));
  }
}

void BrokerSession::CancelAll(const std::vector<WorkerCore::Cancel>& cancels) {
  for (const WorkerCore::Cancel& cancel : cancels) executor_->Cancel(cancel.task, cancel.token, cancel.reason);
}

// --- what is due by time ---

void BrokerSession::Keep() {
  while (true) {
    std::vector<WorkerCore::Cancel> cancels;
    KeepGrpcAwake();
    {
      MutexLock lock(mu_);
      if (closing_) return;
      absl::Duration now = ElapsedNow();
      keeper_wakes_at_ =
          std::min(core_.NextDeadline(), now + (std::exchange(active_, false) ? kKeeperActive : kKeeperMax));
      if (context_ == nullptr && refused_.ok()) keeper_wakes_at_ = std::min(keeper_wakes_at_, reconnect_at_);
      keeper_due_.WaitFor(mu_, std::max(keeper_wakes_at_ - now, kKeeperMin));
      rpc_.CatchUp();  // renewals continue while a stop callback blocks the polling thread
      if (closing_) return;
      now = ElapsedNow();
      cancels = core_.OnTime(now);
      for (const WorkerCore::Cancel& cancel : cancels) {
        // Otherwise the attempt has failed, and the core has logged that.
        if (core_.Holds(cancel.task))
          LogFor("worker").warn("attempt timed out task={}; waiting for its handler to stop", cancel.task.ToString());
      }
      HandleStuck(now);
      if (core_.draining()) changed_.SignalAll();
      if (context_ == nullptr && now >= reconnect_at_ && refused_.ok()) Connect();
      if (context_ != nullptr && core_.GiveUpHello(now)) {
        unanswered_ = true;
        context_->TryCancel();
      }
      // So that the metrics count the last completions. An active worker gets its acknowledgements with deliveries.
      WriteNext(/*flush=*/!core_.settled() && !active_);
    }
    CancelAll(cancels);
  }
}

void BrokerSession::HandleStuck(absl::Duration now) {
  for (const auto& [task, token] : core_.ReplaceStuck(now)) {
    LogFor("worker").warn("handler is stuck task={}; replacing its slot", task.ToString());
    executor_->ReplaceSlot(task, token);
  }
  if (!core_.too_many_stuck() || !stuck_error_.ok()) return;
  const std::string cause =
      core_.stuck_type().empty()
          ? fmt::format("more handlers are stuck past their run timeout ({}) than max_stuck allows", core_.stuck())
          : fmt::format("all handlers that the max_concurrency of {} allows are stuck past their timeout",
                        core_.stuck_type());
  stuck_error_ =
      absl::AbortedError(cause + "; restart the process, and make the handlers return when they are cancelled");
  LogFor("worker").error("too many stuck handlers stuck={}; draining", core_.stuck());
  DrainLocked();
}

// --- the handlers' side ---

void BrokerSession::AwaitRecordedStarts(std::span<const TaskDelivery> tasks) {
  quick_runs_ = 0;
  rpc_.Resume();
  for (const TaskDelivery& task : tasks) core_.AnnounceStart(task.id, task.fencing_token);
  WriteNext();
  for (const TaskDelivery& task : tasks) {
    while (core_.AwaitsAcknowledgement(task.id, task.fencing_token)) acknowledged_.Wait(mu_);
  }
}

std::vector<bool> BrokerSession::OnTurn(std::span<Executor::Ended> ended, std::span<const TaskDelivery> next) {
  std::vector<bool> start;
  start.reserve(next.size());
  std::vector<std::shared_ptr<worker_hooks::Attempt>> hooks;  // these copy the payloads, so not under the lock
  if (declarations_.failure_hooks != nullptr) {
    for (const TaskDelivery& task : next) {
      hooks.push_back(
          std::make_shared<worker_hooks::Attempt>(declarations_.hook_runner, declarations_.failure_hooks, task));
    }
  }
  MutexLock lock(mu_);
  absl::Duration now = ElapsedNow();
  for (Executor::Ended& run : ended) {
    core_.OnFinish(run.task, run.token, std::move(run.outcome), now, run.ran);
    quick_runs_ = run.ran < kQuickRun ? std::min(quick_runs_ + 1, kQuickRuns) : 0;
  }
  if (std::any_of(next.begin(), next.end(), [](const auto& task) { return task.attempt >= task.max_attempts; })) {
    AwaitRecordedStarts(next);
    now = ElapsedNow();
  }
  for (const TaskDelivery& task : next) start.push_back(core_.OnStart(task.id, task.fencing_token, now));
  for (size_t i = 0; i < hooks.size(); ++i) {
    if (start[i]) core_.SetHooks(next[i].id, next[i].fencing_token, std::move(hooks[i]));
  }
  if (quick_runs_ < kQuickRuns || (!start.empty() && !start.front())) rpc_.Resume();
  WriteNext();
  active_ |= !next.empty();
  if (!next.empty() && core_.NextDeadline() < keeper_wakes_at_) keeper_due_.Signal();
  if (!ended.empty() && core_.draining()) changed_.SignalAll();
  while (next.empty() && core_.held() == 0 && rpc_.Poll()) {
  }
  return start;
}

void BrokerSession::OnProgress(TaskId task, uint64_t token, double percent, std::string text) {
  MutexLock lock(mu_);
  core_.OnProgress(task, token, percent, std::move(text));
  WriteNext();
}

absl::Status BrokerSession::OnCheckpoint(TaskId task, uint64_t token, std::string checkpoint,
                                         const FollowUpPrefix& follow_ups) {
  MutexLock lock(mu_);
  RETURN_IF_ERROR(core_.OnCheckpoint(task, token, std::move(checkpoint), follow_ups));
  WriteNext();
  return absl::OkStatus();
}

absl::Status BrokerSession::OnOutputCheckpoint(const std::string& checkpoint, const FollowUpPrefix& follow_ups) {
  MutexLock lock(mu_);
  return core_.CheckCheckpoint(checkpoint, follow_ups);
}

void BrokerSession::OnLog(TaskId task, uint64_t token, std::string line) {
  MutexLock lock(mu_);
  core_.OnLog(task, token, WallNow(), std::move(line));
  WriteNext();
}

void BrokerSession::OnLeaseLost(TaskId task, uint64_t token) {
  MutexLock lock(mu_);
  core_.OnStale(task, token, ElapsedNow());  // the caller cancels its own run
}

void BrokerSession::OnAttemptsReset(TaskId task, uint64_t token) {
  MutexLock lock(mu_);
  core_.OnAttemptsReset(task, token);
}

void BrokerSession::OnRunTimeoutRestarted(TaskId task, uint64_t token, absl::Duration timeout) {
  MutexLock lock(mu_);
  core_.RestartRunTimeout(task, token, timeout, ElapsedNow());
  if (core_.NextDeadline() < keeper_wakes_at_) keeper_due_.Signal();
}

void BrokerSession::OnStuckBody(TaskId task, uint64_t token, const std::string& step, bool stuck) {
  if (stuck)
    LogFor("worker").warn("handler is stuck task={} step=\"{}\"; its body ignores the step's timeout", task.ToString(),
                          step);
  MutexLock lock(mu_);
  core_.OnStuckBody(task, token, stuck);
  changed_.SignalAll();
}

// --- the end ---

void BrokerSession::Abort(const absl::Status& error) {
  LogFor("worker").error("{}; draining", ToStd(error.message()));
  MutexLock lock(mu_);
  stuck_error_.Update(error);
  DrainLocked();
}

void BrokerSession::Drain() {
  MutexLock lock(mu_);
  DrainLocked();
}

void BrokerSession::DrainLocked() {
  rpc_.Resume();
  core_.Drain();
  drain_.request_stop();
  executor_->Clear();
  WriteNext();
  acknowledged_.SignalAll();
  changed_.SignalAll();
}

bool BrokerSession::WaitUntil(absl::Duration timeout, const std::function<bool()>& done) {
  const absl::Duration limit = ElapsedNow() + timeout;
  while (!done()) {
    const absl::Duration left = limit - ElapsedNow();
    if (interrupted_ || left <= absl::ZeroDuration()) return false;
    changed_.WaitFor(mu_, left);
  }
  return true;
}

void BrokerSession::Stop(absl::Duration grace) {
  std::vector<WorkerCore::Cancel> cancels;
  {
    MutexLock lock(mu_);
    if (std::exchange(stopping_, true)) {
      while (!stopped_) changed_.Wait(mu_);
      return;
    }
    DrainLocked();
    if (!session_id_.empty()) reconnect_at_ = ElapsedNow();
    keeper_due_.Signal();
    // A worker that stops because of stuck handlers does not wait for them.
    const auto drained = [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS {
      return core_.running() == (stuck_error_.ok() ? 0 : core_.stuck());
    };
    if (!WaitUntil(grace, drained)) {
      LogFor("worker").warn("drain grace period expired running={}; cancelling them", core_.running());
    }
    cancels = core_.RunningTasks();  // includes handlers that are stuck in a step
  }
  CancelAll(cancels);
  {
    MutexLock lock(mu_);
    if (!cancels.empty()) {
      WaitUntil(kAfterCancel, [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { return core_.running() == 0; });
      core_.HandBackRunning(ElapsedNow());
      WriteNext();
    }
    // The keeper goes on connecting if the broker is away: its restart is no reason to run again what is done.
    if (!core_.settled() && !welcomed_ && refused_.ok()) {
      LogFor("worker").info("waiting for the broker to acknowledge the last outcomes outcomes={} at_most={}",
                            core_.unconfirmed(), absl::FormatDuration(kFlush));
    }
    if (!WaitUntil(kFlush, [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { return core_.settled() || !refused_.ok(); })) {
      // It may have taken them all the same.
      LogFor("worker").warn("the broker did not confirm the last outcomes; their tasks may run again outcomes={}",
                            core_.unconfirmed());
    }
    leaving_ = goodbye_ = true;
    WriteNext();
    WaitUntil(kGoodbye, [this]() ABSL_NO_THREAD_SAFETY_ANALYSIS { return session_id_.empty() && context_ == nullptr; });
    closing_ = true;
    if (context_ != nullptr) context_->TryCancel();
  }
  keeper_due_.SignalAll();
  if (keeper_.joinable()) keeper_.join();
  rpc_.Shutdown();
  output_sender_->Stop();
  cost_reporter_->pool.Stop();
  // Not in the destructor, which waits for the last stuck handler.
  route_.reset();
  {
    MutexLock lock(mu_);
    attempt_ = {};
    stopped_ = true;
  }
  changed_.SignalAll();
}

void BrokerSession::Interrupt() {
  MutexLock lock(mu_);
  interrupted_ = true;
  changed_.SignalAll();
}

absl::Status BrokerSession::Wait() {
  MutexLock lock(mu_);
  while (!stopping_ && refused_.ok() && stuck_error_.ok() && !(asked_to_drain_ && core_.idle())) changed_.Wait(mu_);
  return refused_.ok() ? stuck_error_ : refused_;
}

bool BrokerSession::PollIdle() {
  MutexLock lock(mu_);
  WriteNext(/*flush=*/!core_.settled());
  return core_.idle() && core_.running() == 0;
}

WorkerHealth BrokerSession::health() const {
  MutexLock lock(mu_);
  return HealthLocked();
}

monitoring::WorkerMetrics BrokerSession::metrics() const {
  MutexLock lock(mu_);
  return {.health = HealthLocked(),
          .reconnects = reconnects_,
          .attempts = {core_.attempts().begin(), core_.attempts().end()}};
}

WorkerHealth BrokerSession::HealthLocked() const {
  return {.connected = welcomed_,
          .draining = core_.draining(),
          .running = core_.running(),
          .stuck = core_.stuck(),
          .live = !closing_ && refused_.ok() && stuck_error_.ok()};
}

}  // namespace penstock
