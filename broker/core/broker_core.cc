#include "broker/core/broker_core.h"

#include <algorithm>
#include <deque>
#include <string>
#include <utility>
#include <variant>

#include "broker/core/admin/queue_admin.h"
#include "broker/core/admin/schedules.h"
#include "broker/core/admin/shared_coolings.h"
#include "broker/core/admin/throttles.h"
#include "broker/core/answers/estimator.h"
#include "broker/core/answers/explainer.h"
#include "broker/core/answers/queries.h"
#include "broker/core/compaction/sweeper.h"
#include "broker/core/cursors/cursor_table.h"
#include "broker/core/cursors/source_table.h"
#include "broker/core/dead_letter/mover.h"
#include "broker/core/dead_letter/targets.h"
#include "broker/core/declarations/declared_schedules.h"
#include "broker/core/demand/count.h"
#include "broker/core/dispatch/dispatcher.h"
#include "broker/core/dispatch/sessions.h"
#include "broker/core/erasure/eraser.h"
#include "broker/core/erasure/relations.h"
#include "broker/core/files/task_files.h"
#include "broker/core/flows/callbacks.h"
#include "broker/core/flows/compensation.h"
#include "broker/core/flows/explain.h"
#include "broker/core/flows/flows.h"
#include "broker/core/flows/pending_cleanup.h"
#include "broker/core/flows/retry.h"
#include "broker/core/flows/signals.h"
#include "broker/core/flows/successor.h"
#include "broker/core/groups/backlog.h"
#include "broker/core/lookup/backfill.h"
#include "broker/core/lookup/key_queries.h"
#include "broker/core/output/streams.h"
#include "broker/core/pull/leases.h"
#include "broker/core/pull/polls.h"
#include "broker/core/quota/enforce.h"
#include "broker/core/releases/children.h"
#include "broker/core/releases/counts.h"
#include "broker/core/releases/pins.h"
#include "broker/core/result_cache/enqueue.h"
#include "broker/core/result_cache/entries.h"
#include "broker/core/state/checkpoint.h"
#include "broker/core/state/core_context.h"
#include "broker/core/state/epochs.h"
#include "broker/core/state/format_boundary.h"
#include "broker/core/state/id_salts.h"
#include "broker/core/tasks/enqueuer.h"
#include "broker/core/tasks/janitor.h"
#include "broker/core/tasks/lifecycle.h"
#include "broker/core/tasks/moments.h"
#include "broker/core/tasks/timers.h"
#include "broker/core/tasks/watchers.h"
#include "broker/core/timeouts/enforcer.h"
#include "broker/core/uids/uid_table.h"
#include "broker/core/usage/backfill.h"
#include "broker/core/usage/buckets.h"
#include "broker/core/wall_times.h"
#include "broker/storage/applied.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// Past what a commit of unknown outcome may have used; see also epochs.h.
constexpr uint64_t kBlocksSkipped = 1 << 12;
constexpr uint64_t kSessionsSkipped = 1 << 10;

// Young keys that a step writes to the store, at most: that takes some milliseconds.
constexpr int kSettledPerStep = 4'096;

bool HasFinished(const TaskSnapshot& snapshot) {
  return snapshot.place == TaskSnapshot::Place::kFinished || snapshot.place == TaskSnapshot::Place::kGone ||
         IsFinal(snapshot.state);
}

template <class... Visitors>
struct Overloaded : Visitors... {
  using Visitors::operator()...;
};
template <class... Visitors>
Overloaded(Visitors...) -> Overloaded<Visitors...>;

}  // namespace

struct BrokerCore::Parts {
  Parts(const CoreOptions& options, const StoreReader& store)
      : context(options, store),
        watchers(context),
        timers(context),
        lifecycle(context, timers, watchers),
        throttles(context, lifecycle),
        dispatcher(context, lifecycle, timers, throttles.meters()),
        enqueuer(context, timers, lifecycle, dispatcher),
        sessions(context, enqueuer, lifecycle, watchers, dispatcher, throttles.meters()),
        estimator(context, timers, dispatcher),
        explainer(context, lifecycle, dispatcher, estimator),
        queue_admin(context, enqueuer, lifecycle, timers, dispatcher, estimator),
        coolings(context, enqueuer, throttles.meters()),
        janitor(context, lifecycle),
        queries(context, lifecycle, sessions, dispatcher, explainer, queue_admin),
        schedules(context, enqueuer, lifecycle,
                  [this](TaskId task, const std::string& reason) { (void)CancelTask(task, reason); }),
        moments(context, timers, lifecycle),
        workflows(context, lifecycle, enqueuer,
                  [this](TaskId task, const std::string& reason) { return CancelTask(task, reason).status(); }),
        checkpointer(context) {
    lifecycle.set_workflows(&workflows);
    enqueuer.set_signals(&workflows);
    lifecycle.set_streams(&streams);
    lifecycle.set_files(&task_files);
    sessions.set_find_callback_outcome(
        [this](const Lease& lease) { return flows::FindCallbackOutcome(workflows.env(), lease); });
    sessions.set_complete_with_follow_ups([this](Lease* lease, std::string_view worker, const TaskOutcome& outcome) {
      return flows::CompleteWithFollowUps(workflows.env(), lease, worker, outcome);
    });
    workflows.env().journals.set_is_watched([this](TaskId task) { return watchers.Watched(task); });
    workflows.env().count_outcome = [this](const Lease& lease, const ErrorText* error) {
      sessions.CountOutcome(lease, error);
    };
    workflows.env().release_of_worker = [this](const Lease& lease) {
      const Session* session = sessions.Find(lease.session);
      return session == nullptr ? std::string_view() : std::string_view(session->release);
    };
    workflows.env().release_handles = [this](const Lease& lease, std::string_view queue, std::string_view type,
                                             std::string_view labels) {
      const Session* session = sessions.Find(lease.session);
      return session != nullptr && releases::Handles(*session, queue, type, labels);
    };
    explainer.set_check_retry([this](const Lifecycle::StoredTask& task) -> absl::Status {
      RETURN_IF_ERROR(flows::CheckRetry(workflows.env(), task.id));
      RETURN_IF_ERROR(lifecycle.CheckKeyAllowsRedrive(task, task.lane.queue));
      return flows::CheckRedrive(workflows.env(), task);
    });
    workflows.env().cool = [this](const Lease& lease, CoolScope scope, Time until) {
      SessionMessage message;
      dispatcher.HandlerCools(lease, scope, until, &message);
      workflows.env().started_cooldowns = std::move(message.cooldowns);
    };
    workflows.env().meters = &throttles.meters();
    explainer.set_explain_blocked(
        [this](const Lifecycle::StoredTask& task) { return flows::ExplainBlocked(workflows.env(), explainer, task); });
    dispatcher.set_sessions(&sessions);
    dispatcher.set_serve_poll([this](Session* poller) { return polls.Serve(poller); });
    context.drop_lane = [this](Lane* lane) {
      dispatcher.Drop(lane);
      timers.Drop(lane);
    };
    context.settle = [this](const Lease& lease) { dispatcher.Settle(lease); };
  }

