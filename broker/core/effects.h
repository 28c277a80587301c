#ifndef PENSTOCK_BROKER_CORE_EFFECTS_H_
#define PENSTOCK_BROKER_CORE_EFFECTS_H_

// What follows from a batch of commands, as data. The engine releases a batch's effects once its writes are
// committed: replies, deliveries and events alike.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "absl/status/status.h"
#include "broker/core/command.h"
#include "broker/core/tenancy/producer_change.h"
#include "broker/model/queue_conditions.h"
#include "broker/model/queue_times.h"
#include "broker/model/quota.h"
#include "broker/model/schedule.h"
#include "broker/model/task_checkpoint.h"
#include "broker/model/task_stats.h"
#include "broker/model/throttle.h"
#include "broker/model/types.h"
#include "broker/storage/history.h"
#include "broker/storage/task_block.h"
#include "common/log_message.h"

namespace penstock::broker {

// --- replies ---

struct EnqueueResult {
  TaskId task;
  bool duplicate = false;
  bool replaced = false;  // the duplicate has become what the new one was to be
};

// What the core knows of a task without reading the store. The edge joins it with the store as it is after the same
// batch (api/task_reader.h): an exception record first, then the block, then history.
struct TaskSnapshot {
  TaskId task;
  enum class Place : uint8_t {
    kStore,  // nothing in memory: what the store says holds; a task in a living block without an exception record waits
    kRunning,   // leased: the fields below are set
    kFinished,  // finished at its first attempt: one of `finishes` names it
    kGone,      // purged or forgotten
  };
  Place place = Place::kStore;
  std::vector<HistoryAddress> finishes;
  std::weak_ptr<const TaskBlock> block;  // or a part with the task, while the core caches it; saves a second read
  // Running, and in watch events:
  State state = State::kAvailable;
  uint32_t attempt = 0;
  std::string worker;
  Time start_time = 0;  // 0: delivered, not started
  bool cancel_requested = false;
  bool stuck = false;
  double progress_percent = 0;
  std::string progress_text;
  Time progress_time = 0;        // 0: none reported
  Span progress_remaining = -1;  // of the run, if it goes on as it went; -1: nobody can tell
  // Why nobody runs it although it is available; empty: no outward reason.
  std::string waiting_reason;
  // Watch events about the end of a task; its history may be forgotten already.
  std::shared_ptr<const std::string> shared_result;  // one copy for all watchers; null: empty
  std::string result_content_type;
  Time end_time = 0;

