#ifndef PENSTOCK_CLIENT_QUEUES_H_
#define PENSTOCK_CLIENT_QUEUES_H_

// Queues: their settings and limits, what waits in them, pause, drain and purge; and the FIFO keys that tasks hold.
// docs/guides/queues.md says what they do; fields, defaults and limits: proto/penstock/v1/admin_service.proto.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/task.h"
#include "client/task_change.h"
#include "common/task_id.h"

namespace penstock {

// When an enqueue is acknowledged: after fsync; or once the operating system has it, with fsync within 100 ms.
enum class Durability { kSync = 1, kRelaxed = 2 };
// An enqueue to a full queue: is refused; or the tasks that have waited longest die for it.
enum class OverflowPolicy { kReject = 1, kDropOldest = 2 };
// The FIFO key of a dead task: its next task runs; or it waits until the dead one is redriven and done, or deleted, or
// the key is released.
enum class DeadKeyPolicy { kRelease = 1, kBlock = 2 };

// For QueueSettings::cancelled_retention in an Update: as long as completed ones, again.
inline constexpr absl::Duration kAsCompleted = -absl::InfiniteDuration();

// Enqueues an event task whenever a task finishes; see docs/guides/events.md. FakeClient emits no events.
struct EventSettings {
  std::string queue = {};              // receives the events; must exist
  std::vector<TaskState> states = {};  // of kCompleted, kCancelled and kDead; empty: all three
  bool include_result = false;
};

// What a queue does where its tasks say nothing else, and when it is full. What is not set has its default (Create) or
// stays as it is (Update).
struct QueueSettings {
  std::optional<Durability> durability = {};
  std::optional<TaskRetryPolicy> retry_policy = {};        // unset fields stay unchanged; an empty one resets all
  std::optional<absl::Duration> run_timeout = {};          // longest run of one attempt
  std::optional<absl::Duration> result_retention = {};     // how long completed tasks are kept
  std::optional<absl::Duration> cancelled_retention = {};  // cancelled ones; default: as long as completed ones
  std::optional<absl::Duration> dead_retention = {};       // dead ones
  std::optional<uint64_t> max_waiting = {};                // tasks that may wait; 0: no limit
  std::optional<uint64_t> max_waiting_bytes = {};          // bytes of them; 0: no limit
  std::optional<OverflowPolicy> overflow_policy = {};      // kDropOldest needs one of the two
  std::optional<DeadKeyPolicy> dead_key_policy = {};
  std::optional<std::map<std::string, double>> group_weights = {};  // merged; an empty map resets all to 1
  std::optional<bool> keep_input = {};  // of tasks that are completed or cancelled from then on; see Client::RerunTask
  std::optional<uint32_t> max_crashes = {};  // of workers, before a suspect is quarantined: 1 to 100
  // The queue is reported as late when a task has been available for this long; 0: never.
  std::optional<absl::Duration> late_threshold = {};
  // Tasks that run out of attempts move to this queue instead of becoming dead; empty: none.
  std::optional<std::string> dead_letter_queue = {};
  std::optional<EventSettings> events = {};  // unset fields stay unchanged; EventSettings() turns events off
  // For the next two, 0 restores the broker's default. In a QueueInfo, they are unset if there is no limit.
  std::optional<uint64_t> max_stored_bytes = {};     // enqueues fail above this QueueInfo::stored_bytes
  std::optional<absl::Duration> max_retention = {};  // caps the retention of completed and cancelled tasks
  // For an update: the settings that follow the broker again, unless they are also set above. For instance
  // "run_timeout", "retry_policy.jitter", "events.include_result" or "group_weights.acme".
  std::vector<std::string> reset = {};
};

// All of a queue, or those of its tasks that are of one type, group or FIFO key: set one at most, and not to nothing.
struct QueuePart {
  std::optional<std::string> type = {};
  std::optional<std::string> group = {};
  std::optional<std::string> key = {};

  friend bool operator==(const QueuePart&, const QueuePart&) = default;
};

// What of a queue is handed out to nobody.
struct QueuePause {
  QueuePart part = {};
  std::optional<absl::Time> end_time = {};  // when it ends by itself; not set: Resume ends it
  bool cooled = false;                      // a handler asked for it, see worker/outcome.h; else Pause
};

// The work that a release has left in a queue.
struct ReleaseStats {
  std::string release = {};
  uint64_t tasks = 0;    // unfinished, and pinned to it
  uint32_t workers = 0;  // connected, and serving the queue
};

// A current condition of a queue that an operator should know about; see docs/reference/findings.md.
struct QueueFinding {
  enum class Severity : uint8_t { kProblem = 1, kNotice = 2 };

  std::string code = {};
  Severity severity = Severity::kNotice;
  std::string type = {};  // the task type, if the finding concerns only one
  std::string cause = {};
  std::string command = {};  // to run next
};

struct QueueInfo {
  std::string name = {};
  QueueSettings settings = {};  // those in force: all are set, cancelled_retention if it has one of its own
  bool paused = false;          // as a whole
  std::vector<QueuePause> pauses = {};
  bool draining = false;
  absl::Time create_time = {};
  uint64_t scheduled = 0;  // due later
  uint64_t available = 0;  // wait for a worker
  uint64_t running = 0;    // with a worker
  uint64_t retryable = 0;  // wait for their next attempt
  uint64_t dead = 0;
  uint64_t waiting_bytes = 0;  // counted while there is a max_waiting_bytes
  uint64_t enqueued_total = 0;
  uint64_t completed_total = 0;
  uint64_t cancelled_total = 0;
  uint64_t dead_total = 0;                        // times that a task died
  uint64_t failed_total = 0;                      // attempts that failed or were lost
  double enqueue_rate = 0;                        // a second, over about the last 10 s
  double finish_rate = 0;                         // likewise
  std::optional<absl::Duration> oldest_age = {};  // of the task that has been available for longest
  std::optional<TimeEstimate> drained_in = {};    // when all that is due will have run, if anybody can tell
  std::vector<std::string> unhandled_types = {};  // that wait, and no connected worker handles; at most 10