  void Apply(Command& command);
  void OpenSession(const OpenSessionCommand& command);
  // Starts a cooldown of a durable handler's type if the quotas of the step's children require it.
  void PaceParent(const ApplyStepCommand& step);
  // Enqueues the tasks of a command that has a cursor or cache lookups.
  absl::StatusOr<EnqueueReply> Submit(const EnqueueCommand& command);
  absl::StatusOr<EnqueueReply> SubmitInOrder(EnqueueCommand& command);
  void Cancel(const CancelTaskCommand& command);
  // Returns CancelReply::task.
  absl::StatusOr<TaskId> CancelSelected(const CancelTaskCommand& command);
  // Running: asked to end; waiting: cancelled.
  absl::StatusOr<State> CancelTask(TaskId task, const std::string& reason);
  void Retry(const RetryTaskCommand& command);
  void Update(const UpdateTaskCommand& command);
  void ApplyToQueue(const QueueCommand& command);
  void Erase();
  void Watch(const WatchTaskCommand& command);
  absl::StatusOr<output::FollowReply> Follow(const output::FollowCommand& command);
  absl::Status TooManyWatchers() const;
  void Sweep();
  void Subscribe(const SubscribeCommand& command);
  // Answers what was asked for in this step, just before the dispatcher would do as it is said.
  void Explain();
  // Before the dispatcher runs, so that the end of a step and the delivery of the next share a commit.
  void AdvanceWorkflows();
  void AdvanceTimers();
  // Returns whether there were any.
  bool EnqueueEvents();
  void Put(const PutRecordsCommand& command);
  // Who asks for a task reads its record in the store.
  void ShowRecord(TaskId task);
  // Answers those who go on to read many tasks in the store, once it has what they are to find. False: there are more
  // keys to settle.
  bool AnswerLists();
  // The clocks stand as `new_clock` says from now on.
  void TakeClock();
  // What the step told, its times on the wall.
  Effects TakeEffects();
  // Stores what the batch collected: history, expiry lists, the delta and `applied`.
  CoreBatch Seal();

  CoreContext context;
  Watchers watchers;
  Timers timers;
  Lifecycle lifecycle;
  Throttles throttles;
  Dispatcher dispatcher;
  Enqueuer enqueuer;
  Sessions sessions;
  Estimator estimator;
  Explainer explainer;
  QueueAdmin queue_admin;
  SharedCoolings coolings;
  Janitor janitor;
  Queries queries;
  Schedules schedules;
  Moments moments;
  flows::Flows workflows;
  Checkpointer checkpointer;
  timeouts::Enforcer timeouts{context, lifecycle, sessions};
  pull::Leases pull_leases{context, lifecycle, sessions};
  pull::Polls polls{context, sessions, dispatcher, pull_leases};
  result_cache::Entries cache_entries{context, lifecycle};
  lookup::Backfill key_backfill{context};
  erasure::Eraser eraser{workflows.env()};
  output::Streams streams{context, lifecycle, watchers, workflows.env().journals};
  files::TaskFiles task_files{workflows.env()};
  cursors::CursorTable cursor_table{context};
  cursors::SourceTable source_table{context};
  uids::UidTable uid_table{context, lifecycle, enqueuer, watchers};
  compaction::Sweeper compaction_sweeper{context, lifecycle, dispatcher.cooldowns(), checkpointer};
  usage::Backfill usage_backfill{context};
  declarations::DeclaredSchedules declared_schedules{context, sessions, schedules};

  Applied applied;
  std::vector<ExplainTaskCommand> explains;  // of this step
  struct ListQuestion {
    uint64_t young = 0;  // young keys up to this number are to be settled before
    std::variant<ListLanesCommand, ListRunningCommand, RecentBlocksCommand> question;
  };
  std::deque<ListQuestion> lists;
  std::optional<ClockNote> new_clock;
  bool started = false;  // the first batch, which records the epoch, was made
  bool more_work = false;
};

