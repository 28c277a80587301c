#include "worker/steps/body.h"

#include <algorithm>
#include <utility>

namespace penstock::steps {
namespace {

constexpr size_t kStepFollowUpBytesMax = 1 << 20;

thread_local Body* current_body = nullptr;

}  // namespace

Body::Scope::Scope(Body* body) : outer_(std::exchange(current_body, body)) {}

Body::Scope::~Scope() { current_body = outer_; }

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
  MutexLock lock(mu_);
  if (follow_ups_.bytes + task.ByteSizeLong() > kStepFollowUpBytesMax) {
    return FollowUpLimitError("a step can enqueue at most 1 MiB of tasks; enqueue them after the step");
  }
  return follow_ups_.Add(std::move(task));
}

std::vector<v1::TaskSpec> Body::TakeFollowUps() {
  MutexLock lock(mu_);
  return std::exchange(follow_ups_, {}).tasks;
}

}  // namespace penstock::steps
