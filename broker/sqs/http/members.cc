#include "broker/sqs/http/members.h"

#include <cstdint>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "broker/sqs/messages/errors.h"
#include "common/json/values.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

bool IsBase64Field(const FieldDescriptor& field) { return field.name().starts_with("binary_"); }

absl::Status InvalidEncoding(const FieldDescriptor& field, std::string_view expected) {
  return Error(ErrorType::kInvalidParameterValue,
               fmt::format("The value of {} is not valid {}.", field.json_name(), expected));
}

}  // namespace

absl::Status TooManyValues() {
  return Error(ErrorType::kInvalidParameterValue,
               fmt::format("The request has more than {} values. Split it.", kRequestValuesMax));
}

bool IsClientField(const FieldDescriptor& field) { return field.name() != "context"; }

bool IsPairList(const FieldDescriptor& field) {
  return field.message_type() == sqs_api::StringPair::descriptor() ||
         field.message_type() == sqs_api::MessageAttributePair::descriptor();
}

absl::Status StoreScalar(const FieldDescriptor& field, std::string text, Message* message) {
  const google::protobuf::Reflection& reflection = *message->GetReflection();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_INT64) {
    int64_t number = 0;
    if (!absl::SimpleAtoi(text, &number))
      return InvalidParameter(field.json_name(), api_json::Excerpt(text), "Must be an integer");
    reflection.SetInt64(message, &field, number);
    return absl::OkStatus();
  }
  if (field.type() == FieldDescriptor::TYPE_STRING && !IsUtf8(text)) return InvalidEncoding(field, "UTF-8");
  if (IsBase64Field(field) && !absl::Base64Unescape(std::exchange(text, {}), &text))
    return InvalidEncoding(field, "Base64");
  if (field.is_repeated()) {
    reflection.AddString(message, &field, std::move(text));
  } else {
    reflection.SetString(message, &field, std::move(text));
  }
  return absl::OkStatus();
}

std::string_view ScalarText(const Message& message, const FieldDescriptor& field, int index, std::string* scratch) {
  const google::protobuf::Reflection& reflection = *message.GetReflection();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_BOOL) return reflection.GetBool(message, &field) ? "true" : "false";
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_INT64)
    return *scratch = std::to_string(reflection.GetInt64(message, &field));
  const std::string& text = field.is_repeated() ? reflection.GetRepeatedStringReference(message, &field, index, scratch)
                                                : reflection.GetStringReference(message, &field, scratch);
  if (IsBase64Field(field)) return *scratch = absl::Base64Escape(text);
  return text;
}

int ValueCount(const Message& message, const FieldDescriptor& field) {
  if (field.is_repeated()) return message.GetReflection()->FieldSize(message, &field);
  return message.GetReflection()->HasField(message, &field) ? 1 : 0;
}

}  // namespace penstock::broker::sqs