BrokerCore::BrokerCore(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
BrokerCore::~BrokerCore() = default;

absl::StatusOr<std::unique_ptr<BrokerCore>> BrokerCore::Recover(const CoreOptions& options, const StoreReader& store,
                                                                CoreNow now, uint64_t epoch) {
  auto parts = std::make_unique<Parts>(options, store);
  CoreContext& context = parts->context;
  ASSIGN_OR_RETURN(parts->applied, ReadApplied(store, options.partition));
  context.now = now;
  context.now.wall = std::max(now.wall, Time{parts->applied.time_micros});
  context.sequence = parts->applied.sequence;
  context.request_grace_end = context.now.wall + options.request_window;
  RETURN_IF_ERROR(parts->moments.Restore(store));
  RETURN_IF_ERROR(RestoreIdSalts(context, store));

  const auto load = [&](char kind, absl::FunctionRef<absl::Status(std::string_view, std::string_view)> take) {
    return ScanEach(store, Family::kMeta, context.keys.First(kind), context.keys.Past(kind), take);
  };
  RETURN_IF_ERROR(load('t', [&](auto key, auto value) { return RestoreType(key, value, &context.state); }));
  RETURN_IF_ERROR(load('q', [&](auto key, auto value) { return RestoreQueue(key, value, &context.state); }));
  RETURN_IF_ERROR(load('y', [&](auto key, auto value) { return releases::RestoreCount(key, value, &context.state); }));
  RETURN_IF_ERROR(parts->checkpointer.Recover(store, parts->applied.sequence));
  if (!options.paused) context.usage.Start();
  RETURN_IF_ERROR(load('s', [&](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const records::SessionRecord record, OpenRecord<records::SessionRecord>(key, value));
    parts->sessions.Restore(record, SessionNumber(Decoder(key.substr(2)).Big64()));
    return absl::OkStatus();
  }));
  for (const auto& [id, lane] : context.state.lanes()) parts->timers.Restore(lane.get());
  RETURN_IF_ERROR(parts->throttles.Restore(store));
  parts->queue_admin.Restore();
  context.stats.Restore();
  parts->dispatcher.Restore();
  parts->polls.Restore();
  RETURN_IF_ERROR(parts->schedules.Restore(store));
  RETURN_IF_ERROR(parts->cursor_table.Restore(store));
  RETURN_IF_ERROR(parts->source_table.Restore(store));
  RETURN_IF_ERROR(parts->key_backfill.Restore());
  if (options.paused) {
    parts->started = true;
    return std::unique_ptr<BrokerCore>(new BrokerCore(std::move(parts)));
  }
  parts->janitor.Restore();
  parts->compaction_sweeper.Restore(store);
  RETURN_IF_ERROR(parts->workflows.Restore());
  RETURN_IF_ERROR(parts->eraser.Restore());
  RETURN_IF_ERROR(parts->streams.collector().Restore());
  RETURN_IF_ERROR(parts->task_files.Restore());
  if (epoch == 0) epoch = NextEpoch(parts->applied.epoch, now.wall, options.numbers_begin);
  if (epoch <= parts->applied.epoch) {
    return absl::FailedPreconditionError(
        fmt::format("epoch {} is not greater than the store's, {}", epoch, parts->applied.epoch));
  }
  parts->applied.epoch = epoch;
  context.epoch = epoch;
  parts->dispatcher.set_epoch(parts->applied.epoch);
  uint64_t& block = context.state.next().block;
  const BlockId first(std::max(block + kBlocksSkipped, BlockOfClock(now.wall, options.numbers_begin, epoch)));
  BeginIdSalt(context, first);
  if (parts->key_backfill.follows_format6()) StoreFormatBoundary(context, first);
  block = first.value();
  context.last_block_with_identifiers = block - 1;
  context.state.next().session += kSessionsSkipped;
  parts->checkpointer.Demand();
  return std::unique_ptr<BrokerCore>(new BrokerCore(std::move(parts)));
}

