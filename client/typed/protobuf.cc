#include "client/typed/protobuf.h"

#include <algorithm>
#include <climits>
#include <memory>

#include "absl/strings/ascii.h"
#include "client/typed/codec.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "common/warnings/log.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "google/protobuf/message.h"
#include "google/protobuf/unknown_field_set.h"
#include "google/protobuf/util/json_util.h"
#include "google/protobuf/util/type_resolver.h"
#include "google/protobuf/util/type_resolver_util.h"

namespace penstock::internal {
namespace {

namespace protobuf = google::protobuf;

constexpr char kLiteLacksJson[] = "lite messages do not support JSON; remove optimize_for = LITE_RUNTIME";

absl::Status MessageMismatch(const protobuf::MessageLite& message, const std::string& cause = "") {
  return absl::InvalidArgumentError("the value is not a " + std::string(message.GetTypeName()) +
                                    (cause.empty() ? "" : ": " + cause));
}

// Describes the first string field of a binary message that is not UTF-8, or returns an empty string.
std::string FindInvalidString(std::string_view data, const protobuf::Descriptor& type, int depth = 0) {
  constexpr int kDepthMax = 16;  // each level copies its data
  protobuf::UnknownFieldSet values;
  if (depth > kDepthMax || !values.ParseFromArray(data.data(), static_cast<int>(data.size()))) return "";
  for (int i = 0; i < values.field_count(); ++i) {
    const protobuf::UnknownField& value = values.field(i);
    const protobuf::FieldDescriptor* field = type.FindFieldByNumber(value.number());
    if (field == nullptr || value.type() != protobuf::UnknownField::TYPE_LENGTH_DELIMITED) continue;
    if (field->type() == protobuf::FieldDescriptor::TYPE_STRING && !IsUtf8(value.length_delimited())) {
      return "the string " + std::string(field->full_name()) + " is not UTF-8; use a bytes field for binary data";
    }
    if (field->message_type() == nullptr) continue;
    std::string problem = FindInvalidString(value.length_delimited(), *field->message_type(), depth + 1);
    if (!problem.empty()) return problem;
  }
  return "";
}

bool IsPlainText(std::string_view data) {
  const auto is_binary = [](char c) { return absl::ascii_iscntrl(c) && !absl::ascii_isspace(c); };
  return IsUtf8(data) && std::none_of(data.begin(), data.end(), is_binary);
}

bool HasKnownField(const protobuf::Message& message) {
  std::vector<const protobuf::FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  return !fields.empty();
}

absl::Status ParseMessageJson(std::string_view json, protobuf::Message* message, std::string* skipped) {
  protobuf::util::JsonParseOptions options;
  const auto strict = protobuf::util::JsonStringToMessage({json.data(), json.size()}, message, options);
  if (strict.ok()) return absl::OkStatus();
  std::string problem(strict.message());
  // A wrapper is a scalar in JSON. Skipping the fields of an object would make it zero.
  if (skipped != nullptr && message->GetDescriptor()->file()->name() != "google/protobuf/wrappers.proto") {
    options.ignore_unknown_fields = true;
    const auto lenient = protobuf::util::JsonStringToMessage({json.data(), json.size()}, message, options);
    if (lenient.ok()) {
      *skipped = std::move(problem);
      return absl::OkStatus();
    }
    problem = std::string(lenient.message());
  }
  return MessageMismatch(*message, "its JSON does not match (" + problem + ")");
}

// `full` is `message` if that has reflection, and otherwise null.
absl::Status DecodeByContentType(std::string_view data, std::string_view content_type, protobuf::MessageLite* message,
                                 protobuf::Message* full, std::string* skipped) {
  // Other languages send these for "no value". Neither is valid binary Protobuf.
  if ((data == "null" || data == "{}") &&
      !(message->GetTypeName() == "google.protobuf.Value" && DeclaresJson(content_type)))
    data = "";
  const auto parse_binary = [&] { return message->ParseFromArray(data.data(), static_cast<int>(data.size())); };
  const auto parse_error = [&] {
    return MessageMismatch(*message, full != nullptr ? FindInvalidString(data, *full->GetDescriptor()) : "");
  };
  if (content_type == kProtobufContentType || data.empty()) {
    return parse_binary() ? absl::OkStatus() : parse_error();
  }
  if (api_json::IsBinaryEncoding(content_type) && !api_json::IsProtobufMediaType(content_type)) {
    return MessageMismatch(*message, "its content type is " + std::string(content_type));
  }
  const bool declares_json = DeclaresJson(content_type);
  const std::string_view text = api_json::WithoutByteOrderMark(data);
  if (declares_json && api_json::IsValid(text)) {
    return full != nullptr ? ParseMessageJson(text, full, skipped) : MessageMismatch(*message, kLiteLacksJson);
  }

  // Text often parses as unknown fields, so a successful parse proves little.
  const bool parsed = parse_binary();
  const bool exact = parsed && full != nullptr && full->GetReflection()->GetUnknownFields(*full).empty();
  if (declares_json || api_json::IsTextMediaType(content_type)) {
    const bool is_binary = exact || (parsed && !IsPlainText(data) && (full == nullptr || HasKnownField(*full)));
    if (!is_binary) {
      return MessageMismatch(*message, declares_json ? std::string(api_json::CheckSyntax(text).message())
                                                     : "its content type is " + std::string(content_type));
    }
    // Released programs send binary messages under a default label, such as the relay's application/json.
    const std::string type(message->GetTypeName());
    LogWarning("client", "mislabeled-protobuf", type,
               "data labeled " + std::string(content_type) + " was read as a binary " + type +
                   "; set its content type to application/x-protobuf");
  } else if (!exact && !api_json::IsProtobufMediaType(content_type) && api_json::IsValid(text)) {
    return MessageMismatch(
        *message,
        "it looks like JSON; set its content type to application/json, or to application/x-protobuf if it is binary");
  }
  return parsed ? absl::OkStatus() : parse_error();
}

}  // namespace

bool DeclaresJson(std::string_view content_type) {
  return !content_type.empty() && api_json::IsJsonMediaType(content_type);
}

absl::StatusOr<StepValue> EncodeMessage(const protobuf::MessageLite& message, std::string_view content_type) {
  if (DeclaresJson(content_type)) return absl::InvalidArgumentError(kLiteLacksJson);
  if (!message.IsInitialized()) {
    return absl::InvalidArgumentError("the value lacks required fields: " + message.InitializationErrorString());
  }
  const size_t size = message.ByteSizeLong();
  if (size > INT_MAX) return absl::InvalidArgumentError("the value exceeds Protobuf's limit of 2 GiB");
  StepValue value{std::string(size, '\0'), std::string(kProtobufContentType)};
  {
    protobuf::io::ArrayOutputStream array(value.data.data(), static_cast<int>(size));
    protobuf::io::CodedOutputStream stream(&array);
    stream.SetSerializationDeterministic(true);
    message.SerializeWithCachedSizes(&stream);
  }
  return value;
}

absl::StatusOr<StepValue> EncodeMessage(const protobuf::Message& message, std::string_view content_type) {
  const protobuf::MessageLite& lite = message;
  if (!DeclaresJson(content_type)) return EncodeMessage(lite);
  // MessageToJsonString would write maps in random order.
  ASSIGN_OR_RETURN(const StepValue binary, EncodeMessage(lite));
  const std::string problem = FindInvalidString(binary.data, *message.GetDescriptor());
  if (!problem.empty()) return absl::InvalidArgumentError("the value has no JSON form: " + problem);
  const std::string prefix = "type.googleapis.com";
  const std::unique_ptr<protobuf::util::TypeResolver> resolver(
      protobuf::util::NewTypeResolverForDescriptorPool(prefix, message.GetDescriptor()->file()->pool()));
  StepValue json{"", std::string(kJsonContentType)};
  const auto status = protobuf::util::BinaryToJsonString(
      resolver.get(), prefix + "/" + std::string(message.GetTypeName()), binary.data, &json.data);
  if (!status.ok()) return absl::InvalidArgumentError("the value has no JSON form: " + std::string(status.message()));
  return json;
}

absl::Status DecodeMessage(std::string_view data, std::string_view content_type, protobuf::Message* message,
                           std::string* skipped) {
  return DecodeByContentType(data, content_type, message, message, skipped);
}

absl::Status DecodeMessage(std::string_view data, std::string_view content_type, protobuf::MessageLite* message) {
  return DecodeByContentType(data, content_type, message, nullptr, nullptr);
}

absl::StatusOr<StepValue> EncodeMessageList(const std::vector<const protobuf::Message*>& messages) {
  StepValue list{"[", std::string(kJsonContentType)};
  for (const protobuf::Message* message : messages) {
    ASSIGN_OR_RETURN(const StepValue item, EncodeMessage(*message, kJsonContentType));
    if (list.data.size() > 1) list.data += ',';
    list.data += item.data;
  }
  list.data += ']';
  return list;
}

absl::Status DecodeMessageList(std::string_view data, std::string_view content_type,
                               const std::function<protobuf::Message*()>& add) {
  RETURN_IF_ERROR(CheckJsonContentType(content_type));
  data = api_json::Trim(data);
  if (data.empty()) return absl::InvalidArgumentError("the value is empty instead of a JSON array");
  if (data == "null") return absl::OkStatus();  // Go's nil slice
  if (!data.starts_with('[') || !api_json::IsValid(data))
    return absl::InvalidArgumentError("the value is not a JSON array");
  std::string_view items = api_json::Contents(data);
  for (size_t index = 0; !items.empty(); ++index) {
    const absl::Status status = ParseMessageJson(api_json::TakeValue(&items), add(), nullptr);
    if (!status.ok()) return NameValue("value at index " + std::to_string(index), status);
  }
  return absl::OkStatus();
}

}  // namespace penstock::internal
