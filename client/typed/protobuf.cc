#include "client/typed/protobuf.h"

#include <algorithm>
#include <climits>
#include <memory>

#include "absl/strings/ascii.h"
#include "absl/strings/numbers.h"
#include "client/typed/codec.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/utf8.h"
#include "google/protobuf/descriptor.h"
#include "google/protobuf/io/coded_stream.h"
#include "google/protobuf/io/zero_copy_stream_impl_lite.h"
#include "google/protobuf/message.h"
#include "google/protobuf/struct.pb.h"
#include "google/protobuf/unknown_field_set.h"
#include "google/protobuf/util/json_util.h"
#include "google/protobuf/util/type_resolver.h"
#include "google/protobuf/util/type_resolver_util.h"
#include "google/protobuf/wire_format_lite.h"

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
  using WireFormat = protobuf::internal::WireFormatLite;
  constexpr int kDepthMax = 100;  // as in Protobuf's parser
  if (depth > kDepthMax) return "";
  protobuf::io::CodedInputStream stream(reinterpret_cast<const uint8_t*>(data.data()), static_cast<int>(data.size()));
  while (const uint32_t tag = stream.ReadTag()) {
    if (WireFormat::GetTagWireType(tag) != WireFormat::WIRETYPE_LENGTH_DELIMITED) {
      if (!WireFormat::SkipField(&stream, tag)) return "";
      continue;
    }
    int size = 0;
    if (!stream.ReadVarintSizeAsInt(&size) || !stream.Skip(size)) return "";
    const std::string_view value =
        data.substr(static_cast<size_t>(stream.CurrentPosition() - size), static_cast<size_t>(size));
    const protobuf::FieldDescriptor* field = type.FindFieldByNumber(WireFormat::GetTagFieldNumber(tag));
    if (field == nullptr) continue;
    if (field->type() == protobuf::FieldDescriptor::TYPE_STRING && !IsUtf8(value)) {
      return "the string " + std::string(field->full_name()) + " is not UTF-8; use a bytes field for binary data";
    }
    if (field->message_type() == nullptr) continue;
    std::string problem = FindInvalidString(value, *field->message_type(), depth + 1);
    if (!problem.empty()) return problem;
  }
  return "";
}

std::string FindUnknownEnum(const protobuf::Value& json, const protobuf::Descriptor& type);

// Returns "field: name" for the first enum name in the JSON of a field that its type lacks, or an empty string.
std::string FindUnknownEnum(const protobuf::Value& json, const protobuf::FieldDescriptor& field) {
  std::string found;
  if (field.is_map()) {
    for (const auto& entry : json.struct_value().fields()) {
      if (found.empty()) found = FindUnknownEnum(entry.second, *field.message_type()->map_value());
    }
  } else if (json.has_list_value()) {
    for (const protobuf::Value& item : json.list_value().values()) {
      if (found.empty()) found = FindUnknownEnum(item, field);
    }
  } else if (field.message_type() != nullptr) {
    found = FindUnknownEnum(json, *field.message_type());
  } else if (field.enum_type() != nullptr && json.kind_case() == protobuf::Value::kStringValue) {
    int32_t number = 0;
    const std::string& name = json.string_value();
    if (field.enum_type()->FindValueByName(name) == nullptr && !absl::SimpleAtoi(name, &number)) {
      found = std::string(field.full_name()) + ": " + api_json::Quote(name);
    }
  }
  return found;
}

