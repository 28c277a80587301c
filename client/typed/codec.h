#ifndef PENSTOCK_CLIENT_TYPED_CODEC_H_
#define PENSTOCK_CLIENT_TYPED_CODEC_H_

// Converts payloads, results, step results and signals between C++ values and bytes with a content type.

#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "client/task.h"
#include "client/typed/json_document.h"
#include "client/typed/protobuf.h"

namespace penstock {

// The request of a task that needs none. Any payload is ignored.
struct NoPayload {};

namespace internal {

inline constexpr std::string_view kJsonContentType = "application/json";
inline constexpr std::string_view kTextContentType = "text/plain; charset=utf-8";
inline constexpr std::string_view kProtobufContentType = "application/x-protobuf";

// client/json.h specializes this instead of ValueCodec, so that it never conflicts with an application's codec.
template <class T>
struct FallbackCodec {
  static_assert(sizeof(T) == 0,
                "this type has no codec: include <penstock/client/json.h> and, for a struct, define to_json and "
                "from_json; or specialize penstock::ValueCodec");
  static absl::StatusOr<StepValue> Encode(const T& value);
  static absl::StatusOr<T> Decode(std::string_view data, std::string_view content_type);
};

}  // namespace internal

// Supports Protobuf messages and vectors of them, std::string, File and nlohmann::json. client/json.h adds all types
// that convert to and from JSON. For another format, specialize it with these members:
//
//   static absl::StatusOr<StepValue> Encode(const T& value);
//   static absl::StatusOr<T> Decode(std::string_view data, std::string_view content_type);
template <class T>
struct ValueCodec : internal::FallbackCodec<T> {};

// Bytes, or a JSON string if the content type declares JSON. UTF-8 is labeled as text, so "12" stays a string in
// graphs.
template <>
struct ValueCodec<std::string> {
  static absl::StatusOr<StepValue> Encode(const std::string& value, std::string_view content_type = {});
  static absl::StatusOr<std::string> Decode(std::string_view data, std::string_view content_type);
};

template <>
struct ValueCodec<NoPayload> {
  static absl::StatusOr<StepValue> Encode(NoPayload);
  static absl::StatusOr<NoPayload> Decode(std::string_view data, std::string_view content_type);
};

// The same JSON object in all languages.
template <>
struct ValueCodec<File> {
  static absl::StatusOr<StepValue> Encode(const File& file);
  static absl::StatusOr<File> Decode(std::string_view data, std::string_view content_type);
};

template <internal::AnyMessage Message>
struct ValueCodec<Message> {
  static absl::StatusOr<StepValue> Encode(const Message& message, std::string_view content_type = {}) {
    return internal::EncodeMessage(message, content_type);
  }
  static absl::StatusOr<Message> Decode(std::string_view data, std::string_view content_type) {
    Message message;
    if (absl::Status status = internal::DecodeMessage(data, content_type, &message); !status.ok()) return status;
    return message;
  }
};

template <internal::FullMessage Message>
struct ValueCodec<std::vector<Message>> {
  static absl::StatusOr<StepValue> Encode(const std::vector<Message>& messages) {
    std::vector<const google::protobuf::Message*> pointers;
    for (const Message& message : messages) pointers.push_back(&message);
    return internal::EncodeMessageList(pointers);
  }
  static absl::StatusOr<std::vector<Message>> Decode(std::string_view data, std::string_view content_type) {
    std::vector<Message> messages;
    absl::Status status = internal::DecodeMessageList(data, content_type, [&] { return &messages.emplace_back(); });
    if (!status.ok()) return status;
    return messages;
  }
};

template <internal::JsonDocument Json>
struct ValueCodec<Json> {
  static absl::StatusOr<StepValue> Encode(const Json& value) {
    const std::string problem = internal::FindUnencodable(value);
    if (!problem.empty()) return absl::InvalidArgumentError("value" + problem);
    return StepValue{value.dump(), std::string(internal::kJsonContentType)};
  }
  static absl::StatusOr<Json> Decode(std::string_view data, std::string_view content_type) {
    return internal::ParseJson<Json>(data, content_type);
  }
};

// Messages and strings are written as JSON if `content_type` declares JSON. Other types have only one format.
template <class T>
absl::StatusOr<StepValue> EncodeValue(const T& value, [[maybe_unused]] std::string_view content_type = {}) {
  if constexpr (requires { ValueCodec<T>::Encode(value, content_type); }) {
    return ValueCodec<T>::Encode(value, content_type);
  } else {
    return ValueCodec<T>::Encode(value);
  }
}

// Without a content type, the data must be in T's own format. InvalidArgument says why the data is not a T.
template <class T>
absl::StatusOr<T> DecodeValue(std::string_view data, std::string_view content_type) {
  return ValueCodec<T>::Decode(data, content_type);
}

namespace internal {

// Replaces the subject of a codec's error, "value", with a name such as "payload".
absl::Status NameValue(std::string_view name, const absl::Status& error);

// Stores the payload or its error in the task. A content type in the task's options is kept.
void SetPayload(absl::StatusOr<StepValue>&& payload, NewTask* task);

template <class T>
concept NeedsEncoding = JsonDocument<T> || !std::is_convertible_v<T&, std::string>;

// For calls that also take bytes. A JSON string is sent without quotes, because released programs rely on its
// conversion to std::string.
template <class T>
NewTask WithPayload(NewTask task, const T& payload) {
  if constexpr (JsonDocument<T>) {
    if (payload.is_string()) {
      payload.get_to(task.payload);
      return task;
    }
  }
  SetPayload(penstock::EncodeValue(payload, task.options.content_type), &task);
  return task;
}

// absl::StatusOr<T>, or absl::Status for void.
template <class T>
using StatusOrVoid = std::conditional_t<std::is_void_v<T>, absl::Status, absl::StatusOr<T>>;

// Decodes the result of a completed task. DataLoss: it is not a T.
template <class T>
StatusOrVoid<T> DecodeResult([[maybe_unused]] std::string_view data, [[maybe_unused]] std::string_view content_type) {
  if constexpr (std::is_void_v<T>) {
    return absl::OkStatus();
  } else {
    absl::StatusOr<T> result = DecodeValue<T>(data, content_type);
    if (!result.ok()) return absl::DataLossError(NameValue("task's result", result.status()).message());
    return result;
  }
}

}  // namespace internal
}  // namespace penstock

#endif  // PENSTOCK_CLIENT_TYPED_CODEC_H_