CoreBatch BrokerCore::Step(absl::Span<Command> commands, CoreNow now) {
  CoreContext& context = parts_->context;
  context.now.wall = std::max(now.wall, context.now.wall);
  context.now.elapsed = now.elapsed;
  context.now.ahead = now.ahead;
  context.now.follows_skip = now.follows_skip;
  context.sequence = parts_->applied.sequence + 1;
  if (context.options.quota_inputs != nullptr) context.quotas.Update();
  if (!context.options.paused) {
    if (!parts_->key_backfill.done()) parts_->key_backfill.Tick(parts_->lifecycle);
    if (parts_->new_clock) parts_->TakeClock();
    if (now.follows_skip) {
      parts_->sessions.RenewConnected();
      parts_->pull_leases.Tick();
    }
    parts_->queue_admin.Tick();
  }
  for (Command& command : commands) {
    if (context.clock.offset != 0) ToPartitionTime(context.clock.offset, &command);
    parts_->Apply(command);
  }
  if (context.options.paused) {
    parts_->AnswerLists();
    parts_->Explain();
    while (parts_->eraser.owes_replies()) parts_->eraser.Tick();  // dry runs
    parts_->workflows.Flush();                                    // only trims the cache
    CoreBatch answers;
    answers.effects = parts_->TakeEffects();
    context.heads.Rest();
    return answers;
  }
  parts_->enqueuer.CloseBlock();
  parts_->enqueuer.FlushProducers();
  parts_->more_work = !parts_->AnswerLists();
  if (!parts_->schedules.Tick()) parts_->more_work = true;
  if (!parts_->sessions.Tick()) parts_->more_work = true;
  parts_->timeouts.Tick();
  parts_->declared_schedules.Tick();
  if (!parts_->pull_leases.Tick()) parts_->more_work = true;
  if (!parts_->moments.Tick()) parts_->more_work = true;
  parts_->AdvanceTimers();
  if (!parts_->janitor.Tick()) parts_->more_work = true;
  if (parts_->streams.collector().next_due() <= context.now.wall) parts_->streams.collector().Tick();
  if (parts_->task_files.next_due() <= context.now.wall) parts_->task_files.Tick();
  if (parts_->compaction_sweeper.next_due() <= context.now.wall) parts_->Sweep();
  if (parts_->eraser.next_due() <= context.now.wall) parts_->Erase();
  parts_->AdvanceWorkflows();
  parts_->EnqueueEvents();
  parts_->Explain();
  const bool dispatch_done = parts_->dispatcher.Run();
  if (!dispatch_done) parts_->more_work = true;
  parts_->polls.Tick(dispatch_done);
  parts_->workflows.held_polls().Tick(parts_->sessions);
  // The dispatcher ends the expired tasks that it finds. Their events are dispatched in the next step.
  if (parts_->EnqueueEvents()) parts_->more_work = true;
  parts_->lifecycle.dead_hooks().Tick(parts_->sessions.budget());
  parts_->workflows.Flush();
  parts_->timers.Flush();
  if (!context.relations.empty()) erasure::FlushRelations(context);
  context.heads.Rest();
  return parts_->Seal();
}

void BrokerCore::SetClock(const ClockNote& clock) { parts_->new_clock = clock; }

void BrokerCore::Parts::TakeClock() {
  const Span before = std::exchange(context.clock, *new_clock).offset;
  new_clock.reset();
  moments.Store();
  if (before != context.clock.offset) schedules.OnClockSet(context.clock.offset - before);
}

