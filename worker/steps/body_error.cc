#include "worker/steps/body_error.h"

#include <algorithm>
#include <stdexcept>

#include "worker/exception_message.h"
#include "worker/exception_types.h"
#include "worker/outcome.h"
#include "worker/report_text.h"
#include "worker/steps/error_codec.h"
#include "worker/steps/status.h"

namespace penstock::steps {
namespace {

constexpr size_t kErrorMessageBytesMax = 4 << 10;
constexpr size_t kErrorStateBytesMax = 256 << 10;
constexpr char kExceptionType[] = "exception";
constexpr char kInterruptedType[] = "interrupted";
constexpr char kStatusState[] = "application/x-penstock-cpp-status";
constexpr char kExceptionState[] = "application/x-penstock-cpp-exception";
constexpr char kOversizedState[] = "application/x-penstock-cpp-oversized";
constexpr char kOversizedLoss[] = "the error is too large to store; shorten it inside the step";

absl::StatusCode CodeNamed(const std::string& name) {
  for (int number = 1; number <= static_cast<int>(absl::StatusCode::kUnauthenticated); ++number) {
    const auto code = static_cast<absl::StatusCode>(number);
    if (absl::StatusCodeToString(code) == name) return code;
  }
  return absl::StatusCode::kUnknown;
}

}  // namespace

BodyError BodyError::Caught() {
  BodyError error;
  error.thrown_ = std::current_exception();
  if (error.thrown_ == nullptr) throw;  // not a C++ exception
  error.status_ = internal::ThrownStatus(error.thrown_);
  return error;
}

BodyError BodyError::Restore(const v1::Step& step) {
  BodyError error;
  const v1::StepValue& state = step.result();
  if (state.content_type() == kStatusState) {
    error.status_ = DecodeStatus(state.data());
  } else if (state.content_type() == kExceptionState) {
    std::string lost;
    error.thrown_ = DecodeException(state.data(), &lost);
    error.status_ = internal::ThrownStatus(error.thrown_);
    error.SetLostClass(lost);
  } else if (step.error().type() == kInterruptedType) {
    error.status_ = InterruptedStatus(step.name());
  } else if (step.error().type() == kExceptionType) {
    error.thrown_ = std::make_exception_ptr(std::runtime_error(step.error().message()));
  } else {
    error.status_ = absl::Status(CodeNamed(step.error().type()), step.error().message());
  }
  if (state.content_type() == kOversizedState) error.loss_ = kOversizedLoss;
  return error;
}

void BodyError::Store(size_t bytes_max, v1::ApplyStepRequest::Run* run) {
  run->mutable_error()->set_type(status_.ok() ? kExceptionType : absl::StatusCodeToString(status_.code()));
  for (std::string& type : internal::ExceptionTypes(thrown_)) run->mutable_error()->add_base_types(std::move(type));
  run->mutable_error()->set_message(message());
  CleanErrorText(kErrorMessageBytesMax, run->mutable_error()->mutable_message());
  std::string lost;
  std::string state = thrown_ ? EncodeException(thrown_, &lost) : EncodeStatus(status_);
  SetLostClass(lost);
  if (state.size() > std::min(bytes_max, kErrorStateBytesMax)) {
    loss_ = kOversizedLoss;
    run->mutable_result()->set_content_type(kOversizedState);
    return;
  }
  run->mutable_result()->set_data(std::move(state));
  run->mutable_result()->set_content_type(thrown_ ? kExceptionState : kStatusState);
}

void BodyError::SetLostClass(const std::string& name) {
  if (!name.empty()) loss_ = "replays cannot throw " + name + "; register it with penstock::RegisterStepException";
}

absl::Status BodyError::Raise() const {
  if (thrown_) std::rethrow_exception(thrown_);
  return status_;
}

bool BodyError::retryable() const {
  return status_.ok() || Outcome::FromStatus(status_).kind() != Outcome::Kind::kReject;
}

std::string BodyError::message() const {
  return status_.ok() ? internal::ExceptionMessage(thrown_) : std::string(status_.message());
}

}  // namespace penstock::steps
