#ifndef PENSTOCK_WORKER_STEPS_JOURNAL_H_
#define PENSTOCK_WORKER_STEPS_JOURNAL_H_

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "worker/outcome.h"
#include "worker/steps/connection.h"
#include "worker/steps/failures.h"
#include "worker/steps/history.h"
#include "worker/steps/participant.h"
#include "worker/steps/replay_log.h"

namespace penstock::steps {

class Body;

// A step that the handler has called and that has not returned. Guarded by Journal::mu.
struct OpenStep {
  enum class Phase { kStarting, kInBody, kParked, kReleased };

  std::string name;
  v1::StepKind kind = v1::STEP_KIND_UNSPECIFIED;
  Participant* thread = nullptr;
  History::Entry* entry = nullptr;
  v1::StepOrigin origin;
  std::string signal;                     // of a signal wait
  std::vector<std::string> signal_cases;  // of a select

  Phase phase = Phase::kStarting;
  bool gated = false;                                  // it is parked until it may start
  std::string replaces;                                // the stored wait that it takes over
  uint32_t reserved = 0;                               // how many steps it has yet to add to the journal
  bool cancelled = false;                              // by its stop token
  bool cancelled_from_outside = false;                 // by a body or another thread, which a replay cannot repeat
  bool discarded = false;                              // its body may have ignored the refusal of a step
  bool has_result = false;                             // it need not be read from the broker
  absl::Duration retry_at = absl::InfiniteDuration();  // the end of a backoff
  absl::Status verdict;                                // once released
  CondVar wake;
};

// The state that the steps of one run share. See README.md.
class Journal {
 public:
  Journal(TaskContext::Shared& run, TaskContext::Sink& sink, const TaskDelivery& task,
          std::function<void()> on_lease_lost);

  // Reads the stored steps, unless that has been done.
  absl::Status Load(const std::string& step) ABSL_LOCKS_EXCLUDED(mu);
  // Sends a request and records the response. Releases the lock meanwhile.
  absl::Status Apply(const std::string& step, v1::ApplyStepRequest& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // See TaskContext::Patched. Follows Load.
  bool Patched(const std::string& name) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Null unless the calling thread may call steps.
  Participant* CurrentThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Lets the scheduler look again.
  void Changed() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Why no step can start or wait any more, or OK.
  absl::Status Interruption() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  // The outcome of the run, given the handler's. Waits for the calls that are still in the library.
  Outcome Finish(Outcome outcome) ABSL_LOCKS_EXCLUDED(mu);

  Connection connection;
  ReplayLog log;
  const pid_t handler_id;

  Mutex mu;
  CondVar changed;
  uint64_t version ABSL_GUARDED_BY(mu) = 0;
  History history ABSL_GUARDED_BY(mu);
  Failures failures ABSL_GUARDED_BY(mu);
  std::map<pid_t, Participant> threads ABSL_GUARDED_BY(mu);
  std::list<OpenStep*> open ABSL_GUARDED_BY(mu);  // in the order of the calls
  int calls ABSL_GUARDED_BY(mu) = 0;              // of the handler into the journal
  int requests ABSL_GUARDED_BY(mu) = 0;           // in flight
  bool step_called ABSL_GUARDED_BY(mu) = false;
  std::vector<Body*> bodies ABSL_GUARDED_BY(mu);  // those that are running
  uint64_t last_body_id ABSL_GUARDED_BY(mu) = 0;

  uint32_t seen ABSL_GUARDED_BY(mu) = 0;          // the latest outcome
  bool replayed ABSL_GUARDED_BY(mu) = false;      // new steps may start
  std::string error_loss ABSL_GUARDED_BY(mu);     // why a replayed error differs from the original
  std::string abandoned_map ABSL_GUARDED_BY(mu);  // it has children, but its source has failed

  // The paths of the branches that have neither called a step nor returned.
  std::set<std::vector<size_t>> starting_branches ABSL_GUARDED_BY(mu);
  // Whether a branch has emitted an item without waiting for the earlier branches.
  bool branch_overtaken ABSL_GUARDED_BY(mu) = false;

  // The scheduler's state.
  OpenStep* driver ABSL_GUARDED_BY(mu) = nullptr;
  std::optional<std::string> last_poll ABSL_GUARDED_BY(mu);  // reset by other requests
  absl::Duration polled_at ABSL_GUARDED_BY(mu) = ElapsedNow();

  // The end of the run.
  std::vector<std::string> awaited ABSL_GUARDED_BY(mu);       // not empty once the run is suspended
  std::vector<std::string> signal_waits ABSL_GUARDED_BY(mu);  // those that can take a signal
  bool finished ABSL_GUARDED_BY(mu) = false;

 private:
  Outcome Decide(Outcome outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  Outcome Suspend() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  const std::string& first_step_;
  std::map<std::string, bool> patches_ ABSL_GUARDED_BY(mu);
  std::set<std::string> unstored_patches_ ABSL_GUARDED_BY(mu);
  Mutex load_mu_;  // held during ReadSteps, so that concurrent steps share one call
  std::optional<absl::Status> loaded_ ABSL_GUARDED_BY(load_mu_);
};

// Calls `work` without the lock.
template <class Work>
auto Unlocked(Mutex& mu, const Work& work) ABSL_NO_THREAD_SAFETY_ANALYSIS {
  struct Relock {
    Mutex& mutex;
    ~Relock() ABSL_NO_THREAD_SAFETY_ANALYSIS { mutex.Lock(); }
  };
  mu.Unlock();
  const Relock relock{mu};
  return work();
}

// Marks the calling thread as being in the library while it exists. The run does not end meanwhile.
class ThreadScope {
 public:
  explicit ThreadScope(Journal& journal);
  ~ThreadScope();
  ThreadScope(const ThreadScope&) = delete;
  ThreadScope& operator=(const ThreadScope&) = delete;

  // Null unless the call comes from the handler or a branch, outside steps.
  Participant* thread() const { return thread_; }

 private:
  Journal& journal_;
  Participant* thread_ = nullptr;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_JOURNAL_H_
