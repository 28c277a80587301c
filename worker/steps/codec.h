#ifndef PENSTOCK_WORKER_STEPS_CODEC_H_
#define PENSTOCK_WORKER_STEPS_CODEC_H_

#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "client/task.h"
#include "client/typed/codec.h"

namespace penstock {

// Encodes and decodes the results of steps and the values of signals. Specialize ValueCodec instead to use a type in
// task definitions as well.
template <class T>
struct StepCodec {
  static absl::StatusOr<StepValue> Encode(const T& value) {
    absl::StatusOr<StepValue> encoded = ValueCodec<T>::Encode(value);
    if (!encoded.ok()) return internal::NameValue("result", encoded.status());
    return encoded;
  }
  static absl::StatusOr<T> Decode(const StepValue& value) { return DecodeValue<T>(value.data, value.content_type); }
};

template <>
struct StepCodec<StepValue> {
  static absl::StatusOr<StepValue> Encode(StepValue value) { return value; }
  static absl::StatusOr<StepValue> Decode(StepValue value) { return value; }
};

template <>
struct StepCodec<std::string> {
  static absl::StatusOr<StepValue> Encode(std::string bytes) { return StepValue{std::move(bytes)}; }
  static absl::StatusOr<std::string> Decode(StepValue value) { return std::move(value.data); }
};

namespace steps {

template <class T>
absl::StatusOr<T> NameStepInError(const std::string& step, absl::StatusOr<T> value) {
  if (value.ok()) return value;
  return absl::Status(value.status().code(), "step " + step + ": " + std::string(value.status().message()));
}

template <class T>
absl::StatusOr<StepValue> Encode(const std::string& step, absl::StatusOr<T> value) {
  if (!value.ok()) return value.status();
  return NameStepInError<StepValue>(step, StepCodec<T>::Encode(*std::move(value)));
}

template <class T>
absl::StatusOr<T> Decode(const std::string& step, absl::StatusOr<StepValue> value) {
  if (!value.ok()) return value.status();
  return NameStepInError<T>(step, StepCodec<T>::Decode(*std::move(value)));
}

// Decodes the result of a child that has a TaskDefinition, with the codec that its handler used.
template <class Response>
internal::StatusOrVoid<Response> DecodeResponse([[maybe_unused]] const std::string& step,
                                                const absl::StatusOr<StepValue>& value) {
  if constexpr (std::is_void_v<Response>) {
    return value.status();
  } else {
    if (!value.ok()) return value.status();
    return NameStepInError<Response>(step, DecodeValue<Response>(value->data, value->content_type));
  }
}

// The T of a step body that returns T or absl::StatusOr<T>.
template <class T>
struct BodyResult {
  using Type = T;
};
template <class T>
struct BodyResult<absl::StatusOr<T>> {
  using Type = T;
};

}  // namespace steps
}  // namespace penstock

#endif  // PENSTOCK_WORKER_STEPS_CODEC_H_
