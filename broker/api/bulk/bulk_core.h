#ifndef PENSTOCK_BROKER_API_BULK_BULK_CORE_H_
#define PENSTOCK_BROKER_API_BULK_BULK_CORE_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/bulk/bulk_calls.h"
#include "broker/api/bulk/bulk_job.h"
#include "broker/api/bulk/find_tasks.h"
#include "broker/api/bulk/rerun_page.h"
#include "broker/api/tasks/task_walk.h"
#include "broker/core/command.h"
#include "broker/core/effects.h"
#include "broker/model/tenancy.h"
#include "broker/storage/store.h"
#include "common/clock.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker {

struct BulkEffects;

// What a job's pending tasks are looked at for, when it is back after a restart.
struct BulkInquiry {
  v1::BulkJobSpec spec;
  std::shared_ptr<const TaskFilter> filter;
  std::shared_ptr<const TaskSelection> selection;  // null if the job has none
  bool leaves_not_due = false;
  std::vector<std::optional<TaskSnapshot>> snapshots;  // as the core answered; none: it has not yet
  size_t left = 0;                                     // answers that are to come
  absl::Status failure;
};
struct CheckedTask {
  BulkFate fate = BulkFate::kSkipped;
  v1::TaskState state = v1::TASK_STATE_UNSPECIFIED;  // unspecified if the task is gone
  std::string queue = {};
};
// What has become of each, once all were answered. `reader`: null: no engine runs.
absl::StatusOr<std::vector<CheckedTask>> ReadFates(const BulkInquiry& inquiry, TaskReader* reader);

// What a BulkCore wants done. `heard` is to be called once with what came of it, as any function of the core. True:
// Step has something to do now.

// A command to be posted; its reply, or why it was not taken.
struct BulkPost {
  Command command;
  size_t bytes = 0;
  std::function<bool(const Now&, Reply, BulkEffects*)> heard;
};
// Finished tasks to be run again (rerun_page.h).
struct BulkRerun {
  RerunPage page;
  std::function<bool(const std::vector<absl::Status>&)> heard;
};
// A page to be looked for (find_tasks.h).
struct BulkLook {
  PageRequest request;
  std::function<bool(absl::StatusOr<TaskPage>)> heard;
};
// Tasks to be looked at (ReadFates), where reading may take a while.
struct BulkCheck {
  std::shared_ptr<const BulkInquiry> inquiry;
  std::function<bool(absl::StatusOr<std::vector<CheckedTask>>)> heard;
};
// Whoever asked is to be answered.
struct BulkAnswer {
  enum class News : uint8_t { kNone, kStarted, kEnded };  // for the log
  std::vector<BulkJob::Done> waiting;
  absl::StatusOr<v1::BulkJob> answer;
  News news = News::kNone;
};

struct BulkEffects {
  std::vector<BulkPost> posts;
  std::vector<BulkRerun> reruns;
  std::vector<BulkLook> looks;
  std::vector<BulkCheck> checks;
  std::vector<BulkAnswer> answers;
  std::function<bool()> await_room;  // is to be called as soon as the mailbox has room, if there is one

  bool empty() const {
    return posts.empty() && reruns.empty() && looks.empty() && checks.empty() && answers.empty() &&
           await_room == nullptr;
  }
};

// All that bulk jobs are and do, without threads, clocks, locks and waiting: it is told the time, takes what callers
// ask and what came of its effects, and says what is to be done next. bulk_jobs.h runs it in a broker, the simulation
// in virtual time.
//
// A job's record is stored before each page of changes; so jobs go on after a restart, and after an engine that was
// started anew. What `heard` of an effect is called with when its engine is gone already does no harm, as long as the
// core is there.
class BulkCore {
 public:
  struct Options {
    size_t running_max = 16;     // limits.bulk_jobs
    std::string id_suffix = {};  // keeps the jobs of partitions apart
    bool runs = true;            // false: shows the jobs of a broker that is not running (a paused fork)
    TenantOf tenant_of = nullptr;
  };
  using Done = BulkJob::Done;
  using Job = std::shared_ptr<BulkJob>;
  using Jobs = std::map<std::string, Job>;  // by id, which begins with when it began

  // What metrics tell, since the broker started.
  struct Figures {
    uint64_t running = 0;  // now
    // Jobs that ended.
    uint64_t done = 0;
    uint64_t stopped = 0;
    uint64_t failed = 0;
    struct Tasks {
      uint64_t changed = 0;
      uint64_t skipped = 0;  // could not be: they had begun to run, or were finished, meanwhile
    };
    std::map<v1::BulkAction, Tasks> tasks;  // of every action that a job had
  };

  explicit BulkCore(const Options& options) : options_(options) {}
  BulkCore(const BulkCore&) = delete;
  BulkCore& operator=(const BulkCore&) = delete;

  Figures figures() const;
  bool runs() const { return options_.runs; }

