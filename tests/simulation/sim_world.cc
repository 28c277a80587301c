#include "tests/simulation/sim_world.h"

#include <algorithm>
#include <set>

#include "common/status_details.h"
#include "fmt/format.h"
#include "tests/simulation/resilience/workload.h"
#include "tests/simulation/sim_bulk.h"
#include "tests/simulation/sim_operator.h"
#include "tests/simulation/sim_producer.h"
#include "tests/simulation/sim_schedules.h"
#include "tests/simulation/sim_searches.h"
#include "tests/simulation/sim_worker.h"
#include "tests/simulation/sim_workload.h"

namespace penstock::broker {
namespace {

using histcheck::Op;
using histcheck::Phase;

// The liveness phase: virtual time, and events, by when everything must have ended.
constexpr Span kLiveness = 15 * kMinute;
constexpr uint64_t kQuietEvents = 300'000;
// How early before the end of a lease nobody vouches for it any more: frames wait in the mailbox, and while they do the
// core's clock may stand.
constexpr Span kVouchSlack = kSecond;
constexpr Span kPauseMost = 8 * kSecond;

size_t BytesOf(const Command& command, size_t bytes) {
  const auto* input = std::get_if<SessionInput>(&command);
  return bytes + (input == nullptr ? 0 : 60 * (input->outcomes.size() + input->starts.size()));
}

}  // namespace

histcheck::Phase PhaseOf(const absl::Status& status) {
  if (status.ok()) return Phase::kOk;
  const bool unknown = absl::IsUnavailable(status) || absl::IsDeadlineExceeded(status);
  return unknown ? Phase::kUnknown : Phase::kFail;
}

SimWorld::SimWorld(const SimConfig& config, bool record_script)
    : config_(config),
      loop_(config.seed * 8 + 1),
      clock_(loop_),
      network_(config.seed * 8 + 3),
      faults_(config.seed * 8 + 5),
      broker_(config_, loop_, clock_, coverage_, *this) {
  if (record_script) broker_.RecordScript();
  for (int i = 0; i < config_.queues; ++i) queues_.push_back(fmt::format("q{}", i));
  for (int i = 0; i < config_.types; ++i) types_.push_back(fmt::format("t{}", i));
  for (int i = 0; i < config_.producers; ++i) producers_.push_back(std::make_unique<SimProducer>(*this, i));
  for (int i = 0; i < config_.workers; ++i) workers_.push_back(std::make_unique<SimWorker>(*this, i, false));
  operator_ = std::make_unique<SimOperator>(*this);
  if (has(Feature::kBulkJobs)) bulk_client_ = std::make_unique<SimBulkClient>(*this);
  if (has(Feature::kSchedules)) scheduler_ = std::make_unique<SimScheduler>(*this);
  // They read as bulk jobs do.
  if (has(Feature::kSearches) && has(Feature::kBulkJobs)) searcher_ = std::make_unique<SimSearcher>(*this);
  if (has(Feature::kResilience)) resilience_ = std::make_unique<resilience::Workload>(*this);
}

SimWorld::~SimWorld() {
  if (bulk_ != nullptr) bulk_->Die();
}

histcheck::Event& SimWorld::Log(Op op, const std::string& who) {
  histcheck::Event& line = history_.emplace_back();
  line.op = op;
  log_time_ = std::max(clock_.truth(), log_time_ + 1);  // lines have an order
  line.t = log_time_;
  line.who = who;
  loop_.Trace(static_cast<uint64_t>(op) + history_.size());
  return line;
}

void SimWorld::OnProblem(std::string rule, std::string what) {
  problems_.push_back({std::move(rule), std::move(what)});
  over_ = true;
}

void SimWorld::Run() {
  StartAll();
  FaultTick();
  CheckTick();
  RunPhases();
  if (!over_) Finish();
  if (problems_.empty() && drained_) ExpectNothingLeft();
}

void SimWorld::RunOn(SimBackend& backend, const std::function<void()>& settle) {
  broker_.set_backend(&backend);
  StartAll();
  RunPhases();
  if (!over_ && drained_) settle();
  if (!over_) Finish();
}

void SimWorld::StartAll() {
  histcheck::Event& line = Log(Op::kConfig);
  line.max_delay = config_.max_delay + 10;
  // Two batches are ahead of one, and the broker may stand still meanwhile.
  line.max_commit = 4 * config_.max_commit + (has(Feature::kBrokerPauses) ? kPauseMost : 0) + 50 * kMilli;
  line.max_silence = 70 * kSecond;
  line.window = 100 * kMilli;
  line.liveness = kLiveness;
  line.forgets = config_.has(Feature::kShortRetention);
  broker_.Start();
  operator_->Start();
  for (auto& worker : workers_) worker->Start();
  for (auto& producer : producers_) producer->Start();
  if (bulk_client_ != nullptr) bulk_client_->Start();
  if (scheduler_ != nullptr) scheduler_->Start();
  if (searcher_ != nullptr) searcher_->Start();
  if (resilience_ != nullptr) resilience_->Start();
  if (workload_ != nullptr) workload_->Start();
}

void SimWorld::RunPhases() {
  while (!over_ && loop_.events() < config_.events && loop_.now() < config_.span && loop_.RunOne()) {
  }
  if (!over_) BeginQuiet();
  const uint64_t events_most = loop_.events() + kQuietEvents;
  while (!over_ && !drained_ && loop_.now() < quiet_since_ + kLiveness && loop_.events() < events_most &&
         loop_.RunOne()) {
  }
}

// --- the network ---

Span SimWorld::Delay() {
  if (quiet_) return 100;
  return network_.OneIn(8) ? static_cast<Span>(1 + network_.Below(static_cast<uint64_t>(config_.max_delay)))
                           : static_cast<Span>(20 + network_.Below(400));
}

void SimWorld::Call(Command command, size_t bytes, Span timeout, Done done) {
  auto shared = std::make_shared<Done>(std::move(done));
  auto answer = [shared](const absl::Status& status, const Reply* reply) {
    if (*shared == nullptr) return;  // it has given up
    const Done call = std::exchange(*shared, nullptr);
    call(status, reply);
  };
  loop_.After(timeout, [answer] { answer(absl::DeadlineExceededError("the client waited long enough"), nullptr); });
  if (Lost()) {
    Cover(Point::kRequestLost);
    if (network_.OneIn(2))
      loop_.After(Delay(), [answer] { answer(absl::UnavailableError("connection reset"), nullptr); });
    return;
  }
  const Ticket ticket(next_ticket_++);
  std::visit(
      [&](auto& named) {
        if constexpr (requires { named.ticket; }) named.ticket = ticket;
      },
      command);
  auto arrive = std::make_shared<std::function<void()>>();
  auto message = std::make_shared<Command>(std::move(command));
  *arrive = [this, answer, shared, ticket, message, bytes, again = std::weak_ptr(arrive)] {
    if (broker_.running() && broker_.still_until() > loop_.now()) {
      loop_.At(broker_.still_until() + 1, [keep = again.lock()] { (*keep)(); });
      return;
    }
    absl::Status status = absl::UnavailableError("connection refused");
    if (broker_.running()) {
      calls_[ticket] = {shared};
      status = broker_.Post(std::move(*message), BytesOf(*message, bytes));
      if (status.ok()) return;
      calls_.erase(ticket);
    }
    loop_.After(Delay(), [answer, status] { answer(status, nullptr); });
  };
  loop_.After(Delay(), [arrive] { (*arrive)(); });
}

template <class Answer>
void SimWorld::CallEdge(std::function<void(SimBulk&, Told<Answer>)> ask, Span timeout, Told<Answer> done) {
  auto shared = std::make_shared<Told<Answer>>(std::move(done));
  auto answer = [shared](const absl::StatusOr<Answer>& told) {
    if (*shared != nullptr) std::exchange(*shared, nullptr)(told);  // else it has given up
  };
  loop_.After(timeout, [answer] { answer(absl::DeadlineExceededError("the client waited long enough")); });
  if (Lost()) return Cover(Point::kRequestLost);
  struct Arrival {
    static void Now(SimWorld* world, const std::function<void(SimBulk&, Told<Answer>)>& call,
                    const Told<Answer>& told) {
      const Span still = world->broker_.still_until();
      if (world->broker_.running() && still > world->loop_.now()) {
        return world->loop_.At(still + 1, [world, call, told] { Now(world, call, told); });
      }
      if (!world->broker_.running()) return told(absl::UnavailableError("connection refused"));
      const std::shared_ptr<SimBulk> bulk = world->bulk_;  // whatever comes of it
      call(*bulk, told);
    }
  };
  // One that the broker takes with it is not answered: its client waits long enough.
  auto told = [this, answer](const absl::StatusOr<Answer>& answered) {
    if (Lost()) return Cover(Point::kReplyLost);
    loop_.After(Delay(), [answer, answered] { answer(answered); });
  };
  loop_.After(Delay(), [this, ask = std::move(ask), told] { Arrival::Now(this, ask, told); });
}

template void SimWorld::CallEdge<v1::BulkJob>(std::function<void(SimBulk&, Told<v1::BulkJob>)> ask, Span timeout,
                                              Told<v1::BulkJob> done);
template void SimWorld::CallEdge<TaskPage>(std::function<void(SimBulk&, Told<TaskPage>)> ask, Span timeout,
                                           Told<TaskPage> done);

void SimWorld::LogBulk(const v1::BulkJob& job, const std::string& who) {
  static constexpr const char* kStates[] = {"", "running", "done", "stopped", "failed"};
  histcheck::Event& line = Log(Op::kBulk, who);
  line.name = job.job_id();
  line.state = kStates[job.state()];
  line.seen = static_cast<int64_t>(job.seen());
  line.matched = static_cast<int64_t>(job.matched());
  line.changed = static_cast<int64_t>(job.changed());
  line.skipped = static_cast<int64_t>(job.skipped());
}

bool SimWorld::BulkJobsEnded() const {
  if (bulk_client_ == nullptr) return true;
  if (!bulk_client_->idle() || bulk_ == nullptr) return false;
  const auto jobs = bulk_->core().List();
  return jobs.ok() && std::all_of(jobs->begin(), jobs->end(),
                                  [](const v1::BulkJob& job) { return job.state() != v1::BULK_JOB_STATE_RUNNING; });
}

void SimWorld::Watch(TaskId task, bool only_end) {
  const Ticket ticket(next_ticket_++);
  watches_[ticket] = {.task = task, .state = State::kAvailable, .known = false};
  loop_.After(Delay(), [this, task, only_end, ticket] {
    if (!broker_.up() || !broker_.Post(WatchTaskCommand{ticket, task, only_end}, 100).ok()) watches_.erase(ticket);
  });
}

void SimWorld::HearWatch(Ticket ticket, const absl::Status& status, const TaskSnapshot& snapshot, bool event) {
  auto found = watches_.find(ticket);
  if (found == watches_.end()) return;
  Watcher& watcher = found->second;
  if (!status.ok()) {
    if (absl::IsResourceExhausted(status)) Cover(Point::kWatchFull);
    if (absl::IsNotFound(status) && event) Cover(Point::kWatchPurged);
    watches_.erase(found);
    return;
  }
  Cover(Point::kWatchOk);
  const bool unclear = !event && snapshot.place == TaskSnapshot::Place::kFinished;
  if (snapshot.place == TaskSnapshot::Place::kGone || unclear) {
    watches_.erase(found);
    return;
  }
  const State from = watcher.state, to = snapshot.state;
  if (event && watcher.known) {
    struct Transition {
      State from, to;
      Point point;
    };
    static constexpr Transition kTransitions[] = {{State::kScheduled, State::kRunning, Point::kScheduledRunning},
                                                  {State::kAvailable, State::kRunning, Point::kAvailableRunning},
                                                  {State::kRetryable, State::kRunning, Point::kRetryableRunning},
                                                  {State::kRunning, State::kCompleted, Point::kRunningCompleted},
                                                  {State::kRunning, State::kRetryable, Point::kRunningRetryable},
                                                  {State::kRunning, State::kAvailable, Point::kRunningAvailable},
                                                  {State::kRunning, State::kDead, Point::kRunningDead},
                                                  {State::kRunning, State::kCancelled, Point::kRunningCancelled},
                                                  {State::kScheduled, State::kCancelled, Point::kScheduledCancelled},
                                                  {State::kAvailable, State::kCancelled, Point::kAvailableCancelled},
                                                  {State::kRetryable, State::kCancelled, Point::kRetryableCancelled},
                                                  {State::kScheduled, State::kDead, Point::kScheduledDead},
                                                  {State::kAvailable, State::kDead, Point::kAvailableDead},
                                                  {State::kRetryable, State::kDead, Point::kRetryableDead},
                                                  {State::kScheduled, State::kAvailable, Point::kScheduledAvailable},
                                                  {State::kRetryable, State::kAvailable, Point::kRetryableAvailable}};
    for (const Transition& transition : kTransitions) {
      if (transition.from == from && transition.to == to) Cover(transition.point);
    }
  }
  watcher.state = to;
  watcher.known = true;
  const TaskId task = watcher.task;
  if (has(Feature::kResults) && to == State::kRunning && snapshot.progress_time != 0) {
    Cover(Point::kProgressSeen);
    histcheck::Event& line = Log(Op::kProgress, fmt::format("watcher{}", ticket.value()));
    line.task = task.value();
    line.text = snapshot.progress_text;
  }
  if (!IsFinal(to)) return;
  watches_.erase(found);
  if (to == State::kCompleted && has(Feature::kResults)) Cover(Point::kResultSeen);
  // An event brings the result; of a task that had ended before, the store has it.
  loop_.After(Delay(), [this, task, to, result = event ? snapshot.result() : StoredResult(task)] {
    if (drained_) return;
    histcheck::Event& line = Log(Op::kSeen, "watcher");
    line.task = task.value();
    line.state = WordOf(to);
    if (has(Feature::kResults)) line.result = result;
  });
}

Ticket SimWorld::OpenStream(SimStreamClient* worker) {
  const Ticket ticket(next_ticket_++);
  streams_[ticket].worker = worker;
  return ticket;
}

void SimWorld::Send(Ticket ticket, Command command) {
  auto found = streams_.find(ticket);
  if (found == streams_.end() || found->second.cut) return;
  Stream& stream = found->second;
  stream.to_broker.push_back(std::move(command));
  stream.last_to_broker = std::max(loop_.now() + Delay(), stream.last_to_broker + 1);
  loop_.At(stream.last_to_broker, [this, ticket] { ArriveAtBroker(ticket); });
}

void SimWorld::ArriveAtBroker(Ticket ticket) {
  auto found = streams_.find(ticket);
  if (found == streams_.end() || found->second.cut || found->second.to_broker.empty()) return;
  Stream& stream = found->second;
  if (broker_.running() && broker_.still_until() > loop_.now()) {
    loop_.At(broker_.still_until() + 1, [this, ticket] { ArriveAtBroker(ticket); });
    return;
  }
  if (!broker_.running()) return BreakAtBroker(ticket);
  // A copy: what is refused for want of room is read again later.
  Command command = stream.to_broker.front();
  const size_t bytes = BytesOf(command, 100);
  const absl::Status status = broker_.Post(std::move(command), bytes);
  if (absl::IsResourceExhausted(status)) {
    loop_.After(20 * kMilli, [this, ticket] { ArriveAtBroker(ticket); });
    return;
  }
  if (!status.ok()) return BreakAtBroker(ticket);
  const bool opens = std::holds_alternative<OpenSessionCommand>(stream.to_broker.front());
  stream.to_broker.pop_front();
  if (opens) {
    stream.opened = true;
    vouches_[stream.worker->name()].stream = ticket;
  }
  Heard(&stream);
}

// The broker is not there, or is going: the connection is refused or reset.
void SimWorld::BreakAtBroker(Ticket ticket) {
  auto found = streams_.find(ticket);
  SimStreamClient* worker = found->second.worker;
  streams_.erase(found);
  loop_.After(Delay(), [worker, ticket] { worker->OnCut(ticket); });
}

void SimWorld::ArriveAtWorker(Ticket ticket) {
  auto found = streams_.find(ticket);
  if (found == streams_.end() || found->second.cut || found->second.to_worker.empty()) return;
  SimStreamClient* worker = found->second.worker;
  SessionMessage message = std::move(found->second.to_worker.front());
  found->second.to_worker.pop_front();
  if (message.end) streams_.erase(found);
  worker->Arrive(ticket, std::move(message));
}

void SimWorld::CutStream(Ticket ticket, Span broker_after) {
  auto found = streams_.find(ticket);
  if (found == streams_.end()) return;
  Stream& stream = found->second;
  stream.cut = true;
  stream.to_broker.clear();
  stream.to_worker.clear();
  if (!stream.opened) {
    streams_.erase(found);
    return;
  }
  if (broker_after == kNever) return;
  loop_.After(broker_after, [this, ticket] {
    auto broken = streams_.find(ticket);
    if (broken == streams_.end() || !broker_.up()) return;
    if (broker_.still_until() > loop_.now()) return CutStream(ticket, broker_.still_until() - loop_.now() + 1);
    if (absl::IsResourceExhausted(broker_.Post(SessionBroken{ticket}, 100))) return CutStream(ticket, 20 * kMilli);
    const std::string& worker = broken->second.worker->name();
    Vouch& vouch = vouches_[worker];
    if (vouch.stream == ticket && vouch.until > loop_.now()) {
      SetVouch(worker, std::min(vouch.until, loop_.now() + config_.core.session_grace - kVouchSlack));
    }
    streams_.erase(broken);
  });
}

// --- what surely holds ---

void SimWorld::SetVouch(const std::string& worker, Span until) {
  Vouch& vouch = vouches_[worker];
  vouch.until = until;
  // A little more is not worth a line.
  if (until >= vouch.logged && until < vouch.logged + kSecond) return;
  vouch.logged = until;
  histcheck::Event& line = Log(Op::kValid, worker);
  line.until = line.t + (until - loop_.now());
}

void SimWorld::Heard(Stream* stream) {
  stream->heard = loop_.now();
  const std::string& worker = stream->worker->name();
  const Vouch& vouch = vouches_[worker];
  if (vouch.until <= loop_.now() || streams_.find(vouch.stream) == streams_.end()) return;
  if (&streams_.find(vouch.stream)->second != stream) return;
  // It replaces what held before, a longer reclaim window too.
  SetVouch(worker, loop_.now() + stream->worker->lease() - kVouchSlack);
}

void SimWorld::Welcomed(Ticket ticket) {
  auto found = streams_.find(ticket);
  if (found == streams_.end() || found->second.cut) return;
  const std::string& worker = found->second.worker->name();
  if (vouches_[worker].stream != ticket) return;
  SetVouch(worker, found->second.heard + found->second.worker->lease() - kVouchSlack);
}

// --- the broker's side ---

void SimWorld::OnGivenOut(const Effects& effects) {
  for (const SessionMessage& message : effects.session_messages) {
    for (const Delivery& delivery : message.deliveries) {
      given_out_[delivery.token.value()] = std::max(clock_.truth(), log_time_);
    }
  }
}

void SimWorld::OnEffects(Effects effects) {
  for (Reply& reply : effects.replies) {
    if (bulk_ != nullptr && bulk_->Hear(&reply)) continue;
    if (watches_.contains(reply.ticket)) {
      const auto* task = std::get_if<TaskReply>(&reply.value);
      HearWatch(reply.ticket, reply.status, task == nullptr ? TaskSnapshot() : task->snapshot, false);
      continue;
    }
    auto found = calls_.find(reply.ticket);
    if (found == calls_.end()) continue;
    auto shared = found->second.done;
    calls_.erase(found);
    if (Lost()) {
      Cover(Point::kReplyLost);
      continue;
    }
    if (absl::IsUnavailable(reply.status)) Cover(Point::kCommitUnknown);
    loop_.After(Delay(), [shared, held = std::make_shared<Reply>(std::move(reply))] {
      if (*shared == nullptr) return;
      const Done call = std::exchange(*shared, nullptr);
      call(held->status, held.get());
    });
  }
  for (SessionMessage& message : effects.session_messages) {
    const Ticket ticket = message.stream;
    if (message.end && absl::IsAborted(*message.end) && message.end->message().find("resumed") != std::string::npos) {
      Cover(Point::kSessionReplaced);
    }
    auto found = streams_.find(ticket);
    if (found == streams_.end()) continue;
    Stream& stream = found->second;
    if (stream.cut) {
      if (message.end) streams_.erase(found);
      continue;
    }
    stream.to_worker.push_back(std::move(message));
    stream.last_to_worker = std::max(loop_.now() + Delay(), stream.last_to_worker + 1);
    loop_.At(stream.last_to_worker, [this, ticket] { ArriveAtWorker(ticket); });
  }
  for (const WatchEvent& event : effects.watch_events) HearWatch(event.ticket, event.status, event.snapshot, true);
  for (const TaskEvent& event : effects.task_events) {
    Cover(Point::kSubscriberTold);
    loop_.After(Delay(), [this, task = event.task, state = event.state] {
      if (drained_) return;
      histcheck::Event& line = Log(Op::kSeen, "subscriber");
      line.task = task.value();
      line.state = WordOf(state);
    });
  }
}

void SimWorld::OnUp() {
  up_since_ = loop_.now();
  // Every recorded session has the reclaim window to come back.
  for (auto& [worker, vouch] : vouches_) {
    vouch.stream = Ticket();
    if (!vouch.any) continue;
    vouch.any = false;
    SetVouch(worker, loop_.now() + config_.core.reclaim_window - kVouchSlack);
  }
  if (has(Feature::kResults)) {
    // Somebody wants to hear of every end; of queues that are not there yet, nobody does.
    for (const std::string& queue : queues()) {
      (void)broker_.Post(SubscribeCommand{Ticket(next_ticket_++), queue, ""}, 100);
    }
  }
  if (!has(Feature::kBulkJobs)) return;
  if (bulk_ == nullptr) bulk_ = std::make_shared<SimBulk>(*this, broker_, config_.seed * 64 + 7 + (next_ticket_ << 32));
  bulk_->EnterEngine();
}

void SimWorld::OnDown(bool engine_only) {
  if (bulk_ != nullptr && engine_only && !bulk_->core().stopping()) {
    bulk_->LeaveEngine();
  } else if (bulk_ != nullptr) {
    bulk_->Die();
    bulk_.reset();
  }
  for (auto& [ticket, call] : std::exchange(calls_, {})) {
    loop_.After(Delay(), [shared = call.done] {
      if (*shared == nullptr) return;
      const Done done = std::exchange(*shared, nullptr);
      done(absl::UnavailableError("connection reset"), nullptr);
    });
  }
  watches_.clear();
  for (auto& [ticket, stream] : std::exchange(streams_, {})) {
    if (stream.cut) continue;
    loop_.After(Delay(), [worker = stream.worker, id = ticket] { worker->OnCut(id); });
  }
  for (auto& [worker, vouch] : vouches_) vouch.any = vouch.until > loop_.now();
  const Span away = broker_.store().full() ? kSecond : static_cast<Span>(faults_.Below(3'000)) * kMilli;
  loop_.After(away, [this] {
    if (!broker_.running()) broker_.Start();
  });
}

// Bulk jobs store what is left to do before the engine stops.
void SimWorld::StopBroker() {
  if (bulk_ == nullptr || !broker_.up()) return broker_.Stop();
  bulk_->BeginStop([this] { broker_.Stop(); });
}

// --- faults ---

void SimWorld::FaultTick() {
  loop_.After(faults_.About(config_.span / 25 + 1), [this] {
    if (quiet_) return;
    FaultTick();
    switch (faults_.Below(9)) {
      case 0:
        if (has(Feature::kBrokerKills)) broker_.Kill(false);
        break;
      case 1:
        if (has(Feature::kPowerLoss) && broker_.running()) {
          Log(Op::kPowerLoss);
          broker_.Kill(true);
        }
        break;
      case 2:
        if (has(Feature::kCommitErrors) && broker_.up()) {
          const bool keep = faults_.OneIn(2);
          Cover(keep ? Point::kCommitFailedKept : Point::kCommitFailedLost);
          broker_.store().FailNextCommit(keep);
        }
        break;
      case 3:
        if (has(Feature::kDiskFull)) {
          broker_.store().set_full(true);
          loop_.After(faults_.Between(10, 5'000) * kMilli, [this] { broker_.store().set_full(false); });
        }
        break;
      case 4:
        if (has(Feature::kSlowDisk)) {
          broker_.set_slow(true);
          loop_.After(faults_.Between(100, 8'000) * kMilli, [this] { broker_.set_slow(false); });
        }
        break;
      case 5:
        if (has(Feature::kBrokerPauses)) {
          Cover(Point::kBrokerPaused);
          broker_.StandStill(loop_.now() + faults_.Between(1, kPauseMost / kMilli) * kMilli);
        }
        break;
      case 6:
        if (has(Feature::kBrokerStops)) StopBroker();
        break;
      case 7:
        if (has(Feature::kClockJumps) && loop_.now() > clock_right_since_ + kMinute) MoveClock();
        break;
      default:
        break;
    }
  });
}

// The machine's clock leaps and is put right: mostly before the broker believes it, which then must not show anywhere,
// by however much. One that is believed leaps less, or schedules would make up for a month of ticks.
void SimWorld::MoveClock() {
  const bool back = faults_.OneIn(2);
  Cover(back ? Point::kClockBack : Point::kClockForward);
  Span by = static_cast<Span>(1 + faults_.Below(30 * 86'400)) * kSecond;
  Span held = static_cast<Span>(faults_.Below(PartitionClock::kHold / kMilli - 1'000)) * kMilli;
  if (faults_.OneIn(4)) {
    Cover(Point::kClockBelieved);
    held = static_cast<Span>(faults_.Between(10'000, 40'000)) * kMilli;
    by = by % kHour + kSecond;
    Log(Op::kJump);
  }
  clock_.Set(back ? -by : by);
  clock_right_since_ = loop_.now() + held;
  loop_.After(held, [this] { clock_.Set(0); });
}

void SimWorld::CheckTick() {
  loop_.After(faults_.Between(config_.span / 4, config_.span / 2) + 1, [this] {
    if (quiet_) return;
    broker_.Check();
    CheckTick();
  });
}

}  // namespace penstock::broker