  std::string result() const { return shared_result == nullptr ? std::string() : *shared_result; }
};

struct TaskReply {
  TaskSnapshot snapshot;
};

struct ResolveKeyReply {
  TaskId task;
};

struct ListByKeyReply {
  std::vector<TaskSnapshot> tasks;
  bool more = false;
};

struct CancelReply {
  State state = State::kCancelled;
  TaskId task = {};  // that has this state: the holder, if its successor was cancelled too
};

// Why a bulk redrive leaves a task alone.
enum class Obsolete : uint8_t { kNo, kSuperseded, kExpired };

struct RetryReply {
  Time run_time = 0;
  TaskId compensated = {};  // not empty: the bulk retry changed nothing because of this workflow
  Obsolete skipped = Obsolete::kNo;
};

struct MoveReply {
  TaskId task;  // the one that was deleted or skipped
  Obsolete skipped = Obsolete::kNo;
  std::vector<MoveReply> following = {};
};

struct UpdateReply {
  uint32_t revision = 0;
  Time run_time = 0;
};

// A span that is guessed: nine times in ten it is from `low` to `high`. kNever: nobody can tell.
struct SpanEstimate {
  Span expected = kNever;
  Span low = 0;
  Span high = kNever;
  bool known() const { return expected != kNever; }
};

// One thing that keeps a task from running; the numbers equal penstock.v1.WaitReason.Code.
struct WaitReason {
  enum class Code : uint8_t {
    kNotDue = 1,
    kQueuePaused = 2,
    kKeyHeld = 3,
    kKeyTurn = 4,
    kThrottled = 5,
    kCooling = 6,
    kNoWorker = 7,
    kNoWorkerWithLabels = 8,
    kWorkersDraining = 9,
    kWorkersBusy = 10,
    kTurn = 11,
    kBrokerStopping = 12,
    kReclaim = 13,
    kPrefetched = 14,
    kSuspect = 15,
    kSleep = 16,
    kSignal = 17,
    kChildren = 18,
    kQueueFull = 19,
    kCircuitOpen = 20,
    kLeased = 21,
    kUniqueKeyHeld = 22,
    kStuckHandler = 23,
    kDeadLettered = 24,
    kStopped = 25,
    kNoWorkerWithRelease = 26,
  };
  Code code = Code::kTurn;
  std::string text;
  std::vector<TaskId> tasks;  // in its way; at most 10
  std::string throttle;
  Time until = 0;  // when it ends by itself; 0: something has to happen first
};

// Why a task is not running.
struct ExplainReply {
  State state = State::kAvailable;
  std::vector<WaitReason> reasons;  // what to do about it first
  bool waits = false;               // the following are set
  uint64_t before = 0;              // tasks that are handed out before it, about
  uint64_t before_low = 0;
  uint64_t before_high = 0;
  SpanEstimate starts_in;
  std::string cache = {};  // as in penstock.v1.ExplainTaskResponse
};

// A run of waiting tasks of one lane in one block.
struct LaneRun {
  BlockId block;
  uint16_t entry = 0;               // the lane's directory entry in it
  uint16_t position = 0;            // as in FreshRun
  std::vector<uint64_t> gone = {};  // as in BlockState
};

struct LaneView {
  LaneId lane;
  std::string type;  // empty: the lane of a FIFO key, whose tasks may be of several
  uint8_t priority = 0;
  std::vector<LaneRun> runs;  // tasks enqueued without delay, oldest first
  bool has_timed = false;     // the store's timers of this lane hold more (scheduled, retryable, returned)
};

struct LanesReply {
  QueueId queue;
  std::vector<LaneView> lanes;
  // More runs are left, from here.
  bool more = false;
  LaneId next_lane;
  BlockId next_block;
  bool kept_input = false;  // QueueState::kept_input
};

struct RunningReply {
  std::vector<TaskSnapshot> tasks;
  std::vector<RunningPlace> places;  // of each of them
  // More may be left, after this place.
  bool more = false;
  RunningPlace next;
};

struct RecentBlocksReply {
  struct Queue {
    QueueId id;
    std::string name;
    LaneId first_lane;  // tasks that wait in earlier lanes were purged
    bool has_completed = false;
  };
  // A block from which tasks have been taken.
  struct Block {
    uint64_t id = 0;
    std::vector<uint64_t> finished;  // a bitmap of slots
    std::string finishes;            // AddressList::body
  };
  std::vector<Queue> queues;
  uint64_t end = 0;          // no block has this or a higher number yet
  std::string open_summary;  // the BlockSummary that the store lacks; empty: none
  // The following lists are complete from this block on.
  uint64_t first = 0;
  std::vector<TaskSnapshot> running;
  std::vector<Block> blocks;
};

struct QueueCounters {
  uint64_t scheduled = 0;
  uint64_t available = 0;
  uint64_t running = 0;
  uint64_t retryable = 0;
  uint64_t dead = 0;
  uint64_t enqueued_total = 0;
  uint64_t completed_total = 0;
  uint64_t failed_total = 0;
  uint64_t cancelled_total = 0;
  uint64_t dead_total = 0;
  uint64_t blocked = 0;
  uint64_t stopped = 0;  // records with a stop, in any state

