#ifndef PENSTOCK_BROKER_CORE_COMMAND_H_
#define PENSTOCK_BROKER_CORE_COMMAND_H_

// What the core can be told. Edges validate every field, build a command, post it to the engine's mailbox and
// wait for the effect that carries its ticket. Text is viewed, not copied: `keepalive` owns the bytes behind the views.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/compaction/commands.h"
#include "broker/core/costs/commands.h"
#include "broker/core/cursors/commands.h"
#include "broker/core/erasure/commands.h"
#include "broker/core/files/commands.h"
#include "broker/core/output/commands.h"
#include "broker/core/pull/commands.h"
#include "broker/core/result_cache/commands.h"
#include "broker/core/uids/commands.h"
#include "broker/model/cooling.h"
#include "broker/model/demand.h"
#include "broker/model/group_backlog.h"
#include "broker/model/key_scope.h"
#include "broker/model/queue_metadata.h"
#include "broker/model/queue_settings.h"
#include "broker/model/task_terms.h"
#include "broker/model/types.h"
#include "broker/model/workflow.h"

namespace penstock::v1 {
class ApplyStepRequest;
class TaskError;
}  // namespace penstock::v1

namespace penstock::broker {

// 16 bytes that make a repeated enqueue harmless; all zero: none.
struct RequestId {
  uint64_t high = 0;
  uint64_t low = 0;
  bool empty() const { return high == 0 && low == 0; }
};

// The TaskSpec.signal of one task of an EnqueueCommand.
struct EnqueuedSignal {
  size_t index = 0;  // of the task
  std::string name;
  std::string data;
  std::string content_type;
};

struct EnqueueCommand {
  Ticket ticket;
  RequestId request_id;
  // With a request id: a hash of what the tasks are, so that the id is not taken for that of another request. 0:
  // unknown.
  uint64_t content_hash = 0;
  std::vector<NewTask> tasks;  // all or none
  // The request has no list `tasks`, but a `task`: so errors name its fields.
  bool single = false;
  std::shared_ptr<const void> keepalive;
  // The authenticated caller, whose request IDs are separate from those of others. Null: none.
  std::shared_ptr<const std::string> principal = nullptr;
  bool is_producer = true;  // the principal may wait for the tasks
  // For tasks of one queue: it must exist (NotFound) and have this QueueMetadata::version (Aborted).
  std::optional<uint64_t> queue_version = std::nullopt;
  std::vector<result_cache::Lookup> cache_lookups = {};  // one for each task with TaskTerms::cached
  // Stored with the tasks, which may be none, if the cursor still has this version (Aborted).
  std::shared_ptr<const cursors::Cursor> cursor = nullptr;
  // Applied in order after this command, with its principal, until one fails. Their results extend its reply.
  std::vector<EnqueueCommand> following = {};
  std::vector<EnqueuedSignal> signals = {};  // ordered by index
  static bool read_only() { return false; }
};

// --- workers ---

struct HandledType {
  std::string type;
  uint32_t max_concurrency = 0;  // 0: limited by credit alone
  bool dead_hook = false;
};

struct HeldTask {
  TaskId task;
  FencingToken token;
  bool started = false;
};

// A worker connects or resumes. Answered by a SessionMessage for `stream` with a welcome, or with an end.
struct OpenSessionCommand {
  Ticket stream;
  std::string session_id;  // the secret; for a new session chosen by the edge
  bool resume = false;
  std::string worker_name;
  std::vector<std::string> queues;
  std::vector<HandledType> types;
  uint32_t concurrency = 1;
  Span lease = 0;  // 0: the default
  std::string host;
  int32_t pid = 0;
  std::string version;
  std::map<std::string, std::string> labels;
  std::vector<HeldTask> held_tasks;
  bool durable_steps = false;
  bool is_library = false;  // it can be expected to report starts and timeouts; see timeouts/README.md
  std::string release = {};
  bool retiring = false;
  std::shared_ptr<const std::vector<std::string>> declared_schedules = nullptr;  // null: not reported
  std::vector<std::string> queues_without_administer = {};                       // it cannot store their schedules
  static bool read_only() { return false; }
};

struct TaskStart {
  TaskId task;
  FencingToken token;
};

struct ErrorText {
  std::string_view type;
  std::string_view message;
  std::string_view detail;
  const v1::TaskError* reported = nullptr;  // for its base types; null if the broker created the error
};

enum class OutcomeKind : uint8_t { kCompleted, kFailed, kRejected, kSnoozed, kReleased, kCancelled };

struct TaskOutcome {
  TaskId task;
  FencingToken token;
  OutcomeKind kind = OutcomeKind::kCompleted;
  std::string_view result;        // completed
  std::string_view content_type;  // completed
  ErrorText error;                // failed, rejected
  std::optional<Span> delay;      // snoozed; failed: retry after
  Span run_duration = 0;          // how long ago the handler began; 0: unknown
  // Snoozed, failed: until `delay` has passed.
  CoolScope cool = CoolScope::kNone;
  bool child_failed = false;  // rejected
  bool keep_backoff = false;  // failed: `delay` cannot shorten the backoff
  // Rejected: the worker cannot continue the durable handler; see Lifecycle::Stop.
  flows::StopReason stop = flows::StopReason::kNone;
  // Released: by a shutdown, not by the handler. Absent: true if the worker is draining.
  std::optional<bool> interrupted = std::nullopt;
  // Completed: enqueued in the same commit, or the outcome counts as failed. Null: none, as mostly.
  std::shared_ptr<const std::vector<NewTask>> enqueue;
  // Snoozed: the steps on which the handler is suspended. Null: it is a plain snooze.
  std::shared_ptr<const std::vector<std::string>> steps = nullptr;
  // With `stop`: as in penstock.v1.WorkflowStop.
  std::string_view stop_step = {};
  std::string_view stop_message = {};
};

struct ProgressReport {
  TaskId task;
  FencingToken token;
  double percent = 0;
  std::string_view text;
  std::optional<std::string_view> checkpoint = {};  // absent: what was saved stays
  std::string follow_ups = {};                      // as in TaskCheckpoint
};

struct LogText {
  Time time = 0;
  std::string_view text;
};

struct LogReport {
  TaskId task;
  FencingToken token;
  std::vector<LogText> lines;
};

struct TypeCredit {
  std::string_view type;
  uint32_t credit = 0;
};

// Everything one WorkRequest carries. Renews the session's lease.
struct SessionInput {
  Ticket stream;
  uint32_t credit = 0;
  std::vector<TypeCredit> type_credits;
  std::vector<TaskStart> starts;
  std::vector<TaskOutcome> outcomes;
  std::vector<ProgressReport> progress_reports;
  std::vector<LogReport> log_reports;
  uint64_t frame_number = 0;
  bool stuck_changed = false;
  std::vector<TaskId> stuck_tasks;
  bool draining = false;
  bool goodbye = false;
  uint64_t released_bytes = 0;  // as in DeliveriesReleased
  std::shared_ptr<const void> keepalive;
  static bool read_only() { return false; }
};

// The stream ended without a goodbye: the session's grace begins.
struct SessionBroken {
  Ticket stream;
  bool stalled = false;  // the broker cancelled it to free memory, so the session keeps its whole lease
  static bool read_only() { return false; }
};

// Returns bytes to the send budget (send_budget/README.md). It does not renew the session's lease.
struct DeliveriesReleased {
  Ticket stream;
  uint64_t bytes = 0;   // the sum of Delivery::bytes() that the stream has ever sent or discarded
  bool closed = false;  // the stream is gone, with all its deliveries
  static bool read_only() { return true; }
};

struct DrainWorkerCommand {
  Ticket ticket;
  std::string worker;  // "w7" or a name
  static bool read_only() { return false; }
};

// --- tasks ---

struct GetTaskCommand {
  Ticket ticket;
  TaskId task;
  static bool read_only() { return true; }
};

// Selects the successor or the holder of a unique key, or else its newest task. FailedPrecondition: the filter
// leaves several types or groups.
struct ResolveKeyCommand {
  Ticket ticket;
  std::string queue;
  std::string unique_key;
  uint64_t request = 0;  // a hash of the request ID, whose retries select the same task; 0: none
  ScopeFilter scope = {};
  bool read_only() const { return request == 0; }
};

// Lists a page of the retained tasks with a unique key, newest first.
struct ListByKeyCommand {
  Ticket ticket;
  std::string queue;  // empty: all queues
  std::string unique_key;
  TaskId before = TaskId(UINT64_MAX);
  static bool read_only() { return true; }
};

// Answers at once with the task as it is, then after each change until it is finished or UnwatchCommand comes.
struct WatchTaskCommand {
  Ticket ticket;
  TaskId task;
  bool only_end = false;       // Wait: nothing between the first answer and the end
  bool until_failure = false;  // with only_end: also each change after which the task waits
  static bool read_only() { return true; }
};

struct UnwatchCommand {
  Ticket ticket;
  static bool read_only() { return true; }
};

struct CancelTaskCommand {
  Ticket ticket;
  TaskId task;
  std::string reason;
  uint64_t request = 0;  // a hash of the request ID; 0: none
  bool force = false;    // also if other callers have joined it through the result cache
  bool by_key = false;   // also cancels the holder or the successor of its unique key
  static bool read_only() { return false; }
};

struct RetryTaskCommand {
  Ticket ticket;
  TaskId task;
  bool force = false;  // also end a pull lease
  bool bulk = false;   // skip a compensated workflow or an obsolete task; see RetryReply
  static bool read_only() { return false; }
};

// A waiting task becomes another: everything but its queue's unique key, its FIFO key and its type. Answered by an
// UpdateReply. FailedPrecondition: it runs or is finished, or its queue drains. Aborted: it is another revision.
struct UpdateTaskCommand {
  Ticket ticket;
  TaskId task;
  uint32_t revision = 0;  // that `changed` was made from
  // All that it is to be, as for an enqueue; with `keep_start`, but for when it runs.
  NewTask changed;
  bool keep_start = true;
  std::shared_ptr<const void> keepalive;
  bool redrive = false;  // the task is dead, and is retried in its new form
  static bool read_only() { return false; }
};

// Moves a started handler to another release; see releases/README.md. Answered by an UpdateReply, whose run_time is 0
// unless the task waits for a time.
struct SetReleaseCommand {
  Ticket ticket;
  TaskId task;
  std::string release;  // empty: any worker may continue it
  std::optional<uint32_t> revision = {};
  bool redrive = false;  // the task is dead, and is retried on that release
  static bool read_only() { return false; }
};

// A task that waits, is dead or is cancelled is forgotten. FailedPrecondition: it is none of these.
// Unlike erasure::EraseCommand, it leaves finished children and events.
struct DeleteTaskCommand {
  Ticket ticket;
  TaskId task;
  static bool read_only() { return false; }
};

// Replaces a waiting task of `queue` with a new task in another queue; see dead_letter/mover.h.
struct MoveTaskCommand {
  Ticket ticket;
  TaskId task;
  std::string queue;
  std::string target;  // empty: the queue from which the task was dead-lettered
  // A pure function that checks the caller's permission for the target. Null: any queue is allowed.
  std::function<absl::Status(std::string_view target)> authorize = nullptr;
  // If an earlier task of the same FIFO key is waiting, move the first of them instead.
  bool in_key_order = false;
  // Moved in order after `task`, until one fails or is replaced by a predecessor, or the commit is large enough.
  std::vector<TaskId> following = {};
  static bool read_only() { return false; }
};

// See ExplainReply.
struct ExplainTaskCommand {
  Ticket ticket;
  TaskId task;
  static bool read_only() { return true; }
};

// Tells `ticket` of each task of the queue that finishes, by TaskEvents, until UnwatchCommand comes. Answered at once.
struct SubscribeCommand {
  Ticket ticket;
  std::string queue;
  std::string type;  // empty: all
  static bool read_only() { return true; }
};

// Keeps records of the API's, of which the core knows nothing: bulk jobs, the audit, the signing key.
struct PutRecordsCommand {
  struct Record {
    std::string id;
    std::string body;  // empty: the record is deleted
  };
  Ticket ticket;
  ApiRecord kind = ApiRecord::kBulkJob;
  std::vector<Record> records;
  static bool read_only() { return false; }
};

// The waiting tasks of a queue, lane by lane; the edge reads their blocks. See LanesReply.
struct ListLanesCommand {
  Ticket ticket;
  std::string queue;
  LaneId from_lane;    // lanes with this number or higher
  BlockId from_block;  // of from_lane: blocks with this number or higher
  uint32_t max_runs = 256;
  // Only lanes that may hold tasks of this FIFO key, or group: its NameHash; 0: all.
  uint64_t key = 0;
  uint64_t group = 0;
  static bool read_only() { return true; }
};

// Where a running task stands in a list of them: it keeps that until its attempt ends, also over a restart.
struct RunningPlace {
  SessionNumber session;
  FencingToken token;
};

// Running tasks of a queue by session, and in the order of their deliveries within it. See RunningReply.
struct ListRunningCommand {
  Ticket ticket;
  std::string queue;
  RunningPlace after;
  uint32_t limit = 100;
  static bool read_only() { return true; }
};

// What only the core knows about the newest blocks up to `last`. See RecentBlocksReply.
struct RecentBlocksCommand {
  Ticket ticket;
  std::string queue;  // empty: all queues
  uint64_t last = 0;
  bool with_progress = false;  // fill RecentBlocksReply::blocks
  static bool read_only() { return true; }
};

// --- queues ---

enum class QueueVerb : uint8_t { kCreate, kUpdate, kPause, kResume, kDrain, kPurge, kDelete, kGet };

struct QueueCommand {
  Ticket ticket;
  QueueVerb verb = QueueVerb::kCreate;
  std::string queue;
  QueueSettingsChange settings;                                   // create, update
  bool force = false;                                             // delete
  QueuePart part = {};                                            // pause, resume
  Span duration = 0;                                              // pause; 0: until it is resumed
  std::shared_ptr<const QueueMetadataChange> metadata = nullptr;  // create, update
  bool end_pull_leases = false;  // purge, forced delete: also delete the tasks that pollers hold
  // Delete: the other queues in which the children and events of its tasks are deleted too.
  std::vector<std::string> related_queue_patterns = {};
  bool allow_missing = false;   // update: creates a missing queue
  RouteOwner route_owner = {};  // create, update: the caller
  bool read_only() const { return verb == QueueVerb::kGet; }
};

enum class DeadVerb : uint8_t { kRedrive, kPurge };

struct DeadTasksCommand {
  Ticket ticket;
  DeadVerb verb = DeadVerb::kRedrive;
  std::string queue;
  std::string type;  // empty: all
  uint32_t limit = 1'000;
  static bool read_only() { return false; }
};

// FIFO keys of a queue that a task holds. See KeysReply.
struct ListKeysCommand {
  Ticket ticket;
  std::string queue;
  LaneId from_lane;  // lanes with this number or higher
  uint32_t limit = 100;
  static bool read_only() { return true; }
};

// Takes a key from the task that holds it, unless that is running. FailedPrecondition: it is. NotFound: nobody holds
// it.
struct ReleaseKeyCommand {
  Ticket ticket;
  std::string queue;
  std::string key;
  static bool read_only() { return false; }
};

// --- schedules: see schedule.h ---

struct ScheduleChange;

enum class ScheduleVerb : uint8_t { kCreate, kUpdate, kGet, kPause, kResume, kRunNow, kDelete };

struct ScheduleCommand {
  Ticket ticket;
  ScheduleVerb verb = ScheduleVerb::kGet;
  std::string name;
  std::shared_ptr<const ScheduleChange> change;  // create, update
  uint64_t request = 0;                          // run now: a hash of its request ID; 0: none
  bool read_only() const { return verb == ScheduleVerb::kGet; }
};

// In the order of their names.
struct ListSchedulesCommand {
  Ticket ticket;
  std::string after;  // names after this one
  uint32_t limit = 100;
  static bool read_only() { return true; }
};

// --- throttles: see throttle.h ---

struct ThrottleChange;

enum class ThrottleVerb : uint8_t { kCreate, kUpdate, kGet, kDelete, kReset };

struct ThrottleCommand {
  Ticket ticket;
  ThrottleVerb verb = ThrottleVerb::kGet;
  std::string name;
  std::shared_ptr<const ThrottleChange> change;  // create, update
  uint32_t max_meters = 100;                     // get: told of at most
  std::string scope = {};                        // reset; empty: all circuits
  bool read_only() const { return verb == ThrottleVerb::kGet; }
};

// In the order of their names.
struct ListThrottlesCommand {
  Ticket ticket;
  std::string after;  // names after this one
  uint32_t limit = 100;
  static bool read_only() { return true; }
};

// Answered with the coolings that hold, and then again for those that this partition's handlers and operators begin or
// end: see CoolingsReply. A core has one such ticket, the latest.
struct FollowCoolingsCommand {
  Ticket ticket;
  static bool read_only() { return true; }
};

// What other partitions have told, in its order.
struct CoolCommand {
  Ticket ticket;
  std::vector<Cooling> coolings;
  static bool read_only() { return false; }
};

// Queues, then workers, then totals; see StatusReply. At most `limit` of queues and workers in one step: the next
// command goes on after the last one of either.
struct StatusCommand {
  Ticket ticket;
  std::string after = {};                          // queues whose names follow this one
  std::optional<SessionNumber> after_worker = {};  // no queues any more: workers whose numbers follow this one
  uint32_t limit = UINT32_MAX;
  bool with_workers = true;
  static bool read_only() { return true; }
};
// What is asked for at once, so that other commands do not wait long behind a status: about a millisecond.
inline constexpr uint32_t kStatusPart = 256;

// Returns a stats::Sample and starts the next one. Only stats::Recorder may send this command.
struct TakeStatsCommand {
  Ticket ticket;
  static bool read_only() { return true; }
};

// Returns a page of the queues that have changed since they were last returned. Only QueueFeed may send this command.
struct SampleQueuesCommand {
  Ticket ticket;
  QueueId after = {};
  bool restart = false;  // treats every queue as changed
  static bool read_only() { return true; }
};

// Returns `count`, extended by one step.
struct DemandCommand {
  Ticket ticket;
  std::shared_ptr<const demand::WorkerPool> pool;
  demand::Count count;
  static bool read_only() { return true; }
};

// One step of a groups::Scan, which is also the reply.
struct GroupBacklogCommand {
  Ticket ticket;
  std::string queue;
  groups::Scan scan;
  static bool read_only() { return true; }
};

// --- workflows: each is answered by a WorkflowReply with the response of its RPC ---

// GetWorkflow or, with a token, ReadSteps.
struct GetStepsCommand {
  Ticket ticket;
  TaskId task;
  std::optional<FencingToken> token;
  bool ordered = false;
  std::string results_from = {};
  bool include_values = false;
  std::string step = {};  // empty: all
  static bool read_only() { return true; }
};

// ListStepChildren or, with a token, ReadStepResults.
struct ListChildrenCommand {
  Ticket ticket;
  TaskId task;
  std::optional<FencingToken> token;
  std::string step;
  uint32_t offset = 0;
  uint32_t limit = flows::kPageChildren;
  int state = 0;  // penstock.v1.StepState; 0: all
  bool include_values = false;
  static bool read_only() { return true; }
};

struct ApplyStepCommand {
  Ticket ticket;
  TaskId task;
  FencingToken token;
  std::shared_ptr<const v1::ApplyStepRequest> request;  // validated
  static bool read_only() { return false; }
};

struct SignalCommand {
  Ticket ticket;
  TaskId task;  // empty: the holder of the unique key
  std::string queue;
  std::string unique_key;
  std::string name;
  std::string data;
  std::string content_type;
  std::string sender;
  RequestId request_id;  // distinct from those of enqueues and of other senders
  uint64_t content_hash = 0;
  ScopeFilter scope = {};  // of the unique key
  std::string step = {};   // empty: any step may receive it
  static bool read_only() { return false; }
};

struct OpenCallbackCommand {
  Ticket ticket;
  TaskId task;
  FencingToken token;
  Span timeout = 0;
  uint64_t new_id = 0;  // random, so that a URL never matches another attempt, even after a restore
  static bool read_only() { return false; }
};

struct FinishCallbackCommand {
  enum class Kind { kComplete, kRetry, kReject };

