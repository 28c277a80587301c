#ifndef PENSTOCK_WORKER_STEPS_CODEC_H_
#define PENSTOCK_WORKER_STEPS_CODEC_H_

#include <exception>
#include <functional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "client/task.h"
#include "client/typed/codec.h"
#include "worker/steps/status.h"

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
  // Also fails if T would lose a field. A Protobuf message keeps its unknown binary fields, and so loses none.
  static absl::StatusOr<T> DecodeExactly(const StepValue& value) {
    internal::UnknownData unknown;
    if constexpr (requires { ValueCodec<T>::Decode(value.data, value.content_type, &unknown); }) {
      absl::StatusOr<T> decoded = ValueCodec<T>::Decode(value.data, value.content_type, &unknown);
      const std::string& lost = unknown.enum_name.empty() ? unknown.field : unknown.enum_name;
      if (decoded.ok() && !lost.empty()) return absl::InvalidArgumentError("the C++ type would lose " + lost);
      return decoded;
    } else {
      return Decode(value);
    }
  }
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

// Returns the status that the handler gets for a value that cannot be decoded.
using DecodeErrorHandler = std::function<absl::Status(const absl::Status&)>;

// The handler can catch its errors. If it returns one, the workflow stops.
DecodeErrorHandler SignalDecodeErrorHandler(std::string step);

template <class T>
absl::StatusOr<StepValue> Encode(const std::string& step, absl::StatusOr<T> value) {
  if (!value.ok()) return value.status();
  absl::StatusOr<StepValue> encoded = StepCodec<T>::Encode(*std::move(value));
  if (!encoded.ok()) return StoppedStatus(Stop::kInvalidStep, step, encoded.status());
  return encoded;
}

template <class T, class Decoder>
absl::StatusOr<T> DecodeWith(const Decoder& decode, absl::StatusOr<StepValue> value,
                             const DecodeErrorHandler& on_error) {
  if (!value.ok()) return value.status();
  absl::Status error;
  try {
    absl::StatusOr<T> decoded = decode(*std::move(value));
    if (decoded.ok()) return decoded;
    error = decoded.status();
  } catch (const std::exception& thrown) {
    error = absl::InvalidArgumentError(thrown.what());
  }
  return on_error ? on_error(error) : error;
}

template <class T>
absl::StatusOr<T> Decode(absl::StatusOr<StepValue> value, const DecodeErrorHandler& on_error) {
  const auto decode = [](StepValue stored) { return StepCodec<T>::Decode(std::move(stored)); };
  return DecodeWith<T>(decode, std::move(value), on_error);
}

// Decodes the result of a body.
template <class T>
absl::StatusOr<T> DecodeOwnResult(absl::StatusOr<StepValue> value, const DecodeErrorHandler& on_error) {
  if constexpr (requires { StepCodec<T>::DecodeExactly(*value); }) {
    return DecodeWith<T>(&StepCodec<T>::DecodeExactly, std::move(value), on_error);
  } else {
    return steps::Decode<T>(std::move(value), on_error);
  }
}

// Decodes the result of a child that has a TaskDefinition, with the codec that its handler used.
template <class Response>
internal::StatusOrVoid<Response> DecodeResponse(const absl::StatusOr<StepValue>& value,
                                                [[maybe_unused]] const DecodeErrorHandler& on_error) {
  if constexpr (std::is_void_v<Response>) {
    return value.status();
  } else {
    const auto decode = [](const StepValue& stored) { return DecodeValue<Response>(stored.data, stored.content_type); };
    return DecodeWith<Response>(decode, value, on_error);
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
