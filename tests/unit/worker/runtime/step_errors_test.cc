#include <filesystem>
#include <stdexcept>
#include <system_error>
#include <type_traits>

#include "absl/status/statusor.h"
#include "absl/strings/cord.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "worker/steps/body_error.h"
#include "worker/steps/exceptions.h"

namespace penstock::steps::errors_test {

using ::testing::HasSubstr;

struct HttpError : std::runtime_error {
  explicit HttpError(int number) : std::runtime_error("HTTP " + std::to_string(number)), code(number) {}
  int code;
};
struct Prefixed : std::runtime_error {
  explicit Prefixed(const std::string& text) : std::runtime_error("prefix: " + text) {}
};
struct Unregistered : std::out_of_range {
  using std::out_of_range::out_of_range;
};

v1::Step Stored(BodyError error) {
  v1::ApplyStepRequest::Run run;
  error.Store(SIZE_MAX, &run);
  v1::Step step;
  *step.mutable_error() = run.error();
  *step.mutable_result() = run.result();
  return step;
}

BodyError Thrown(const std::function<void()>& body) {
  try {
    body();
  } catch (...) {
    return BodyError::Caught();
  }
  return BodyError(absl::InternalError("nothing was thrown"));
}

// Returns what a replay catches.
template <class Exception>
Exception Replayed(const Exception& original) {
  const BodyError error = BodyError::Restore(Stored(Thrown([&] { throw original; })));
  EXPECT_EQ(error.loss(), "");
  EXPECT_EQ(error.message(), Thrown([&] { throw original; }).message());
  try {
    ADD_FAILURE() << error.Raise();
  } catch (std::conditional_t<std::is_pointer_v<Exception>, Exception, const Exception&> restored) {
    return restored;
  }
  return original;
}

TEST(StepErrorsTest, StatusKeepsItsMessageAndPayloads) {
  absl::Status status = absl::NotFoundError(std::string(20'000, 'x') + "\xff");
  status.SetPayload("example.com/Reason", absl::Cord(std::string("a\0b", 3)));
  EXPECT_EQ(BodyError::Restore(Stored(BodyError(status))).Raise(), status);
  EXPECT_EQ(Replayed(absl::BadStatusOrAccess(status)).status(), status);
  EXPECT_EQ(Replayed(status), status);
}

TEST(StepErrorsTest, StandardExceptionsNeedNoRegistration) {
  const std::error_code code = std::make_error_code(std::errc::no_space_on_device);
  EXPECT_EQ(Replayed(std::system_error(code, "write")).code(), code);
  EXPECT_EQ(Replayed(std::filesystem::filesystem_error("copy", "a", "b", code)).path2(), "b");
  EXPECT_STREQ(Replayed(std::invalid_argument("month")).what(), "month");
  EXPECT_STREQ(Replayed<const char*>("literal"), "literal");
  EXPECT_EQ(Replayed(7), 7);
}

TEST(StepErrorsTest, RegisteredExceptionKeepsItsMembersAndCause) {
  RegisterStepException<HttpError>([](const HttpError& error) { return std::to_string(error.code); },
                                   [](const std::string& code) { return HttpError(std::stoi(code)); });
  RegisterStepException<Prefixed>();
  EXPECT_EQ(Replayed(HttpError(404)).code, 404);
  const BodyError error = BodyError::Restore(Stored(Thrown([] {
    try {
      throw HttpError(503);
    } catch (...) {
      std::throw_with_nested(Prefixed("fetch"));
    }
  })));
  EXPECT_EQ(error.loss(), "");
  try {
    FAIL() << error.Raise();
  } catch (const Prefixed& outer) {
    EXPECT_STREQ(outer.what(), "prefix: fetch");
    EXPECT_THROW(std::rethrow_if_nested(outer), HttpError);
  }
}

TEST(StepErrorsTest, LossIsReported) {
  const BodyError error = BodyError::Restore(Stored(Thrown([] { throw Unregistered("page 9"); })));
  EXPECT_THAT(error.loss(), HasSubstr("errors_test::Unregistered"));
  EXPECT_THROW(error.Raise().IgnoreError(), std::out_of_range);

  const BodyError large = BodyError::Restore(Stored(BodyError(absl::AbortedError(std::string(1 << 20, 'x')))));
  EXPECT_THAT(large.loss(), HasSubstr("too large"));
  EXPECT_TRUE(absl::IsAborted(large.Raise()));
}

TEST(StepErrorsTest, FailureWithoutStateKeepsItsCodeAndMessage) {
  v1::Step step;
  step.mutable_error()->set_type("NOT_FOUND");
  step.mutable_error()->set_message("gone");
  EXPECT_EQ(BodyError::Restore(step).Raise(), absl::NotFoundError("gone"));
  step.mutable_error()->set_type("exception");
  EXPECT_THROW(BodyError::Restore(step).Raise().IgnoreError(), std::runtime_error);
}

}  // namespace penstock::steps::errors_test
