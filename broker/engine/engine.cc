#include "broker/engine/engine.h"

#include <algorithm>
#include <utility>

#include "broker/engine/local_log.h"
#include "broker/storage/applied.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {
namespace {

// Without anything due the engine still looks around this often: the machine's clock may have been set.
constexpr absl::Duration kIdle = absl::Seconds(1);

}  // namespace

Engine::Engine(const EngineOptions& options, Store& store, EffectReceiver& receiver, PartitionClock& clock,
               std::function<void(absl::Status)> on_failure, std::unique_ptr<CommitLog> log)
    : options_(options),
      store_(store),
      clock_(clock),
      mailbox_(options.mailbox, clock),
      log_(log != nullptr ? std::move(log)
                          : std::make_unique<LocalLog>(
                                LocalLog::Options{options.seal_after, options.core.numbers_begin}, store, clock)),
      pipeline_(
          *log_, receiver,
          [this, on_failure = std::move(on_failure)](const absl::Status& status) {
            mailbox_.Close(OutcomeUnknown(status));
            failed_ = true;
            mailbox_.Wake();
            on_failure(status);
          },
          [this] { mailbox_.Release(); }) {}

Engine::~Engine() { Stop(); }

absl::Status Engine::Start() {
  RETURN_IF_ERROR(clock_.Start(store_, options_.core.partition));
  const Now now = clock_.ReadPartition();
  core_clock_ = CoreClock(now);
  const Time wall = ToMicros(now.wall);
  ASSIGN_OR_RETURN(const Applied applied, ReadApplied(store_, options_.core.partition));
  ASSIGN_OR_RETURN(const uint64_t epoch, log_->Begin(applied, wall));
  ASSIGN_OR_RETURN(core_, BrokerCore::Recover(options_.core, store_, {wall, 0}, epoch));
  core_->SetClock(clock_.note());
  epoch_ = core_->epoch();
  LogFor("engine").info("recovered partition={} epoch={} took={}", options_.core.partition, core_->epoch(),
                        ToStd(absl::FormatDuration(clock_.Read().elapsed - now.elapsed)));
  pipeline_.Start();
  thread_ = std::thread([this] { Run(); });
  started_ = true;
  return absl::OkStatus();
}

void Engine::StopDispatch() {
  stop_dispatch_ = true;
  mailbox_.Wake();
}

void Engine::LookAtClock() { mailbox_.Wake(); }

void Engine::Stop() {
  mailbox_.Close(absl::UnavailableError("the broker is stopping"));
  stopping_ = true;
  mailbox_.Wake();
  if (thread_.joinable()) thread_.join();
  pipeline_.Stop();
}

absl::Status Engine::Post(Command&& command, size_t bytes, absl::Duration patience) {
  if (!started_) return absl::UnavailableError("the broker is starting");
  return mailbox_.Put(std::move(command), bytes, patience);
}

absl::Status Engine::MayEnqueue(size_t bytes, absl::Duration patience) {
  if (!started_) return absl::UnavailableError("the broker is starting");
  return mailbox_.MayEnqueue(bytes, patience);
}

void Engine::WhenRoom(std::function<void()> room) { mailbox_.WhenRoom(std::move(room)); }

absl::Duration Engine::UntilDeadline(const CoreNow& now) const {
  const CoreNow deadline = core_->next_deadline();
  Span wait = ToMicros(kIdle);
  if (deadline.wall != kNever) wait = std::min(wait, deadline.wall - now.wall);
  if (deadline.elapsed != kNever) wait = std::min(wait, deadline.elapsed - now.elapsed);
  // Rounded up: a wake-up a moment too early would find nothing due and come again at once.
  return ToDuration(std::max<Span>(wait, 0)) + (wait > 0 ? absl::Microseconds(100) : absl::ZeroDuration());
}

