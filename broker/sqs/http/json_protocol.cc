#include "broker/sqs/http/json_protocol.h"

#include "broker/sqs/http/members.h"
#include "broker/sqs/http/port_errors.h"
#include "common/json/reader.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

using api_json::Contents;
using api_json::TakeValue;
using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

absl::Status WrongJsonType(std::string_view name, std::string_view expected) {
  return PortError(PortErrorType::kSerialization, fmt::format("Expected {} for {}.", expected, name));
}

const FieldDescriptor* FindJsonMember(const Descriptor& type, std::string_view name) {
  for (int i = 0; i < type.field_count(); ++i) {
    if (type.field(i)->json_name() == name && IsClientField(*type.field(i))) return type.field(i);
  }
  return nullptr;
}

// The recursion follows the request's type, which is not recursive.
class JsonDecoder {
 public:
  absl::Status ReadObject(std::string_view object, Message* message) {
    const Descriptor& type = *message->GetDescriptor();
    if (!object.starts_with('{')) return WrongJsonType(type.name(), "an object");
    for (std::string_view rest = Contents(object); !rest.empty();) {
      if (++values_ > kRequestValuesMax) return TooManyValues();
      const FieldDescriptor* field = FindJsonMember(type, api_json::Unquote(TakeValue(&rest)));
      const std::string_view value = TakeValue(&rest);
      if (field == nullptr || value == "null") continue;
      RETURN_IF_ERROR(field->is_repeated() ? ReadCollection(*field, value, message)
                                           : ReadValue(*field, value, message));
    }
    return absl::OkStatus();
  }

 private:
  absl::Status ReadCollection(const FieldDescriptor& field, std::string_view value, Message* message) {
    const bool is_map = IsPairList(field);
    // PHP encodes an empty map as [].
    if (!value.starts_with(is_map ? '{' : '[') && value != "[]")
      return WrongJsonType(field.json_name(), is_map ? "an object" : "an array");
    for (std::string_view rest = Contents(value); !rest.empty();) {
      if (++values_ > kRequestValuesMax) return TooManyValues();
      const std::string_view key = is_map ? TakeValue(&rest) : "";
      const std::string_view item = TakeValue(&rest);
      if (item == "null") continue;
      RETURN_IF_ERROR(is_map ? ReadPair(key, item, message->GetReflection()->AddMessage(message, &field))
                             : ReadValue(field, item, message));
    }
    return absl::OkStatus();
  }

  absl::Status ReadPair(std::string_view key, std::string_view value, Message* pair) {
    RETURN_IF_ERROR(ReadValue(*pair->GetDescriptor()->field(0), key, pair));
    return ReadValue(*pair->GetDescriptor()->field(1), value, pair);
  }

  absl::Status ReadValue(const FieldDescriptor& field, std::string_view value, Message* message) {
    if (field.message_type() != nullptr) {
      const google::protobuf::Reflection& reflection = *message->GetReflection();
      return ReadObject(value, field.is_repeated() ? reflection.AddMessage(message, &field)
                                                   : reflection.MutableMessage(message, &field));
    }
    if (value.starts_with('"')) return StoreScalar(field, api_json::Unquote(value), message);
    // Clients in untyped languages send the numbers and Booleans of queue attributes without quotes.
    const bool is_integer = field.cpp_type() == FieldDescriptor::CPPTYPE_INT64;
    const bool may_be_bare = is_integer || field.name() == "value";
    if (!may_be_bare || value.starts_with('{') || value.starts_with('['))
      return WrongJsonType(field.json_name(), is_integer ? "an integer" : "a string");
    if (is_integer && value.ends_with(".0")) value.remove_suffix(2);
    return StoreScalar(field, std::string(value), message);
  }

  size_t values_ = 0;
};

void AppendJsonObject(const Message& message, std::string* out);

void AppendJsonValue(const Message& message, const FieldDescriptor& field, int index, std::string* out) {
  if (field.message_type() == nullptr) {
    std::string scratch;
    const std::string_view text = ScalarText(message, field, index, &scratch);
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) return api_json::AppendQuoted(text, out);
    *out += text;
    return;
  }
  if (!field.is_repeated()) return AppendJsonObject(message.GetReflection()->GetMessage(message, &field), out);
  const Message& item = message.GetReflection()->GetRepeatedMessage(message, &field, index);
  if (!IsPairList(field)) return AppendJsonObject(item, out);
  AppendJsonValue(item, *field.message_type()->field(0), 0, out);
  *out += ':';
  AppendJsonValue(item, *field.message_type()->field(1), 0, out);
}

// The API declares these lists as required. Other empty members are omitted.
bool IsRequiredList(const FieldDescriptor& field) {
  const std::string_view name = field.json_name();
  // AWS omits this one anyway, and callers of the Java SDK's hasFailed() depend on that.
  if (name == "Failed" && field.containing_type()->name() == "SendMessageBatchResult") return false;
  return name == "Successful" || name == "Failed" || name == "queueUrls";
}

void AppendJsonObject(const Message& message, std::string* out) {
  const Descriptor& type = *message.GetDescriptor();
  *out += '{';
  for (int i = 0; i < type.field_count(); ++i) {
    const FieldDescriptor& field = *type.field(i);
    const int count = ValueCount(message, field);
    if (count == 0 && !IsRequiredList(field)) continue;
    out->append(out->back() == '{' ? "\"" : ",\"").append(field.json_name()).append("\":");
    if (field.is_repeated()) *out += IsPairList(field) ? '{' : '[';
    for (int index = 0; index < count; ++index) {
      if (index > 0) *out += ',';
      AppendJsonValue(message, field, index, out);
    }
    if (field.is_repeated()) *out += IsPairList(field) ? '}' : ']';
  }
  *out += '}';
}

}  // namespace

absl::Status DecodeJson(std::string_view body, Message* request) {
  body = api_json::Trim(body);
  if (body.empty()) return absl::OkStatus();
  // An unpaired surrogate is an invalid message, which fails only its own entry of a batch.
  const absl::Status syntax = api_json::CheckSyntax(body);
  if (!syntax.ok()) return PortError(PortErrorType::kSerialization, ToStd(syntax.message()));
  return JsonDecoder().ReadObject(body, request);
}

std::string EncodeJson(const Message& result) {
  std::string out;
  out.reserve(512);
  AppendJsonObject(result, &out);
  return out;
}

std::string EncodeJsonError(const ErrorCode& error, std::string_view message) {
  return fmt::format(R"({{"__type":"com.amazonaws.sqs#{}","message":{}}})", error.shape, api_json::Quote(message));
}

}  // namespace penstock::broker::sqs
