#ifndef PENSTOCK_WORKER_STEPS_CODEC_H_
#define PENSTOCK_WORKER_STEPS_CODEC_H_

#include <concepts>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "client/task.h"

namespace google::protobuf {
class MessageLite;
}

namespace penstock {

// Encodes and decodes the results of steps and the values of signals. worker/json_handler.h adds nlohmann::json.
// Specialize it for your own types.
template <class T>
struct StepCodec;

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

template <std::derived_from<google::protobuf::MessageLite> Message>
struct StepCodec<Message> {
  static absl::StatusOr<StepValue> Encode(const Message& message) {
    if (!message.IsInitialized()) {
      return absl::InvalidArgumentError("the result lacks required fields: " + message.InitializationErrorString());
    }
    return StepValue{message.SerializeAsString(), "application/x-protobuf"};
  }
  static absl::StatusOr<Message> Decode(const StepValue& value) {
    Message message;
    // Other languages send these for "no value". Neither is valid Protobuf.
    if (value.data == "null" || value.data == "{}" || message.ParseFromString(value.data)) return message;
    return absl::InvalidArgumentError("the value is not a " + std::string(message.GetTypeName()));
  }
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
