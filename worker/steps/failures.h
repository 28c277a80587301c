#ifndef PENSTOCK_WORKER_STEPS_FAILURES_H_
#define PENSTOCK_WORKER_STEPS_FAILURES_H_

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "worker/outcome.h"
#include "worker/steps/participant.h"

namespace penstock::steps {

// A failed step whose error the handler has received.
struct Failure {
  std::string step = {};
  std::string message = {};
  std::string loss = {};  // see BodyError::loss
  bool final = false;     // the broker has stored it as handled
  uint32_t attempts = 0;  // not 0 if the step has used up its own
};

// Decides when the failures of a run count as handled. Not thread-safe.
class Failures {
 public:
  // `expected`: the handler has caused the failure, so it counts as handled at once.
  void Add(Failure failure, const Participant& holder, bool expected);

  // The thread starts a step, so it has handled every failure that it or an enclosing thread has received.
  void OnStep(const Participant& thread);
  // The branches of a Parallel have returned. Until then, nobody sees the error of a failed branch.
  void OnJoin(const Participant& parent);
  // A branch has returned without an error or a suspension.
  void OnBranchSuccess(const Participant& branch);

  // The steps to list in ApplyStepRequest.handled.
  std::vector<std::string> Handled() const;
  // The broker has accepted a step from that list.
  void MarkFinal(const std::string& step);

  bool any_unhandled() const { return Handled().size() < open_.size(); }
  // The failure that the handler's error repeats or wraps, or null. One that a retry can fix takes precedence.
  const Failure* FindCause(const HandlerError& error) const;

 private:
  struct Open {
    Failure failure;
    std::vector<size_t> holder;  // as in Participant::path
    bool handled;
  };

  std::map<std::string, Open> open_;
  std::vector<Failure> final_;
};

// Why a retry cannot fix the failure, with the remedy. Empty if it can.
std::string ExplainPermanent(const Failure& failure);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_FAILURES_H_
