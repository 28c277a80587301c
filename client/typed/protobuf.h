#ifndef PENSTOCK_CLIENT_TYPED_PROTOBUF_H_
#define PENSTOCK_CLIENT_TYPED_PROTOBUF_H_

// Reads and writes Protobuf messages for client/typed/codec.h. All errors are InvalidArgument.

#include <concepts>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "client/task.h"
#include "client/typed/json_document.h"

namespace google::protobuf {
class Message;
class MessageLite;
}  // namespace google::protobuf

namespace penstock::internal {

template <class T>
concept AnyMessage = std::derived_from<T, google::protobuf::MessageLite>;
// A message with reflection, which JSON requires.
template <class T>
concept FullMessage = std::derived_from<T, google::protobuf::Message>;

bool DeclaresJson(std::string_view content_type);

// Writes proto3 JSON if `content_type` declares JSON, and otherwise the binary format. Equal messages yield equal
// bytes, on which cache keys and replayed fan-outs depend. A string that is not UTF-8 is an error, except in a lite
// message.
absl::StatusOr<StepValue> EncodeMessage(const google::protobuf::Message& message, std::string_view content_type = {});
absl::StatusOr<StepValue> EncodeMessage(const google::protobuf::MessageLite& message,
                                        std::string_view content_type = {});

// JSON with names that the message lacks is an error, unless `skipped` is given, which then describes them.
absl::Status DecodeMessage(std::string_view data, std::string_view content_type, google::protobuf::Message* message,
                           UnknownData* skipped = nullptr);
absl::Status DecodeMessage(std::string_view data, std::string_view content_type,
                           google::protobuf::MessageLite* message);

// A list of messages is a JSON array, which is what graphs iterate over and collect.
absl::StatusOr<StepValue> EncodeMessageList(const std::vector<const google::protobuf::Message*>& messages);
absl::Status DecodeMessageList(std::string_view data, std::string_view content_type,
                               const std::function<google::protobuf::Message*()>& add);

}  // namespace penstock::internal

#endif  // PENSTOCK_CLIENT_TYPED_PROTOBUF_H_