  // --- what callers ask; `done` is called by an answer ---
  void Start(const Now& now, BulkOrder order, Done done, BulkEffects* effects);
  absl::StatusOr<v1::BulkJob> Get(const std::string& id) const;
  absl::StatusOr<std::vector<v1::BulkJob>> List() const;
  void End(const std::string& id, Done done, BulkEffects* effects);

  // --- the engine comes and goes ---
  // The jobs whose records a store has. Touches nothing of any core.
  static Jobs ReadJobs(const StoreReader& store, uint8_t partition, const ApiLimits& limits);
  void Enter(const Now& now, Jobs jobs);
  void Leave(BulkEffects* effects);

  // --- what is to be done ---
  // Takes the next steps of all jobs. Returns how long it is until there may be more, unless there is news before.
  absl::Duration Step(const Now& now, BulkEffects* effects);

  // The broker stops: what is under way ends, what is left to do is stored.
  void BeginStop() { stopping_ = true; }
  bool stopping() const { return stopping_; }
  // Nothing is under way that would come back.
  bool idle() const;

 private:
  absl::Duration Advance(const Now& now, const Job& job, BulkEffects* effects);
  absl::Duration Change(const Now& now, const Job& job, BulkEffects* effects);
  void Forget(const Now& now, BulkEffects* effects);
  void BeginEnd(const Now& now, const Job& job, v1::BulkJobState state, BulkEffects* effects);
  // What comes of an error that is nobody's fault: the job waits. False: it is another error.
  static bool Waits(const Job& job, const absl::Status& status);
  // Another error ends the job.
  static void WaitOrFail(const Job& job, const absl::Status& status);
  size_t running() const;
  // Whether limits.bulk_jobs allows another job in the queue.
  bool HasRoomFor(const std::string& queue) const;
  absl::StatusOr<Job> Find(const std::string& id) const;
  // The finished dry run that has counted the order's tasks.
  absl::StatusOr<Job> DryRunOf(const BulkOrder& order) const;
  // A retry without states applies to all that its dry run has selected by state or ID.
  void AdoptSelectedStates(BulkOrder* order) const;

  static void Answer(std::vector<Done> waiting, absl::StatusOr<v1::BulkJob> answer, BulkEffects* effects,
                     BulkAnswer::News news = BulkAnswer::News::kNone) {
    effects->answers.push_back({std::move(waiting), std::move(answer), news});
  }
  // Stores the job's record.
  using OnPut = void (BulkCore::*)(const Now& now, const Job& job, const absl::Status& status, BulkEffects* effects);
  void Put(const Job& job, OnPut on_put, BulkEffects* effects);
  void Keep(const Now& now, const Job& job, BulkEffects* effects);
  void Inquire(const Job& job, BulkEffects* effects);

  void OnStarted(const Now& now, const Job& job, const absl::Status& status, BulkEffects* effects);
  void OnKept(const Now& now, const Job& job, const absl::Status& status, BulkEffects* effects);
  void OnEnded(const Now& now, const Job& job, const absl::Status& status, BulkEffects* effects);
  void OnPage(const Job& job, absl::StatusOr<TaskPage> page);
  // Moves or reruns the next `count` tasks in one command, so that none overtakes another.
  void PostBatch(const Job& job, size_t count, BulkEffects* effects);
  // Only the first `tried` tasks of the batch have an outcome.
  static void ReturnUntried(const Job& job, const std::vector<TaskId>& batch, size_t tried);
  bool OnChanged(const Job& job, TaskId task, const absl::Status& status);
  bool OnObsolete(const Job& job, TaskId task, Obsolete why);
  // For moves, in bulk_move.cc. FailedPrecondition if the order is a second move of its queue.
  absl::Status CheckSoleMove(const BulkOrder& order) const;
  // Looks up the queue and, if that is the target, the source. Then stores the job.
  void PrepareMove(const Job& job, bool target, BulkEffects* effects);
  void PostMove(const Job& job, const std::vector<TaskId>& batch, BulkEffects* effects);
  // For erasures, in bulk_erase.cc. Looks up the queue and then its dead-letter queue, and stores the job.
  void PrepareErase(const Job& job, const std::string& queue, BulkEffects* effects);
  void PostErase(const Job& job, TaskId task, BulkEffects* effects);
  // Removes the erased data from the specs of ended jobs, and adds their records to the command.
  void ScrubEndedJobs(const BulkJob& job, PutRecordsCommand* command);
  void OnSnapshot(const Job& job, const std::shared_ptr<BulkInquiry>& inquiry, size_t index, Reply reply,
                  BulkEffects* effects);
  void Check(const Job& job, BulkEffects* effects);
  void OnFates(const Job& job, const absl::StatusOr<std::vector<CheckedTask>>& fates);

  const Options options_;
  Jobs jobs_;
  Figures figures_;        // `running` apart
  bool here_ = false;      // an engine runs
  bool stopping_ = false;  // for good
  bool room_asked_ = false;
  absl::Duration forget_next_ = -absl::InfiniteDuration();
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_BULK_CORE_H_