void BrokerCore::Parts::Apply(Command& command) {
  // Tasks that a command names by id, or counts, must be in their lanes.
  if (!std::holds_alternative<EnqueueCommand>(command) && !std::holds_alternative<SessionInput>(command) &&
      !std::holds_alternative<DeliveriesReleased>(command)) {
    enqueuer.CloseBlock();
  }
  std::visit(
      Overloaded{
          [&](EnqueueCommand& enqueue) {
            if (!enqueue.following.empty()) return context.ReplyTo(enqueue.ticket, SubmitInOrder(enqueue));
            if (enqueue.cache_lookups.empty() && enqueue.cursor == nullptr) return enqueuer.Enqueue(enqueue);
            context.ReplyTo(enqueue.ticket, Submit(enqueue));
          },
          [&](cursors::CursorCommand& cursor) { context.ReplyTo(cursor.ticket, cursor_table.Apply(cursor)); },
          [&](cursors::ListCommand& list) {
            context.ReplyTo(list.ticket, list.sources ? source_table.List(list) : cursor_table.List(list));
          },
          [&](cursors::SourceCommand& source) { context.ReplyTo(source.ticket, source_table.Apply(source)); },
          [&](uids::FindCommand& find) {
            find.wait&& watchers.full() ? context.ReplyTo(find.ticket, TooManyWatchers()) : uid_table.Apply(find);
          },
          [&](uids::UpdateCommand& update) { context.ReplyTo(update.ticket, uid_table.Apply(update)); },
          [&](result_cache::GetCommand& get) { cache_entries.Apply(get); },
          [&](result_cache::InvalidateCommand& invalidate) { cache_entries.Apply(invalidate); },
          [&](SessionInput& input) {
            sessions.Input(input);
            if (input.goodbye) declared_schedules.CheckSoon();
          },
          [&](OpenSessionCommand& open) { OpenSession(open); },
          [&](SessionBroken& broken) {
            sessions.Broken(broken);
            declared_schedules.CheckSoon();
          },
          [&](DeliveriesReleased& released) { sessions.Release(released); },
          [&](DrainWorkerCommand& drain) { sessions.Drain(drain); },
          [&](GetTaskCommand& get) {
            ShowRecord(get.task);
            context.ReplyTo(get.ticket, TaskReply{queries.Snapshot(get.task)});
          },
          [&](ResolveKeyCommand& key) { context.ReplyTo(key.ticket, lookup::ResolveKey(workflows.env(), key)); },
          [&](ListByKeyCommand& list) { context.ReplyTo(list.ticket, lookup::ListByKey(context, queries, list)); },
          [&](WatchTaskCommand& watch) { Watch(watch); },
          [&](UnwatchCommand& unwatch) {
            watchers.Remove(unwatch.ticket);
            streams.Unfollow(unwatch.ticket);
            uid_table.Unwatch(unwatch.ticket);
          },
          [&](files::UploadCommand& upload) { context.ReplyTo(upload.ticket, task_files.Upload(upload)); },
          [&](files::AbortCommand& aborted) { context.ReplyTo(aborted.ticket, task_files.Abort(aborted)); },
          [&](files::AttachCommand& attach) { context.ReplyTo(attach.ticket, task_files.Attach(attach)); },
          [&](files::CheckLeaseCommand& check) {
            context.ReplyTo(check.ticket, absl::Status(workflows.env().CheckLease(check.task, check.token).status()));
          },
          [&](output::EmitCommand& emit) { context.ReplyTo(emit.ticket, streams.Emit(emit)); },
          [&](output::FollowCommand& follow) { context.ReplyTo(follow.ticket, Follow(follow)); },
          [&](CancelTaskCommand& cancel) { Cancel(cancel); },
          [&](RetryTaskCommand& retry) { Retry(retry); },
          [&](UpdateTaskCommand& update) { Update(update); },
          [&](SetReleaseCommand& set) { context.ReplyTo(set.ticket, releases::SetRelease(workflows.env(), set)); },
          [&](DeleteTaskCommand& gone) { eraser.Apply(gone); },
          [&](erasure::EraseCommand& erase) { eraser.Add(erase); },
          [&](MoveTaskCommand& move) { dead_letter::Mover(workflows.env(), dispatcher.deliverer()).Apply(move); },
          [&](ExplainTaskCommand& explain) { explains.push_back(explain); },
          [&](SubscribeCommand& subscribe) { Subscribe(subscribe); },
          [&](PutRecordsCommand& put) { Put(put); },
          [&](compaction::StartCommand& start) { compaction_sweeper.Apply(start); },
          [&](compaction::BudgetCommand& budget) { compaction_sweeper.Apply(budget); },
          [&](ListLanesCommand& list) {
            lists.push_back({context.state.young().next_number(), list});
          },
          [&](ListRunningCommand& list) {
            lists.push_back({context.state.young().next_number(), list});
          },
          [&](RecentBlocksCommand& list) {
            lists.push_back({context.state.young().next_number(), list});
          },
          [&](QueueCommand& queue) { ApplyToQueue(queue); },
          [&](DeadTasksCommand& dead) {
            queue_admin.Apply(dead,
                              [&](TaskId task) { return flows::FindCompensation(workflows.env(), task).workflow; });
          },
          [&](ListKeysCommand& list) { queue_admin.Apply(list); },
          [&](ReleaseKeyCommand& release) { queue_admin.Apply(release); },
          [&](StatusCommand& status) { queries.Answer(status, applied.epoch, source_table, schedules); },
          [&](ScheduleCommand& schedule) {
            schedules.Apply(schedule);
            if (!schedule.read_only()) declared_schedules.CheckSoon();
          },
          [&](ListSchedulesCommand& list) { schedules.Answer(list); },
          [&](ThrottleCommand& throttle) {
            throttles.Apply(throttle);
            if (!throttle.read_only()) dispatcher.ThrottlesChanged();
          },
          [&](ListThrottlesCommand& list) { throttles.Answer(list); },
          [&](costs::ReportCommand& report) {
            context.ReplyTo(report.ticket, throttles.meters().ledger().Report(report));
          },
          [&](FollowCoolingsCommand& follow) { coolings.Apply(follow); },
          [&](CoolCommand& cool) { coolings.Apply(cool); },
          [&](TakeStatsCommand& take) { context.ReplyTo(take.ticket, context.stats.Take(context.now.wall)); },
          [&](SampleQueuesCommand& sample) { queries.Answer(sample, estimator); },
          [&](GetStepsCommand& get) { workflows.Apply(get); },
          [&](ListChildrenCommand& list) { workflows.Apply(list); },
          [&](ApplyStepCommand& step) {
            workflows.Apply(step);
            streams.StepApplied(step.task);
            task_files.StepApplied(step);
            throttles.meters().ledger().NoteStep(step);
            if (context.quotas.any()) PaceParent(step);
          },
          [&](SignalCommand& signal) { workflows.Apply(signal); },
          [&](RetryWorkflowCommand& retry) { workflows.Apply(retry); },
          [&](OpenCallbackCommand& callback) { workflows.Apply(callback); },
          [&](FinishCallbackCommand& callback) { workflows.Apply(callback); },
          [&](pull::PollCommand& poll) { polls.Apply(poll); },
          [&](pull::AbandonCommand& abandon) {
            abandon.tasks.empty() ? polls.Withdraw(abandon.poll) : pull_leases.Apply(abandon);
          },
          [&](pull::ReportCommand& report) {
            polls.NoteFreedSlots(report);
            pull_leases.Apply(report);
          },
          [&](pull::ReceiptsCommand& receipts) { pull_leases.Apply(receipts); },
          [&](GroupBacklogCommand& step) {
            context.ReplyTo(step.ticket,
                            groups::Advance(context, lifecycle, dispatcher, step.queue, std::move(step.scan)));
          },
          [&](DemandCommand& step) {
            context.ReplyTo(step.ticket, demand::Advance(context, dispatcher, *step.pool, std::move(step.count)));
          },
      },
      command);
}

void BrokerCore::Parts::PaceParent(const ApplyStepCommand& step) {
  const Lease* lease = context.state.FindLease(step.task);
  if (lease == nullptr || lease->token != step.token) return;
  const auto pace = [&](const v1::TaskSpec& child) {
    const QueueState* queue =
        child.queue().empty() ? context.state.FindQueue(lease->queue) : context.state.FindQueue(child.queue());
    const Span pause = queue == nullptr ? 0 : quota::DelayHandlers(context, *queue);
    SessionMessage unaudited;
    if (pause > 0) dispatcher.HandlerCools(*lease, CoolScope::kType, context.now.wall + pause, &unaudited);
  };
  if (step.request->has_call()) pace(step.request->call());
  for (const auto& choice : step.request->select().cases()) {
    if (choice.has_call()) pace(choice.call());
  }
}

