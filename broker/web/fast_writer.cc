#include "broker/web/fast_writer.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <string_view>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker::web {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

bool WriteFastString(const FieldDescriptor& field, const std::string& text, std::string* out) {
  if (field.type() == FieldDescriptor::TYPE_BYTES) {
    absl::StrAppend(out, "\"", absl::Base64Escape(text), "\"");
    return true;
  }
  api_json::AppendQuoted(text, out);
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c <= '~' && c != '<' && c != '>'; });
}

template <class Time>
bool WriteFastTime(const Message& message, std::string* out) {
  const auto& time = static_cast<const Time&>(message);
  if (time.seconds() < 0 || time.seconds() > UINT32_MAX || time.nanos() < 0 || time.nanos() > 999'999'999) return false;
  api_json::AppendQuoted(google::protobuf::util::TimeUtil::ToString(time), out);
  return true;
}

bool WriteFastDouble(double number, std::string* out) {
  const std::string text = fmt::format("{:.15g}", number);
  double parsed = 0;
  *out += absl::SimpleAtod(text, &parsed) && parsed == number ? text : fmt::format("{:.17g}", number);
  return std::isfinite(number);
}

bool WriteFastSingular(const Message& message, const FieldDescriptor& field, std::string* out) {
  const Reflection& reflection = *message.GetReflection();
  std::string scratch;
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return TryWriteFast(reflection.GetMessage(message, &field), out);
    case FieldDescriptor::CPPTYPE_STRING:
      return WriteFastString(field, reflection.GetStringReference(message, &field, &scratch), out);
    case FieldDescriptor::CPPTYPE_DOUBLE:
      return WriteFastDouble(reflection.GetDouble(message, &field), out);
    case FieldDescriptor::CPPTYPE_BOOL:
      *out += reflection.GetBool(message, &field) ? "true" : "false";
      return true;
    case FieldDescriptor::CPPTYPE_INT32:
      absl::StrAppend(out, reflection.GetInt32(message, &field));
      return true;
    case FieldDescriptor::CPPTYPE_UINT32:
      absl::StrAppend(out, reflection.GetUInt32(message, &field));
      return true;
    case FieldDescriptor::CPPTYPE_INT64:
      absl::StrAppend(out, "\"", reflection.GetInt64(message, &field), "\"");
      return true;
    case FieldDescriptor::CPPTYPE_UINT64:
      absl::StrAppend(out, "\"", reflection.GetUInt64(message, &field), "\"");
      return true;
    case FieldDescriptor::CPPTYPE_ENUM: {
      const auto* value = field.enum_type()->FindValueByNumber(reflection.GetEnumValue(message, &field));
      if (value != nullptr) api_json::AppendQuoted(value->name(), out);
      return value != nullptr;
    }
    default:
      return false;
  }
}

bool WriteFastElement(const Message& message, const FieldDescriptor& field, int index, std::string* out) {
  const Reflection& reflection = *message.GetReflection();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
    return WriteFastString(field, reflection.GetRepeatedString(message, &field, index), out);
  }
  if (field.message_type() == nullptr) return false;
  const Message& element = reflection.GetRepeatedMessage(message, &field, index);
  if (!field.is_map()) return TryWriteFast(element, out);
  const FieldDescriptor& key = *field.message_type()->map_key();
  if (key.type() != FieldDescriptor::TYPE_STRING || !WriteFastSingular(element, key, out)) return false;
  *out += ':';
  return WriteFastSingular(element, *field.message_type()->map_value(), out);
}

bool WriteFastRepeated(const Message& message, const FieldDescriptor& field, std::string* out) {
  *out += field.is_map() ? '{' : '[';
  const int size = message.GetReflection()->FieldSize(message, &field);
  for (int i = 0; i < size; ++i) {
    if (i > 0) *out += ',';
    if (!WriteFastElement(message, field, i, out)) return false;
  }
  *out += field.is_map() ? '}' : ']';
  return true;
}

}  // namespace

bool TryWriteFast(const Message& message, std::string* out) {
  const Descriptor* type = message.GetDescriptor();
  if (type->well_known_type() == Descriptor::WELLKNOWNTYPE_DURATION)
    return WriteFastTime<google::protobuf::Duration>(message, out);
  if (type->well_known_type() == Descriptor::WELLKNOWNTYPE_TIMESTAMP)
    return WriteFastTime<google::protobuf::Timestamp>(message, out);
  if (!api_json::IsApiMessage(type)) return false;
  std::vector<const FieldDescriptor*> fields;
  message.GetReflection()->ListFields(message, &fields);
  *out += '{';
  for (const FieldDescriptor* field : fields) {
    absl::StrAppend(out, field == fields.front() ? "\"" : ",\"", field->json_name(), "\":");
    if (!(field->is_repeated() ? WriteFastRepeated : WriteFastSingular)(message, *field, out)) return false;
  }
  *out += '}';
  return true;
}

}  // namespace penstock::broker::web
