#ifndef PENSTOCK_WORKER_STEPS_BODY_ERROR_H_
#define PENSTOCK_WORKER_STEPS_BODY_ERROR_H_

#include <cstddef>
#include <exception>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::steps {

// The status that a step's body returned, or the exception that it threw.
class BodyError {
 public:
  explicit BodyError(absl::Status status) : status_(std::move(status)) {}
  // Inside a catch block.
  static BodyError Caught();
  static BodyError Restore(const v1::Step& step);

  // Fills `error` and `result`.
  void Store(size_t bytes_max, v1::ApplyStepRequest::Run* run);
  // Returns the status, or throws the exception.
  absl::Status Raise() const;

  // OK for an exception that is not a status.
  const absl::Status& status() const { return status_; }
  bool retryable() const;
  std::string message() const;
  // After Store or Restore: why replays see another error, with the remedy. Empty if they see the same.
  const std::string& loss() const { return loss_; }

 private:
  BodyError() = default;
  void SetLostClass(const std::string& name);

  absl::Status status_;  // returned or thrown; OK for other exceptions
  std::exception_ptr thrown_;
  std::string loss_;
};

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_BODY_ERROR_H_
