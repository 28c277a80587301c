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
  // `direct`: the holder has received the error itself.
  void Add(Failure failure, const Participant& holder, bool direct);

  // The thread starts a step, so it has handled every failure that it can have seen.
  void OnStep(const Participant& thread);
  // A branch of Parallel has returned. Nobody sees its error, if any, until the parent has joined it.
  void OnBranchEnd(const Participant& branch, const Participant& parent, const std::string* error);
  void OnJoin(const Participant& parent);

  // The steps to list in ApplyStepRequest.handled.
  std::vector<std::string> Handled() const;
  // The broker has accepted a step from that list. Returns null if it had already.
  const Failure* MarkFinal(const std::string& step);

  bool any_open() const { return !open_.empty(); }
  bool any_unhandled() const { return Handled().size() < open_.size(); }
  // The failure that the handler's error repeats or wraps, or null. One that a retry can fix takes precedence.
  const Failure* FindCause(const HandlerError& error) const;

 private:
  enum class Stage { kReceived, kInFailedBranch, kHandled };
  struct Open {
    Failure failure;
    Stage stage;
    Participant holder;
    bool direct;
  };

  static bool CanSee(const Participant& thread, const Open& open);

  std::map<std::string, Open> open_;
  std::vector<Failure> final_;
};

// Why a retry cannot fix the failure, with the remedy. Empty if it can.
std::string ExplainPermanent(const Failure& failure);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_FAILURES_H_