void BrokerCore::Parts::OpenSession(const OpenSessionCommand& command) {
  sessions.Open(command);
  std::optional<SessionWelcome>& welcome = context.MessageFor(command.stream).welcome;
  if (!welcome) return;
  declared_schedules.AddWorker(command, welcome->number);
}

absl::StatusOr<EnqueueReply> BrokerCore::Parts::Submit(const EnqueueCommand& command) {
  const auto enqueue = [this](const EnqueueCommand& batch) -> absl::StatusOr<EnqueueReply> {
    if (batch.tasks.empty()) return EnqueueReply();
    if (batch.cache_lookups.empty()) return enqueuer.Submit(batch);
    return result_cache::EnqueueWithLookups(context, lifecycle, enqueuer, batch);
  };
  if (command.cursor == nullptr) return enqueue(command);
  return cursor_table.Advance(*command.cursor, command.principal.get(), [&] {
    return command.cursor->uids.empty() ? enqueue(command) : uid_table.EnqueueRows(command, enqueue);
  });
}

absl::StatusOr<EnqueueReply> BrokerCore::Parts::SubmitInOrder(EnqueueCommand& command) {
  ASSIGN_OR_RETURN(EnqueueReply all, Submit(command));
  for (EnqueueCommand& next : command.following) {
    next.principal = command.principal;
    absl::StatusOr<EnqueueReply> reply = Submit(next);
    if (!reply.ok()) break;  // the caller gets the error when it sends this request first
    for (result_cache::LookupReply& lookup : reply->cache_lookups) lookup.index += all.results.size();
    all.cache_lookups.insert(all.cache_lookups.end(), reply->cache_lookups.begin(), reply->cache_lookups.end());
    all.changes.insert(all.changes.end(), reply->changes.begin(), reply->changes.end());
    all.results.insert(all.results.end(), reply->results.begin(), reply->results.end());
  }
  return all;
}

absl::StatusOr<State> BrokerCore::Parts::CancelTask(TaskId task, const std::string& reason) {
  if (Lease* lease = context.state.FindLease(task)) {
    context.effects.needs_sync = true;
    if (!lease->cancel_requested) {
      lifecycle.RequestCancel(lease, reason);
      sessions.SendCancel(*lease);
    }
    if (watchers.Watched(task)) watchers.Notify(queries.Snapshot(task));
    return State::kRunning;
  }
  RETURN_IF_ERROR(lifecycle.CancelWaiting(task, reason));
  context.effects.needs_sync = true;
  return State::kCancelled;
}

absl::StatusOr<TaskId> BrokerCore::Parts::CancelSelected(const CancelTaskCommand& command) {
  const auto selected = lifecycle.Load(command.task);  // CancelTask reports an error
  const auto [holder, successor] =
      command.by_key && selected.ok() ? lookup::SuccessionOf(lifecycle, *selected) : lookup::Succession{command.task};
  for (const TaskId id : {holder, successor}) {
    if (id.empty() || command.force) continue;
    if (const auto task = lifecycle.Load(id); task.ok()) RETURN_IF_ERROR(cache_entries.CheckNotShared(*task));
  }
  // First, because it would take the key from a cancelled holder.
  if (!successor.empty()) RETURN_IF_ERROR(CancelTask(successor, command.reason).status());
  if (!pull_leases.EnforceCancellation(holder)) RETURN_IF_ERROR(CancelTask(holder, command.reason).status());
  return holder;
}

void BrokerCore::Parts::Cancel(const CancelTaskCommand& command) {
  // A retry must neither end a pull lease, as a second cancellation does, nor cancel a newer successor.
  const Lease* lease = context.state.FindLease(command.task);
  const bool once = command.request != 0 && (command.by_key || (lease != nullptr && lease->pulled));
  bool is_retry = true;
  const auto cancel = [&] {
    is_retry = false;
    return CancelSelected(command);
  };
  const absl::StatusOr<TaskId> task =
      once ? flows::StoreOnce(workflows.env(), {command.request, command.task.value()}, 0, cancel) : cancel();
  if (!task.ok()) return context.ReplyTo(command.ticket, task.status());
  if (is_retry && !lifecycle.Unfinished(*task)) {
    return context.ReplyTo(command.ticket, lifecycle.CancelWaiting(*task, command.reason));  // says how it has ended
  }
  CancelReply reply = {.task = *task};
  if (context.state.FindLease(*task) != nullptr) {
    reply.state = State::kRunning;
  } else if ((workflows.Tick() || is_retry) && lifecycle.Unfinished(*task)) {
    reply.state = State::kBlocked;  // a workflow without running children is cancelled by now
  }
  context.ReplyTo(command.ticket, reply);
}

void BrokerCore::Parts::Update(const UpdateTaskCommand& command) {
  absl::Status status = command.redrive ? flows::CheckRetry(workflows.env(), command.task) : absl::OkStatus();
  status.ok() ? enqueuer.Update(command) : context.ReplyTo(command.ticket, std::move(status));
}

