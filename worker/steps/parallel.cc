// The methods of TaskContext for concurrent steps.

#include <algorithm>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "client/trace_context.h"
#include "common/status.h"
#include "worker/run_state.h"
#include "worker/steps/body.h"
#include "worker/steps/body_error.h"
#include "worker/steps/journal.h"
#include "worker/task_context.h"

namespace penstock {
namespace steps {
namespace {

// The branches of one call. Their parent is in transit until all have started, and again once all have ended. Inside a
// step or on another thread there is no parent, and the branches are plain threads.
class BranchGroup {
 public:
  using Branch = std::function<absl::Status()>;

  BranchGroup(Journal& journal, const std::vector<Branch>& branches)
      : journal_(journal), branches_(branches), scope_(journal), errors_(branches.size()) {}

  absl::Status Run() {
    std::vector<std::thread> running;
    running.reserve(branches_.size());
    MutexLock lock(journal_.mu);
    if (parent_ != nullptr) {
      if (parent_->suspended || journal_.awaited.empty()) RETURN_IF_ERROR(journal_.Interruption());
      inherited_ = *parent_;
      journal_.starting_branches.erase(parent_->path);
      for (size_t i = 0; i < branches_.size(); ++i) journal_.starting_branches.insert(PathOf(i));
    }
    try {
      for (size_t i = 0; i < branches_.size(); ++i) running.emplace_back([this, i] { RunBranch(i); });
    } catch (const std::system_error& error) {
      errors_[running.size()].emplace(journal_.connection.Fail(
          absl::ResourceExhaustedError(std::string("cannot start a thread for a branch: ") + error.what())));
    }
    Unlocked(journal_.mu, [&] {
      for (std::thread& thread : running) thread.join();
    });
    absl::Status first;
    if (parent_ != nullptr) {
      journal_.failures.OnJoin(*parent_);
      first = journal_.connection.halt_status();
    }
    // Raise throws the first exception, which takes precedence over statuses.
    for (const std::optional<BodyError>& error : errors_) {
      if (error) first.Update(error->Raise());
    }
    return first.ok() && parent_ != nullptr && parent_->suspended ? SuspendedStatus() : first;
  }

 private:
  void RunBranch(size_t index) {
    const TraceScope trace(trace_);
    const Body::Scope body(body_);
    if (parent_ != nullptr) Enter(index);
    std::optional<BodyError> error;
    try {
      if (absl::Status status = branches_[index](); !status.ok()) error.emplace(std::move(status));
    } catch (...) {
      error = BodyError::Caught();
    }
    if (parent_ != nullptr) return Leave(index, std::move(error));
    errors_[index] = std::move(error);
  }

  std::vector<size_t> PathOf(size_t index) const {
    std::vector<size_t> path = inherited_.path;
    path.push_back(index);
    return path;
  }

  void Enter(size_t index) {
    MutexLock lock(journal_.mu);
    Participant& branch = journal_.threads[CurrentThreadId()] = inherited_;
    branch.id = CurrentThreadId();
    branch.path = PathOf(index);
    branch.place = Participant::Place::kHandler;
    branch.in_handler_since = ElapsedNow();
    if (++started_ == branches_.size()) parent_->place = Participant::Place::kStep;
    journal_.Changed();
  }

  void Leave(size_t index, std::optional<BodyError> error) {
    const std::string message = error ? error->message() : "";
    MutexLock lock(journal_.mu);
    Participant& parent = *parent_;
    const Participant branch = *journal_.CurrentThread();
    // A suspended branch may have ignored that status, or turned it into another error.
    const bool wraps_suspension = message.find(std::string(SuspendedStatus().message())) != std::string::npos;
    const bool failed = error && !wraps_suspension && (!branch.suspended || branch.joined_failure);
    if (failed) errors_[index] = std::move(error);
    parent.suspended |= branch.suspended || wraps_suspension;
    parent.joined_failure |= failed;
    if (++ended_ == branches_.size()) parent.place = Participant::Place::kTransit;
    if (!failed && !branch.suspended) journal_.failures.OnBranchSuccess(branch);
    parent.seen = std::max(parent.seen, branch.seen);
    journal_.starting_branches.erase(branch.path);
    journal_.threads.erase(branch.id);
    journal_.Changed();
  }

  Journal& journal_;
  const std::vector<Branch>& branches_;
  const ThreadScope scope_;
  Participant* const parent_ = scope_.thread();
  const TraceContext trace_ = CurrentTrace();
  Body* const body_ = Body::Current(journal_);
  // Guarded by the journal's lock.
  Participant inherited_;
  std::vector<std::optional<BodyError>> errors_;
  size_t started_ = 0;
  size_t ended_ = 0;
};

}  // namespace
}  // namespace steps

TaskContext TaskContext::WithStopToken(std::stop_token stop) const {
  TaskContext copy = *this;
  copy.step_stop_ = {std::move(stop), steps::CurrentThreadId(), step_stop_.body};
  const steps::Journal* const journal = shared_ != nullptr ? JournalOf(*shared_) : nullptr;
  if (const steps::Body* const body = journal != nullptr ? steps::Body::Current(*journal) : nullptr) {
    copy.step_stop_.body = body->id();
  }
  return copy;
}

absl::Status TaskContext::Parallel(const std::vector<std::function<absl::Status()>>& branches) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  return steps::BranchGroup(*journal, branches).Run();
}

}  // namespace penstock
