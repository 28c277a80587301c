#ifndef PENSTOCK_WORKER_STEPS_BODY_H_
#define PENSTOCK_WORKER_STEPS_BODY_H_

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/follow_ups.h"
#include "worker/steps/journal.h"

namespace penstock::steps {

// One attempt of a step's body, which collects its follow-up tasks. The journal's lock guards those.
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

  // The body is in Journal::bodies until TakeFollowUps or its destruction. These take the journal's lock.
  Body(Journal& journal, const std::string& step);
  ~Body();
  Body(const Body&) = delete;
  Body& operator=(const Body&) = delete;

  // The body of this journal in which the calling thread is, or null.
  static Body* Current(const Journal& journal);
  // Whether the calling thread may have been started by a body that is still running.
  static bool MayBeHelper(Journal& journal);

  const std::string& step() const { return step_; }
  uint64_t id() const { return id_; }
  bool has_follow_ups() const { return !follow_ups_.tasks.empty(); }
  absl::Status AddFollowUp(v1::TaskSpec task);
  std::vector<v1::TaskSpec> TakeFollowUps();

 private:
  Journal& journal_;
  const std::string& step_;
  uint64_t id_ = 0;  // unique in the run
  FollowUps follow_ups_;
};

// The running body in which a context was created (StopScope::body). FailedPrecondition: that body has returned.
absl::StatusOr<Body*> FindBody(Journal& journal, uint64_t id) ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

// The body to which a follow-up task of the calling thread belongs, or null if it belongs to the handler.
// `context_body` is as in StopScope. FailedPrecondition: that is unknown.
absl::StatusOr<Body*> FindEnqueuingBody(Journal& journal, uint64_t context_body)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(journal.mu);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_BODY_H_