  friend bool operator==(const QueueCounters&, const QueueCounters&) = default;
};

// What of a queue hands out nothing.
struct PauseView {
  QueuePart part;
  Time until = kNever;  // kNever: it is to be resumed
  bool cooled = false;  // a handler asked for it; otherwise an operator
};

// As in penstock.v1.ReleaseStats.
struct ReleaseView {
  std::string release;
  uint64_t tasks = 0;
  uint32_t workers = 0;
};

struct QueueView {
  QueueId id;
  std::string name;
  QueueSettings settings;
  std::shared_ptr<const QueueMetadata> metadata = QueueMetadata::Empty();
  bool paused = false;  // as a whole, by an operator
  std::vector<PauseView> pauses;
  bool draining = false;
  Time create_time = 0;
  QueueCounters counters;
  QueueTimes times;
  uint64_t waiting_bytes = 0;  // while there is a limit
  uint64_t stored_bytes = 0;
  bool stored_bytes_incomplete = false;
  uint64_t suspects = 0;                     // running, or ready to run
  SpanEstimate drained_in;                   // of what is due
  Time oldest_available = kNever;            // since when the oldest available task has been so
  std::vector<std::string> unhandled_types;  // at most 10
  // As in penstock.v1.Queue and QueueStats.
  std::vector<std::string> dead_letter_sources;
  uint64_t dead_lettered = 0;
  bool dead_letters_unhandled = false;
  std::vector<std::string> suspended_routes = {};  // the causes of findings
  std::vector<ReleaseView> releases = {};
  conditions::View conditions = {};
};

// The part of a worker's tasks that belongs to one queue.
struct WorkerLoad {
  std::string queue;
  uint32_t running = 0;
  uint32_t started = 0;
  Span oldest_run = 0;
  std::vector<TaskId> stuck_tasks = {};
};

struct WorkerView {
  SessionNumber number;  // worker_id is "w" and this number
  std::string name;
  std::string host;
  int32_t pid = 0;
  std::string version;
  std::vector<std::string> queues;
  std::vector<std::string> types;
  uint32_t concurrency = 0;
  uint32_t running = 0;
  uint32_t started = 0;
  Time connect_time = 0;
  Span silence = 0;
  bool connected = false;
  bool draining = false;
  std::vector<TaskId> stuck_tasks;
  Span oldest_run = 0;
  std::map<std::string, std::string> labels;
  bool pull = false;
  uint32_t waiting_polls = 0;
  std::string release = {};
  bool retiring = false;
  // Only for a worker with several queues: those in which it has tasks. A stuck task's queue may be unknown.
  std::vector<WorkerLoad> loads = {};
};

// A throttle that exists, and how many of the queues, types, groups or keys that it counts apart it keeps waiting now.
struct ThrottleLoad {
  std::string name;
  uint64_t waiting = 0;
  bool has_breaker = false;
  uint64_t open_circuits = 0;
  uint64_t circuits_opened = 0;          // since the core started
  std::vector<std::string> queues = {};  // empty: all
};

struct StatusReply {
  std::vector<QueueView> queues;    // in the order of their names
  std::vector<WorkerView> workers;  // in the order of their numbers
  bool more_queues = false;
  bool more_workers = false;
  // From here on only with the last workers.
  uint64_t epoch = 0;
  uint64_t type_count = 0;
  uint64_t lane_count = 0;
  uint64_t running_count = 0;
  std::vector<ThrottleLoad> throttles;  // in the order of their numbers
  uint64_t cooled_waiting = 0;          // queues, types, groups and keys that are left alone, and have tasks that wait
  std::vector<cursors::Source> sources = {};  // without relays, and with only the latest gap
  std::vector<quota::View> quotas = {};
  std::vector<ScheduleView> schedules = {};  // only those that may have a finding
};

// What rates, charts and statistics need to know about a queue.
struct QueueSample {
  QueueId id;
  std::string name = {};
  QueueCounters counters = {};
  Time oldest_available = kNever;  // partition time, also outside the core
  bool deleted = false;
};

struct QueueSamplesReply {
  std::vector<QueueSample> queues;  // sorted by ID; deleted queues have no name
  bool restarted = false;           // this page and the following ones list every queue
  bool more = false;
};

struct QueueReply {
  QueueView queue;
  uint64_t purged = 0;
  std::vector<std::string> dead_letter_sources = {};  // get: the queues that dead-letter into it, sorted
};

// A FIFO key that a task holds. The key itself stands in that task's spec.
struct KeyView {
  TaskId holder;
  State state = State::kRunning;  // of the holder: running, retryable, available again, or dead
  Time due = 0;                   // when it runs again; 0: it is running or dead
  uint64_t waiting = 0;           // tasks behind it
  SpanEstimate drained_in;
  std::optional<PauseView> pause;  // of the key; without its name
};

struct KeysReply {
  std::vector<KeyView> keys;
  bool more = false;
  LaneId next_lane;
};

struct DeadTasksReply {
  uint64_t changed = 0;
  uint64_t remaining = 0;
  bool exhausted = false;
  std::vector<TaskId> compensated = {};  // workflows that a redrive skipped
  uint64_t superseded = 0;
  uint64_t expired = 0;
};

struct ScheduleReply {
  ScheduleView schedule;
  TaskId task;  // run now
};

struct SchedulesReply {
  std::vector<ScheduleView> schedules;
  bool more = false;
};

struct ThrottleReply {
  ThrottleView throttle;
  uint64_t closed_circuits = 0;  // reset
};

struct ThrottlesReply {
  std::vector<ThrottleView> throttles;  // without their meters
  bool more = false;
};

struct CoolingsReply {
  std::vector<Cooling> coolings;
};

struct EnqueueReply {
  std::vector<EnqueueResult> results;
  std::vector<result_cache::LookupReply> cache_lookups = {};
  bool repeated = false;        // the results are those of an earlier command with the same request ID
  uint64_t cursor_version = 0;  // the new version of EnqueueCommand::cursor
  // With EnqueueCommand::queue_version: one for each result. See state/id_salts.h.
  std::vector<uint64_t> id_salts = {};
  tenancy::ProducerChanges changes = {};
};

// For the audit log.
struct StartedCooldown {
  std::string queue;
  QueuePart part;
  Span duration = 0;
};

struct WorkflowReply {
  std::string response;  // serialized, with wall times
  tenancy::ProducerChanges changes = {};
  std::vector<StartedCooldown> cooldowns = {};
};

struct Delivery {
  TaskId task;
  FencingToken token;
  uint32_t attempt = 1;
  uint32_t max_attempts = 0;
  Time create_time = 0;
  Span run_timeout = 0;
  bool has_steps = false;
  // The serialized TaskSpec; `keepalive` owns the bytes: its block, or what the task was changed to.
  std::string_view spec;
  std::shared_ptr<const void> keepalive;
  std::shared_ptr<const TaskCheckpoint> checkpoint;  // null: none
  Span clock_offset = 0;                             // included in create_time
  // As in penstock.v1.Delivery. Null: none.
  std::shared_ptr<const std::string> first_step = nullptr;

