#ifndef PENSTOCK_WORKER_STEPS_REPLAY_LOG_H_
#define PENSTOCK_WORKER_STEPS_REPLAY_LOG_H_

#include <sys/types.h>

#include <cstdint>
#include <deque>
#include <functional>
#include <string>

#include "common/mutex.h"
#include "worker/steps/connection.h"

namespace penstock::steps {

// Holds back the log lines and costs that a replay reports outside bodies, until it is known whether they are new.
// Thread-safe.
class ReplayLog {
 public:
  ReplayLog(Connection& connection, bool replaying) : connection_(connection), replaying_(replaying) {}

  void Add(std::string text);
  void AddReport(std::function<void()> report);

  void OnLoad(const v1::ReadStepsResponse& stored);
  void OnStoredStep(const v1::Step& step);
  void OnNewStep();
  void OnOutcome(uint32_t sequence);
  // `repeats`: a later run passes the same code again, as after a suspension.
  void OnEnd(bool repeats);

 private:
  struct Line {
    std::string text;
    pid_t thread = 0;
    uint32_t seen = 0;
    std::function<void()> report = {};  // replaces the text
  };

  void Hold(Line line) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Sends or drops the lines that match.
  template <class Predicate>
  void Resolve(bool send, Predicate matches) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);

  Connection& connection_;
  Mutex mu_;
  bool replaying_ ABSL_GUARDED_BY(mu_);
  std::deque<Line> held_ ABSL_GUARDED_BY(mu_);
  size_t held_bytes_ ABSL_GUARDED_BY(mu_) = 0;
  uint32_t seen_ ABSL_GUARDED_BY(mu_) = 0;
  int uncalled_ ABSL_GUARDED_BY(mu_) = 0;  // stored steps
  // Earlier runs have finished reacting to the outcomes below this sequence.
  uint32_t processed_ ABSL_GUARDED_BY(mu_) = 0;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_REPLAY_LOG_H_
