#ifndef PENSTOCK_WORKER_STEPS_JOURNAL_H_
#define PENSTOCK_WORKER_STEPS_JOURNAL_H_

#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <stop_token>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/clock.h"
#include "common/mutex.h"
#include "worker/outcome.h"
#include "worker/steps/connection.h"
#include "worker/steps/failures.h"
#include "worker/steps/history.h"
#include "worker/steps/late_steps.h"
#include "worker/steps/participant.h"
#include "worker/steps/races.h"
#include "worker/steps/replay_log.h"

namespace penstock::steps {

class Body;

// A step that the handler has called and that has not returned. Guarded by Journal::mu.
struct OpenStep {
  enum class Phase { kStarting, kInBody, kParked, kReleased };

  std::string name;
  v1::StepKind kind = v1::STEP_KIND_UNSPECIFIED;
  std::stop_token stop;
  Participant* thread = nullptr;
  History::Entry* entry = nullptr;
  v1::StepOrigin origin;
  std::vector<std::string> signal_cases;  // of a select

  Phase phase = Phase::kStarting;
  bool ignores_stop = false;                           // its body continues long after the request
  int inner_calls = 0;                                 // of its body into the journal
  bool has_result = false;                             // it need not be read from the broker
  absl::Duration retry_at = absl::InfiniteDuration();  // the end of a backoff
  absl::Duration hold_until = absl::ZeroDuration();    // the outcome waits for `stop` until then
  absl::Status verdict;                                // once released
  CondVar wake;
};

// The state that the steps of one run share. See README.md.
class Journal {
 public:
  Journal(TaskContext::Shared& run, TaskContext::Sink& sink, bool has_steps, std::function<void()> on_lease_lost);

  // Reads the stored steps, unless that has been done.
  absl::Status Load(const std::string& step) ABSL_LOCKS_EXCLUDED(mu);
  // Sends a request and records the response. Releases the lock meanwhile.
  absl::Status Apply(const std::string& step, v1::ApplyStepRequest& request) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Registers the calling thread if it is new.
  Participant& CurrentThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // The branch for which a thread works: the creator of its context, unless that is the handler, or else itself.
  Participant& Owner(Participant& thread) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Lets the scheduler look again.
  void Changed() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Why no step can start or wait any more, or OK.
  absl::Status Interruption() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Rejects the task, because the replay has left the stored path after `lossy`.
  absl::Status RejectDivergence() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  // Fails the attempt, because a native timer has led the replay off the stored path.
  absl::Status FailRace();
  // For callers that must keep the lock. SendWarnings releases it.
  void QueueWarning(const char* code, std::string text) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  void SendWarnings() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  // The outcome of the run, given the handler's. Waits for the steps that are still open.
  Outcome Finish(Outcome outcome) ABSL_LOCKS_EXCLUDED(mu);

  Connection connection;
  ReplayLog log;
  const pid_t handler_id;
  const absl::Duration started_at = ElapsedNow();
  const LateSteps expected;  // by the previous run

  Mutex mu;
  CondVar changed;
  uint64_t version ABSL_GUARDED_BY(mu) = 0;
  absl::Duration changed_at ABSL_GUARDED_BY(mu) = ElapsedNow();  // when a thread last entered or left the library
  History history ABSL_GUARDED_BY(mu);
  Failures failures ABSL_GUARDED_BY(mu);
  std::map<pid_t, Participant> threads ABSL_GUARDED_BY(mu);
  std::list<OpenStep*> open ABSL_GUARDED_BY(mu);  // in the order of the calls
  int calls ABSL_GUARDED_BY(mu) = 0;              // of the handler into the journal
  int requests ABSL_GUARDED_BY(mu) = 0;           // in flight
  bool step_called ABSL_GUARDED_BY(mu) = false;
  std::vector<Body*> bodies ABSL_GUARDED_BY(mu);  // those that are running
  uint64_t last_body_id ABSL_GUARDED_BY(mu) = 0;
  // Whether the handler uses its own threads or stop tokens.
  bool native ABSL_GUARDED_BY(mu) = false;

  // The latest outcome.
  uint32_t seen ABSL_GUARDED_BY(mu) = 0;
  absl::Duration seen_at ABSL_GUARDED_BY(mu) = ElapsedNow();
  pid_t seen_by ABSL_GUARDED_BY(mu);
  // The latest outcome that an unmanaged thread has received, which may have won a race.
  uint32_t last_race ABSL_GUARDED_BY(mu) = 0;
  // The latest replayed failure that differs from the original. Its sequence is 0 if there is none.
  Failure lossy ABSL_GUARDED_BY(mu);
  uint32_t lossy_sequence ABSL_GUARDED_BY(mu) = 0;

  // The paths of the branches that have neither called a step nor returned.
  std::set<std::vector<size_t>> starting_branches ABSL_GUARDED_BY(mu);
  // Whether a branch has emitted an item without waiting for the earlier branches.
  bool branch_overtaken ABSL_GUARDED_BY(mu) = false;

  // The scheduler's state.
  OpenStep* driver ABSL_GUARDED_BY(mu) = nullptr;
  Races races ABSL_GUARDED_BY(mu);
  bool gate_expired ABSL_GUARDED_BY(mu) = false;
  std::optional<std::string> last_poll ABSL_GUARDED_BY(mu);  // reset by other requests
  absl::Duration polled_at ABSL_GUARDED_BY(mu) = ElapsedNow();

  // The end of the run.
  std::vector<std::string> awaited ABSL_GUARDED_BY(mu);       // not empty once the run is suspended
  std::vector<std::string> signal_waits ABSL_GUARDED_BY(mu);  // those that can take a signal
  LateSteps late ABSL_GUARDED_BY(mu);
  bool finished ABSL_GUARDED_BY(mu) = false;

 private:
  Outcome Decide(Outcome outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);
  Outcome Suspend(const Outcome& outcome) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu);

  std::map<std::string, std::string> warnings_ ABSL_GUARDED_BY(mu);  // by code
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
  explicit ThreadScope(Journal& journal, pid_t creator = 0);
  ~ThreadScope();
  ThreadScope(const ThreadScope&) = delete;
  ThreadScope& operator=(const ThreadScope&) = delete;

  Participant& thread() const { return *thread_; }

 private:
  Journal& journal_;
  Participant* thread_;
  Participant::Place outer_;
  OpenStep* enclosing_ = nullptr;  // the step in whose body the thread is
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_JOURNAL_H_