  // What max_waiting counts.
  uint64_t waiting() const { return scheduled + available + retryable; }
  uint64_t suspects = 0;  // tasks that are suspected of crashing workers
  uint64_t blocked = 0;   // workflows that are waiting for children, a sleep or a signal
  // The uncompressed size of unfinished and retained tasks, with their results, logs and steps. FakeClient reports 0.
  uint64_t stored_bytes = 0;
  bool stored_bytes_incomplete = false;               // the broker is still counting after an upgrade or repair
  std::vector<std::string> dead_letter_sources = {};  // the queues that have this one as their dead_letter_queue
  uint64_t dead_lettered = 0;                         // available tasks that came from those queues
  std::vector<ReleaseStats> releases = {};            // at most 100; those without a worker come first
  uint64_t stopped = 0;                               // workflows with TaskInfo::stop
  std::vector<QueueFinding> findings = {};            // as in `penstock status`; FakeClient reports none
};

// A FIFO key that a task holds: the others of the key wait for that one.
struct HeldKey {
  std::string key = {};
  TaskId task = {};                         // that holds it
  TaskState state = TaskState::kUnknown;    // of that task: running, retryable, available, or dead: it blocks the key
  std::optional<absl::Time> run_time = {};  // when that task runs again
  uint64_t waiting = 0;                     // tasks behind it
  std::optional<TimeEstimate> drained_in = {};  // when all of them will have run, if anybody can tell
  std::optional<QueuePause> pause = {};         // the key is paused or cooled: its next task waits for that, too
};

struct HeldKeyPage {
  std::vector<HeldKey> keys = {};
  std::string next_page_token = {};  // empty: these were the last
};

// Makes, steers and shows queues. Belongs to a Client (client/client.h), whose rules hold: any thread; calls block
// until their time is up and are repeated while the broker is away; InvalidArgument names the field. All but Create
// answer NotFound when there is no such queue. Many dead or waiting tasks at once are redriven and deleted by
// Client::Bulk.
//
//   client->Queues().Create("thumbnails", {.max_waiting = 10'000, .overflow_policy =
//   penstock::OverflowPolicy::kReject});
class QueueClient {
 public:
  virtual ~QueueClient() = default;

  // A queue appears with its first task, too; then with the default settings. AlreadyExists: there is one of that name,
  // perhaps of this very call, when its answer got lost. ResourceExhausted: limits.queues.
  virtual absl::StatusOr<QueueInfo> Create(const std::string& name, const QueueSettings& settings = {}) = 0;
  // For what is enqueued, fails or ends from now on.
  virtual absl::StatusOr<QueueInfo> Update(const std::string& name, const QueueSettings& settings) = 0;
  // Creates the queue, or changes the settings that are given. Idempotent, also when many processes call it at once.
  virtual absl::StatusOr<QueueInfo> Upsert(const std::string& name, const QueueSettings& settings = {});
  virtual absl::StatusOr<QueueInfo> Get(const std::string& name) = 0;
  // All of them, in the order of their names.
  virtual absl::StatusOr<std::vector<QueueInfo>> List() = 0;

  // Hands out nothing more of it until Resume, or for so long; what runs goes on, and enqueues are accepted.
  virtual absl::Status Pause(const std::string& name, const QueuePart& part = {},
                             absl::Duration duration = absl::InfiniteDuration()) = 0;
  // Accepts no enqueues until Resume (FailedPrecondition); what it has is run.
  virtual absl::Status Drain(const std::string& name) = 0;
  // Ends a pause and a drain; or the pause of a part alone. And before its time what a handler asked to leave alone.
  virtual absl::Status Resume(const std::string& name, const QueuePart& part = {}) = 0;
  // Deletes all that waits, and answers how much that was; none of it starts afterwards. What runs or is finished
  // stays.
  virtual absl::StatusOr<uint64_t> Purge(const std::string& name) = 0;
  // FailedPrecondition: it has running tasks, is another queue's dead-letter queue, or has waiting or dead tasks and
  // `force` is not set. NotFound also if the first call succeeded and its response was lost.
  virtual absl::Status Delete(const std::string& name, bool force = false) = 0;

  // A page of the keys that a task holds; it may be short, even empty, and not the last.
  virtual absl::StatusOr<HeldKeyPage> ListKeys(const std::string& queue, int page_size = 100,
                                               const std::string& page_token = "") = 0;
  // Takes a key from the task that holds it while that waits for its next attempt or is dead: the next one runs.
  // NotFound: also when no task holds the key. FailedPrecondition: its task runs; cancel that.
  virtual absl::Status ReleaseKey(const std::string& queue, const std::string& key) = 0;
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_QUEUES_H_