void Engine::Run() {
  bool dispatch_stopped = false;
  absl::Duration wait;
  // The first turn records the epoch. It takes no commands, because a cluster counts a commit with any reply as
  // acknowledged, and could then not undo the term of a stale leader without --accept-loss.
  for (bool first = true;; first = false) {
    // Looked at before the mailbox, which was closed before: if it is empty now, nobody waits for an answer any more.
    const bool ending = stopping_ || failed_;
    if (ending) wait = absl::ZeroDuration();
    const absl::Duration slept_from = clock_.Read().elapsed;
    Mailbox::Taken taken = first ? Mailbox::Taken() : mailbox_.Take(wait, options_.batch_bytes);
    // Sleeping is not lost time; waking up much later than asked is.
    const absl::Duration overslept = clock_.Read().elapsed - slept_from - wait;
    core_clock_.Lost(overslept);
    worker_commands_taken_ += taken.worker_commands;
    const CommitPipeline::Committed committed = pipeline_.TakeCommitted();
    for (int i = 0; i < committed.count; ++i) core_->Committed();
    pace_.OnCommits(committed.count, committed.took);
    if (committed.time_per_mib) mailbox_.OnLargeCommit(*committed.time_per_mib);
    if (!taken.commands.empty()) pace_.OnTurn(taken.worker_commands > 0);
    enqueue_window_ = pace_.tasks();
    if (stop_dispatch_ && !dispatch_stopped) {
      dispatch_stopped = true;
      core_->StopDispatch();
    }
    if (ending) core_->StopHolding();
    if (clock_.Look()) core_->SetClock(clock_.note());
    const CoreNow now = core_clock_.Read(clock_.ReadPartition(), worker_commands_taken_, mailbox_.worker_put_count());
    const absl::Duration before_step = clock_.Read().elapsed;
    CoreBatch batch = core_->Step(absl::MakeSpan(taken.commands), now);
    core_clock_.Lost(clock_.Read().elapsed - before_step);
    LogFacts(batch.effects.facts);
    batch.effects.facts.clear();
    AnswerExpired(taken.expired, &batch.effects);
    if (batch.sequence != 0 || !batch.effects.empty()) {
      const absl::Duration before = clock_.Read().elapsed;
      mailbox_.Hold();
      pipeline_.Submit(std::move(batch));
      // Waiting for a slow disk.
      core_clock_.Lost(clock_.Read().elapsed - before);
    }
    if (ending && !first && taken.commands.empty() && taken.expired.empty() && !core_->owes_answers()) break;
    wait = UntilDeadline(now);
  }
}

void Engine::LogFacts(const std::vector<LogFact>& facts) {
  for (const LogFact& fact : facts) {
    const auto log = [&fact](spdlog::level::level_enum severity, std::string_view event) {
      FieldLogger& logger = LogFor("core");
      if (logger.should_log(severity)) logger.Write(severity, fmt::format("{} {}", event, fact.text), fact.fields);
    };
    switch (fact.kind) {
      case LogFact::Kind::kSessionOpened:
        log(spdlog::level::info, "session opened");
        break;
      case LogFact::Kind::kSessionResumed:
        log(spdlog::level::info, "session resumed");
        break;
      case LogFact::Kind::kSessionBroken:
        log(spdlog::level::info, "session broken");
        break;
      case LogFact::Kind::kSessionEnded:
        log(spdlog::level::info, "session ended");
        break;
      case LogFact::Kind::kTaskDead:
        log(spdlog::level::warn, "task dead");
        break;
      case LogFact::Kind::kQueueCreated:
        log(spdlog::level::info, "queue created");
        break;
      case LogFact::Kind::kQueueChanged:
        log(spdlog::level::info, "queue changed");
        break;
      case LogFact::Kind::kQueueDeleted:
        log(spdlog::level::info, "queue deleted");
        break;
      case LogFact::Kind::kQueuePurged:
        log(spdlog::level::info, "queue purged");
        break;
      case LogFact::Kind::kKeyReleased:
        log(spdlog::level::info, "key released");
        break;
      case LogFact::Kind::kScheduleChanged:
        log(spdlog::level::info, "schedule");
        break;
      case LogFact::Kind::kThrottleChanged:
        log(spdlog::level::info, "throttle");
        break;
      case LogFact::Kind::kCircuitOpened:
        log(spdlog::level::warn, "circuit opened");
        break;
      case LogFact::Kind::kCircuitClosed:
        log(spdlog::level::info, "circuit closed");
        break;
      case LogFact::Kind::kScheduleFailed:
        log(spdlog::level::warn, "schedule failed");
        break;
      case LogFact::Kind::kRecordUnreadable:
        ++unreadable_records_;
        log_->OnUnreadable(fact.text);
        log(spdlog::level::err, "record unreadable");
        break;
    }
  }
}

}  // namespace penstock::broker
