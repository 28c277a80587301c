#ifndef PENSTOCK_WORKER_STEPS_BODY_H_
#define PENSTOCK_WORKER_STEPS_BODY_H_

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/mutex.h"
#include "worker/follow_ups.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// One attempt of a step's body, which collects its follow-up tasks. Thread-safe.
class Body {
 public:
  // Makes a body, or null, the calling thread's current one while it exists.
  class Scope {
   public:
    explicit Scope(Body* body);
    ~Scope();
    Scope(const Scope&) = delete;
    Scope& operator=(const Scope&) = delete;

   private:
    Body* const outer_;
  };

  Body(const Journal& journal, const std::string& step) : journal_(journal), step_(step) {}

  // The body of this journal in which the calling thread is, or null.
  static Body* Current(const Journal& journal);
  // Whether the calling thread may have been started by a body that is still running.
  static bool MayBeHelper(Journal& journal);

  const std::string& step() const { return step_; }
  absl::Status AddFollowUp(v1::TaskSpec task);
  std::vector<v1::TaskSpec> TakeFollowUps();

 private:
  const Journal& journal_;
  const std::string& step_;
  Mutex mu_;
  FollowUps follow_ups_ ABSL_GUARDED_BY(mu_);
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_BODY_H_