void BrokerCore::Parts::Retry(const RetryTaskCommand& command) {
  if (command.bulk) {
    const TaskId compensated = flows::FindCompensation(workflows.env(), command.task).workflow;
    if (!compensated.empty()) return context.ReplyTo(command.ticket, RetryReply{.compensated = compensated});
  } else if (absl::Status refusal = flows::CheckRetry(workflows.env(), command.task); !refusal.ok()) {
    return context.ReplyTo(command.ticket, std::move(refusal));
  }
  if (const Obsolete obsolete = command.bulk ? lifecycle.FindObsolete(command.task) : Obsolete::kNo;
      obsolete != Obsolete::kNo) {
    return context.ReplyTo(command.ticket, RetryReply{.skipped = obsolete});
  }
  Lease* lease = context.state.FindLease(command.task);
  absl::Status status = lease != nullptr ? pull_leases.Revoke(lease, command.force) : lifecycle.RunNow(command.task);
  if (!status.ok()) {
    context.ReplyTo(command.ticket, std::move(status));
    return;
  }
  context.effects.needs_sync = true;
  context.ReplyTo(command.ticket, RetryReply{context.now.wall});
}

void BrokerCore::Parts::ApplyToQueue(const QueueCommand& command) {
  if (absl::Status cleanup = flows::CheckNoPendingCleanup(workflows.env(), command); !cleanup.ok()) {
    return context.ReplyTo(command.ticket, std::move(cleanup));
  }
  const QueueState* queue = command.verb == QueueVerb::kDelete ? context.state.FindQueue(command.queue) : nullptr;
  if (queue != nullptr) {
    absl::Status deletable = dead_letter::CheckDeletable(context.state, queue->name);
    if (!deletable.ok()) return context.ReplyTo(command.ticket, std::move(deletable));
  }
  pull_leases.Prepare(command);
  if (queue == nullptr) return queue_admin.Apply(command);
  const QueueId id = queue->id;
  const bool has_history = queue->counters.completed_total > 0;
  queue_admin.Apply(command);
  if (context.state.FindQueue(id) != nullptr) return;
  eraser.QueueDeleted(id, has_history, command.related_queue_patterns);
  task_files.QueueDeleted();
}

void BrokerCore::Parts::Erase() {
  enqueuer.CloseBlock();
  EnqueueEvents();
  eraser.Tick();
  if (eraser.next_due() <= context.now.wall) more_work = true;
}

void BrokerCore::Parts::Sweep() {
  output::Collector& collector = streams.collector();
  collector.Hurry();
  collector.Tick();
  compaction_sweeper.Tick(eraser.IsBusy(compaction_sweeper.request_sequence()) || !collector.idle() ||
                          task_files.next_due() <= context.now.wall);
}

absl::Status BrokerCore::Parts::TooManyWatchers() const {
  return LimitReached("limits.watchers",
                      fmt::format("{} calls are already waiting for tasks; retry later", context.options.max_watchers),
                      absl::Seconds(1));
}

absl::StatusOr<output::FollowReply> BrokerCore::Parts::Follow(const output::FollowCommand& command) {
  if (watchers.full() || streams.reader_count() >= context.options.max_watchers) return TooManyWatchers();
  ShowRecord(command.task);
  ASSIGN_OR_RETURN(output::FollowReply reply, streams.Follow(command.ticket, queries.Snapshot(command.task)));
  if (!HasFinished(reply.snapshot)) watchers.Add({command.ticket, command.task, /*only_end=*/true});
  return reply;
}

void BrokerCore::Parts::Watch(const WatchTaskCommand& command) {
  if (watchers.full()) return context.ReplyTo(command.ticket, TooManyWatchers());
  ShowRecord(command.task);
  TaskSnapshot snapshot = queries.Snapshot(command.task);
  if (!HasFinished(snapshot)) watchers.Add(command);
  context.ReplyTo(command.ticket, TaskReply{std::move(snapshot)});
}

void BrokerCore::Parts::Subscribe(const SubscribeCommand& command) {
  const QueueState* queue = context.state.FindQueue(command.queue);
  if (queue == nullptr) {
    context.ReplyTo(command.ticket, absl::NotFoundError(fmt::format("queue {} not found", command.queue)));
    return;
  }
  if (watchers.full()) return context.ReplyTo(command.ticket, TooManyWatchers());
  watchers.Subscribe(command.ticket, queue->id, command.type);
  context.ReplyTo(command.ticket, absl::OkStatus());
}

void BrokerCore::Parts::AdvanceWorkflows() {
  if (context.state.has_labelled_types()) {
    enqueuer.CloseBlock();
    dispatcher.Prepare();
    dispatcher.StartGraphs();
  }
  if (!workflows.Tick()) return;
  AdvanceTimers();
  for (const TaskId task : workflows.TakeProgressed()) {
    if (!watchers.Watched(task)) continue;
    const TaskSnapshot snapshot = queries.Snapshot(task);
    if (snapshot.state == State::kBlocked || snapshot.state == State::kRunning) watchers.Notify(snapshot);
  }
}

// A due graph needs no worker, so it does not wait in its lane for a throttle.
void BrokerCore::Parts::AdvanceTimers() {
  std::vector<TaskId> unblocked;
  if (!timers.Advance(&unblocked)) more_work = true;
  for (const TaskId task : unblocked) workflows.env().work.Add(task);
}

bool BrokerCore::Parts::EnqueueEvents() {
  if (!lifecycle.emitter().has_pending()) return false;
  lifecycle.emitter().Flush(enqueuer);
  dispatcher.Prepare();  // before Seal forgets which lanes have changed
  return true;
}