  std::string_view checkpoint_data() const { return checkpoint == nullptr ? std::string_view() : checkpoint->data; }
  size_t bytes() const {
    return spec.size() + (checkpoint == nullptr ? 0 : checkpoint->bytes()) +
           (first_step == nullptr ? 0 : first_step->size());
  }
};

// For a worker's hook. Its create_time is wall time already.
struct DeadTask {
  Delivery task;
  std::string queue;  // in which it died; the spec of a dead-lettered task names another
  DeadReason reason = DeadReason::kNone;
  std::string error_type;
  std::string error_message;
  std::string error_detail;
};

enum class RefusalReason : uint8_t { kStaleLease = 1, kAlreadyFinished = 2, kInvalid = 3 };

struct Refusal {
  TaskId task;
  FencingToken token;
  RefusalReason reason = RefusalReason::kStaleLease;
  std::string message = {};  // invalid: what is wrong
  bool permanent = false;    // invalid: the task is not retried
};

namespace pull {

struct LeasedTask {
  Delivery delivery;  // its attempt is SQS's receive count
  Time deadline = 0;
  Time first_receive_time = 0;  // by an SQS consumer
  uint64_t id_salt = 0;         // see state/id_salts.h
  bool trusted_sender = false;  // the SQS endpoint set its sender header, if it has one
};

struct PollReply {
  std::vector<LeasedTask> tasks;
};

struct ReportReply {
  struct Extended {
    TaskId task;
    Time deadline = 0;
    bool cancel_requested = false;
  };
  std::vector<Extended> extended;
  std::vector<Refusal> refusals;
  std::vector<StartedCooldown> cooldowns;
  tenancy::ProducerChanges changes = {};
};

struct ReceiptsReply {
  std::vector<ReceiptResult> results;  // one per entry
};

}  // namespace pull

namespace output {

struct FollowReply {
  TaskSnapshot snapshot;
  TaskId stream;  // for ReadEntries
  uint64_t last_position = 0;
};

}  // namespace output

// The answer to the command with this ticket. With a status that is not OK, `value` is monostate.
struct Reply {
  Ticket ticket;
  absl::Status status;
  std::variant<std::monostate, EnqueueReply, TaskReply, ResolveKeyReply, ListByKeyReply, CancelReply, RetryReply,
               UpdateReply, MoveReply, ExplainReply, LanesReply, RunningReply, RecentBlocksReply, QueueReply,
               DeadTasksReply, KeysReply, StatusReply, ScheduleReply, SchedulesReply, ThrottleReply, ThrottlesReply,
               CoolingsReply, stats::Sample, QueueSamplesReply, demand::Count, groups::Scan, WorkflowReply,
               pull::PollReply, pull::ReportReply, pull::ReceiptsReply, result_cache::CachedResult,
               result_cache::InvalidateReply, erasure::EraseReply, output::EmitReply, output::FollowReply,
               cursors::Page, uids::RecordsReply>
      value;
};

// --- to workers ---

struct SessionWelcome {
  SessionNumber number;
  std::string session_id;
  bool resumed = false;
  Span lease = 0;
  std::vector<TaskId> lost_tasks;
  std::vector<TaskId> cancelled_tasks;
};

// What a batch has for one stream; at most one a stream and batch.
struct SessionMessage {
  Ticket stream;
  std::optional<SessionWelcome> welcome;
  std::vector<Delivery> deliveries;
  uint64_t acknowledged_frame = 0;  // 0: nothing new
  std::vector<Refusal> refusals;
  std::vector<TaskId> cancelled_tasks;
  bool drain = false;
  // The stream ends with this status after the rest has been sent.
  std::optional<absl::Status> end;
  std::vector<StartedCooldown> cooldowns = {};  // not sent to the worker
  tenancy::ProducerChanges changes = {};        // by follow-up tasks; not sent to the worker
  // The stream must post DeliveriesReleased after each write, until it has released these deliveries.
  bool report_release = false;
  // Not 0: the stream must be cancelled if its current write has been pending for this long.
  Span stall_timeout = 0;
  std::vector<DeadTask> dead_tasks = {};
};

// --- to watchers ---

// A watched task changed. After an event with a final state, or with an error, the watch is over.
struct WatchEvent {
  Ticket ticket;
  absl::Status status;
  TaskSnapshot snapshot;
  std::shared_ptr<const output::Entries> output = nullptr;  // instead of the snapshot; see output::FollowCommand
};

// A task has finished; for subscribers of its queue.
struct TaskEvent {
  Ticket ticket;
  TaskId task;
  State state = State::kCompleted;
  TypeId type;
  std::string type_name;
  uint32_t attempt = 0;
  Time time = 0;
  DeadReason dead_reason = DeadReason::kNone;
};

// --- for logs: the core does not log, the engine does ---

struct LogFact {
  enum class Kind : uint8_t {
    kSessionOpened,
    kSessionResumed,
    kSessionBroken,
    kSessionEnded,
    kTaskDead,
    kQueueCreated,
    kQueueChanged,
    kQueueDeleted,
    kQueuePurged,
    kKeyReleased,
    kScheduleChanged,
    kScheduleFailed,
    kThrottleChanged,
    kCircuitOpened,
    kCircuitClosed,
    kRecordUnreadable,
  };
  Kind kind;
  std::string text;
  std::vector<LogField> fields;
};

struct Effects {
  std::vector<Reply> replies;
  std::vector<SessionMessage> session_messages;
  std::vector<WatchEvent> watch_events;
  std::vector<TaskEvent> task_events;
  std::vector<LogFact> facts;
  // Something in the batch was promised to be on disk before it is released.
  bool needs_sync = false;
  // Even if the batch writes nothing, a cluster must confirm that this broker still leads.
  bool needs_leadership = false;

  void Clear() {
    replies.clear();
    session_messages.clear();
    watch_events.clear();
    task_events.clear();
    facts.clear();
    needs_sync = false;
    needs_leadership = false;
  }
  bool empty() const {
    return replies.empty() && session_messages.empty() && watch_events.empty() && task_events.empty() && facts.empty();
  }
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_EFFECTS_H_
