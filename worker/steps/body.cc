#include "worker/steps/body.h"

#include <algorithm>
#include <utility>

namespace penstock::steps {
namespace {

thread_local Body* current_body = nullptr;

}  // namespace

Body::Scope::Scope(Body* body) : outer_(std::exchange(current_body, body)) {}

Body::Scope::~Scope() { current_body = outer_; }

Body::Body(Journal& journal, const std::string& step) : journal_(journal), step_(step) {
  MutexLock lock(journal_.mu);
  id_ = ++journal_.last_body_id;
  journal_.bodies.push_back(this);
}

Body::~Body() {
  MutexLock lock(journal_.mu);
  std::erase(journal_.bodies, this);
}

Body* Body::Current(const Journal& journal) {
  return current_body != nullptr && &current_body->journal_ == &journal ? current_body : nullptr;
}

bool Body::MayBeHelper(Journal& journal) {
  MutexLock lock(journal.mu);
  return !journal.threads.contains(CurrentThreadId()) &&
         std::any_of(journal.open.begin(), journal.open.end(),
                     [](const OpenStep* step) { return step->phase == OpenStep::Phase::kInBody; });
}

absl::Status Body::AddFollowUp(v1::TaskSpec task) {
  if (follow_ups_.bytes + task.ByteSizeLong() > kStoredFollowUpBytesMax) {
    return FollowUpLimitError("a step can enqueue at most 1 MiB of tasks; enqueue them after the step");
  }
  return follow_ups_.Add(std::move(task));
}

std::vector<v1::TaskSpec> Body::TakeFollowUps() {
  MutexLock lock(journal_.mu);
  std::erase(journal_.bodies, this);
  return std::move(follow_ups_.tasks);
}

absl::StatusOr<Body*> FindBody(Journal& journal, uint64_t id) {
  for (Body* const body : journal.bodies) {
    if (body->id() == id) return body;
  }
  return absl::FailedPreconditionError(
      "the step's body that created this context has returned; join its threads before it returns");
}

absl::StatusOr<Body*> FindEnqueuingBody(Journal& journal, uint64_t context_body) {
  if (Body* const body = Body::Current(journal)) return body;
  if (context_body != 0) return FindBody(journal, context_body);
  if (journal.bodies.empty() || journal.threads.contains(CurrentThreadId())) return static_cast<Body*>(nullptr);
  return absl::FailedPreconditionError(
      "the follow-up task may belong to step " + journal.bodies.back()->step() +
      ", whose replay would lose it; call context.WithStopToken(stop) in the body and enqueue through that context, or "
      "enqueue on the thread of the body or the handler");
}

}  // namespace penstock::steps