void BrokerCore::Parts::Explain() {
  if (explains.empty()) return;
  dispatcher.Prepare();
  for (const ExplainTaskCommand& explain : explains) explainer.Answer(explain);
  explains.clear();
}

void BrokerCore::Parts::ShowRecord(TaskId task) {
  if (context.options.paused) return;
  context.commit.Settle(Family::kTasks, context.keys.TaskRecord(task));
  workflows.env().journals.Publish(task);
}

bool BrokerCore::Parts::AnswerLists() {
  const auto settled = [this](Family family, std::string_view key) {
    if (family == Family::kIndex) timers.NoteStored(ParseTimerKey(key));
  };
  const auto settle = [&](uint64_t before) {
    return context.options.paused || context.commit.SettleOld(context.now.elapsed, before, kSettledPerStep, settled);
  };
  for (; !lists.empty(); lists.pop_front()) {
    if (!settle(lists.front().young)) return false;
    std::visit([this](const auto& list) { queries.Answer(list); }, lists.front().question);
  }
  return settle(0);
}

void BrokerCore::Parts::Put(const PutRecordsCommand& command) {
  for (const PutRecordsCommand::Record& record : command.records) {
    const std::string key = context.keys.OfApi(command.kind, record.id);
    if (record.body.empty()) {
      context.commit.Delete(Family::kMeta, key);
    } else {
      context.PutBody(Family::kMeta, key, record.body);
    }
  }
  context.effects.needs_sync = true;
  context.ReplyTo(command.ticket, absl::OkStatus());
}

Effects BrokerCore::Parts::TakeEffects() {
  Effects effects = std::exchange(context.effects, {});
  if (context.clock.offset != 0) ToWallTime(context.clock.offset, &effects);
  return effects;
}

CoreBatch BrokerCore::Parts::Seal() {
  CoreBatch batch;
  context.usage.Flush();
  if (!usage_backfill.Tick()) more_work = true;
  usage::CountNewHistory(context);
  context.history.Store();
  for (const auto& [bucket, keys] : context.forgotten) {
    std::string body;
    for (const std::string& key : keys) PutBytes(&body, key);
    context.PutBody(Family::kIndex, context.keys.ExpiryList(bucket, context.sequence), body);
  }
  context.forgotten.clear();
  checkpointer.DemandIfLanesAreFull();
  if (!started || !context.commit.empty() || context.state.has_changes() || checkpointer.unfinished()) {
    // The first batch must be on disk before anything is handed out under its epoch.
    if (!started) {
      context.effects.needs_sync = true;
      // No such key exists. It puts the time into the hash, so that two terms never start with the same commit, even
      // if a restored etcd gave them the same epoch.
      context.commit.Delete(Family::kMeta, AppliedKey(context.keys.partition()) + std::to_string(context.now.wall));
    }
    started = true;
    checkpointer.Store();
    context.stats.MarkBatch();
    context.state.ClearChanges();
    const std::string key = AppliedKey(context.keys.partition());
    applied.sequence = context.sequence;
    applied.time_micros = context.now.wall;
    batch.writes = context.commit.Seal();
    context.blocks.Seal();
    // The chain covers the operations before `applied` itself, which carries it.
    applied.hash = ChainHash(applied.hash, applied.sequence, batch.writes.operations());
    batch.writes.Put(Family::kMeta, key, EncodeApplied(key, applied));
    batch.sequence = applied.sequence;
  }
  batch.effects = TakeEffects();
  return batch;
}

void BrokerCore::Committed() {
  parts_->context.commit.Committed();
  parts_->context.blocks.Committed();
}

CoreNow BrokerCore::next_deadline() const {
  if (parts_->context.options.paused) return {kNever, kNever};
  if (parts_->more_work || !parts_->started || parts_->checkpointer.unfinished()) return {0, 0};
  return {
      std::min({parts_->timers.next_wake(), parts_->janitor.next_due(), parts_->compaction_sweeper.next_due(),
                parts_->key_backfill.next_due(), parts_->schedules.next_due(), parts_->throttles.meters().next_wake(),
                parts_->queue_admin.next_due(), parts_->workflows.next_due(), parts_->workflows.held_polls().next_due(),
                parts_->eraser.next_due(), parts_->streams.collector().next_due(), parts_->pull_leases.next_deadline(),
                parts_->timeouts.next_due(), parts_->task_files.next_due()}),
      std::min({parts_->sessions.next_deadline(), parts_->polls.next_deadline(),
                parts_->lifecycle.dead_hooks().next_due()})};
}

void BrokerCore::StopDispatch() {
  parts_->dispatcher.Stop();
  parts_->context.summaries.StopLingering();
  StopHolding();
}

void BrokerCore::StopHolding() { parts_->workflows.held_polls().Stop(); }

bool BrokerCore::owes_answers() const { return !parts_->lists.empty() || parts_->eraser.owes_replies(); }

const YoungKeys& BrokerCore::young() const { return parts_->context.state.young(); }

ShelfCounts BrokerCore::shelf_counts() const { return parts_->context.blocks.shelf_counts(); }

uint64_t BrokerCore::epoch() const { return parts_->applied.epoch; }

std::string BrokerCore::DebugState() const {
  return RenderState(parts_->context.state) + parts_->throttles.meters().DebugState() + parts_->moments.DebugState();
}

}  // namespace penstock::broker
