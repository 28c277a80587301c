// What becomes of a stored value that the handler's type cannot represent.

#include "worker/steps/codec.h"

#include <memory>

#include "fmt/format.h"
#include "worker/run_state.h"

namespace penstock {

steps::DecodeErrorHandler steps::SignalDecodeErrorHandler(std::string step) {
  return [step = std::move(step)](const absl::Status& error) {
    const std::string message = fmt::format(
        "cannot decode the signal; fix its type, or discard it with `penstock workflow retry ID --from {}`: {}", step,
        std::string(error.message()));
    return StoppedStatus(Stop::kMismatch, step, absl::Status(error.code(), message));
  };
}

steps::DecodeErrorHandler TaskContext::StopOnDecodeError(const std::string& name) const {
  return [name, weak = std::weak_ptr<Shared>(shared_)](const absl::Status& error) {
    const absl::Status problem(error.code(),
                               "cannot decode the stored result; roll back the change, or use a type that reads it: " +
                                   std::string(error.message()));
    // A SelectResult can outlive its run.
    const std::shared_ptr<Shared> run = weak.lock();
    steps::Journal* const journal = run != nullptr ? JournalOf(*run) : nullptr;
    return journal != nullptr ? journal->connection.StopIf(steps::Stop::kMismatch, name, problem) : problem;
  };
}

}  // namespace penstock