  Ticket ticket;
  TaskId task;
  uint64_t callback_id = 0;
  Kind kind = Kind::kComplete;
  std::string data;  // the result or the error message
  std::string content_type;
  RequestId request_id;  // derived from the task, the callback and the kind
  static bool read_only() { return false; }
};

struct RetryWorkflowCommand {
  Ticket ticket;
  TaskId task;
  std::string from_step;
  Time failure_time = kNever;  // in wall time; a later failure is not retried
  static bool read_only() { return false; }
};

// Every command must declare read_only(): true if it changes no stored data. A paused fork accepts only such commands.
using Command =
    std::variant<EnqueueCommand, SessionInput, OpenSessionCommand, SessionBroken, DrainWorkerCommand, GetTaskCommand,
                 WatchTaskCommand, UnwatchCommand, ResolveKeyCommand, ListByKeyCommand, CancelTaskCommand,
                 RetryTaskCommand, UpdateTaskCommand, DeleteTaskCommand, MoveTaskCommand, ExplainTaskCommand,
                 SubscribeCommand, PutRecordsCommand, ListLanesCommand, ListRunningCommand, RecentBlocksCommand,
                 QueueCommand, DeadTasksCommand, ListKeysCommand, ReleaseKeyCommand, StatusCommand, ScheduleCommand,
                 ListSchedulesCommand, ThrottleCommand, ListThrottlesCommand, FollowCoolingsCommand, CoolCommand,
                 TakeStatsCommand, SampleQueuesCommand, DemandCommand, GroupBacklogCommand, GetStepsCommand,
                 ListChildrenCommand, ApplyStepCommand, SignalCommand, RetryWorkflowCommand, OpenCallbackCommand,
                 FinishCallbackCommand, pull::PollCommand, pull::AbandonCommand, pull::ReportCommand,
                 pull::ReceiptsCommand, result_cache::GetCommand, result_cache::InvalidateCommand,
                 cursors::CursorCommand, cursors::ListCommand, cursors::SourceCommand, compaction::StartCommand,
                 compaction::BudgetCommand, erasure::EraseCommand, output::EmitCommand, output::FollowCommand,
                 files::UploadCommand, files::AbortCommand, files::AttachCommand, files::CheckLeaseCommand,
                 DeliveriesReleased, SetReleaseCommand, costs::ReportCommand, uids::FindCommand, uids::UpdateCommand>;

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_COMMAND_H_