std::string FindUnknownEnum(const protobuf::Value& json, const protobuf::Descriptor& type) {
  const auto& members = json.struct_value().fields();
  if (type.file()->name() == "google/protobuf/struct.proto") return "";  // its members are not fields
  if (const auto url = members.find("@type"); url != members.end() && type.full_name() == "google.protobuf.Any") {
    const std::string& text = url->second.string_value();
    const protobuf::Descriptor* packed = type.file()->pool()->FindMessageTypeByName(text.substr(text.rfind('/') + 1));
    return packed != nullptr && packed != &type ? FindUnknownEnum(json, *packed) : "";
  }
  for (int i = 0; i < type.field_count(); ++i) {
    const protobuf::FieldDescriptor& field = *type.field(i);
    auto member = members.find(std::string(field.json_name()));
    if (member == members.end()) member = members.find(std::string(field.name()));
    if (member == members.end()) continue;
    if (std::string found = FindUnknownEnum(member->second, field); !found.empty()) return found;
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

absl::Status ParseMessageJson(std::string_view json, protobuf::Message* message, UnknownData* skipped) {
  protobuf::util::JsonParseOptions options;
  const auto strict = protobuf::util::JsonStringToMessage({json.data(), json.size()}, message, options);
  if (strict.ok()) return absl::OkStatus();
  std::string problem(strict.message());
  // A wrapper is a scalar in JSON. Skipping the fields of an object would make it zero.
  if (skipped != nullptr && message->GetDescriptor()->file()->name() != "google/protobuf/wrappers.proto") {
    options.ignore_unknown_fields = true;
    const auto lenient = protobuf::util::JsonStringToMessage({json.data(), json.size()}, message, options);
    // The lenient parser skips unknown enum names too, and the strict one reports only its first error.
    protobuf::Value document;
    if (lenient.ok() && protobuf::util::JsonStringToMessage({json.data(), json.size()}, &document).ok()) {
      skipped->enum_name = FindUnknownEnum(document, *message->GetDescriptor());
    }
    if (lenient.ok()) {
      skipped->field = std::move(problem);
      return absl::OkStatus();
    }
    problem = std::string(lenient.message());
  }
  return MessageMismatch(*message, "its JSON does not match (" + problem + ")");
}

// `full` is `message` if that has reflection, and otherwise null.
absl::Status DecodeByContentType(std::string_view data, std::string_view content_type, protobuf::MessageLite* message,
                                 protobuf::Message* full, UnknownData* skipped) {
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
    // Released programs send binary messages under a default label, such as the relay's application/json.
    const bool is_binary = exact || (parsed && !IsPlainText(data) && (full == nullptr || HasKnownField(*full)));
    if (!is_binary) {
      return MessageMismatch(*message, declares_json ? std::string(api_json::CheckSyntax(text).message())
                                                     : "its content type is " + std::string(content_type));
    }
  } else if (!exact && !api_json::IsProtobufMediaType(content_type) && api_json::IsValid(text)) {
    return MessageMismatch(
        *message,
        "it looks like JSON; set its content type to application/json, or to application/x-protobuf if it is binary");
  }
  return parsed ? absl::OkStatus() : parse_error();
}

absl::StatusOr<StepValue> SerializeBinary(const protobuf::MessageLite& message) {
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

}  // namespace

bool DeclaresJson(std::string_view content_type) {
  return !content_type.empty() && api_json::IsJsonMediaType(content_type);
}

absl::StatusOr<StepValue> EncodeMessage(const protobuf::MessageLite& message, std::string_view content_type) {
  if (DeclaresJson(content_type)) return absl::InvalidArgumentError(kLiteLacksJson);
  const auto* const full = dynamic_cast<const protobuf::Message*>(&message);
  return full != nullptr ? EncodeMessage(*full) : SerializeBinary(message);
}

absl::StatusOr<StepValue> EncodeMessage(const protobuf::Message& message, std::string_view content_type) {
  ASSIGN_OR_RETURN(StepValue binary, SerializeBinary(message));
  const std::string problem = FindInvalidString(binary.data, *message.GetDescriptor());
  if (!DeclaresJson(content_type)) {
    // The parser decides, because proto2 allows such strings.
    if (problem.empty() || std::unique_ptr<protobuf::Message>(message.New())->ParseFromString(binary.data))
      return binary;
    return absl::InvalidArgumentError("the value is invalid: " + problem);
  }
  // MessageToJsonString would write maps in random order.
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
                           UnknownData* skipped) {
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
