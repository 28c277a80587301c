#include "common/json/fast_reader.h"

#include <algorithm>
#include <bitset>
#include <charconv>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "common/json/rewrite.h"
#include "common/json/syntax.h"
#include "common/json/values.h"
#include "common/text.h"

namespace penstock::api_json {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using google::protobuf::Reflection;

constexpr int kFastDepthMax = 8;
constexpr int kFastFieldsMax = 128;
constexpr size_t kFastMapEntriesMax = 64;

bool ReadFastObject(int depth, std::string_view object, Message* message);

// Escape sequences remain, so a literal that has any matches no name, number or Base64 text.
std::string_view StripQuotes(std::string_view value) {
  return value.starts_with('"') ? value.substr(1, value.size() - 2) : value;
}

const FieldDescriptor* FieldNamed(const Descriptor& type, std::string_view name) {
  for (int i = 0; i < type.field_count(); ++i) {
    if (type.field(i)->json_name() == name || type.field(i)->name() == name) return type.field(i);
  }
  return nullptr;
}

template <class Integer>
bool ParseDigits(std::string_view text, Integer* number) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), *number);
  return error == std::errc() && end == text.data() + text.size();
}

template <class Integer>
bool ReadFastInteger(const FieldDescriptor& field, std::string_view value, Message* message,
                     void (Reflection::*set)(Message*, const FieldDescriptor*, Integer) const) {
  Integer number = 0;
  if (!ParseDigits(StripQuotes(value), &number)) return false;
  (message->GetReflection()->*set)(message, &field, number);
  return true;
}

bool ReadFastDuration(const FieldDescriptor& field, std::string_view value, Message* duration) {
  constexpr size_t kNanoDigits = 9;
  const std::string canonical = Canonicalize(field, value).value_or(std::string(value));
  if (!canonical.ends_with("s\"")) return false;
  const std::string_view text = std::string_view(canonical).substr(1, canonical.size() - 3);
  const size_t point = text.find('.');
  const std::string_view fraction = point == std::string_view::npos ? "0" : text.substr(point + 1);
  uint32_t seconds = 0;
  uint32_t nanos = 0;
  if (!ParseDigits(text.substr(0, point), &seconds) || fraction.size() > kNanoDigits || !ParseDigits(fraction, &nanos))
    return false;
  for (size_t digits = fraction.size(); digits < kNanoDigits; ++digits) nanos *= 10;
  duration->GetReflection()->SetInt64(duration, field.message_type()->field(0), seconds);
  duration->GetReflection()->SetInt32(duration, field.message_type()->field(1), static_cast<int32_t>(nanos));
  return true;
}

bool ReadFastString(const FieldDescriptor& field, std::string_view value, Message* message) {
  if (!value.starts_with('"')) return false;
  std::string text;
  if (field.type() == FieldDescriptor::TYPE_STRING) {
    text = Unquote(value);
  } else if (!absl::Base64Unescape(ToAbsl(StripQuotes(value)), &text) ||
             absl::Base64Escape(text) != StripQuotes(value)) {
    return false;  // Abseil alone accepts more than Protobuf
  }
  if (field.is_repeated()) {
    message->GetReflection()->AddString(message, &field, std::move(text));
  } else {
    message->GetReflection()->SetString(message, &field, std::move(text));
  }
  return true;
}

// Reads a singular field, or one element of a repeated field.
bool ReadFastValue(int depth, const FieldDescriptor& field, std::string_view value, Message* message) {
  const Reflection& reflection = *message->GetReflection();
  if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) return ReadFastString(field, value, message);
  if (const Descriptor* type = field.message_type()) {
    Message* child =
        field.is_repeated() ? reflection.AddMessage(message, &field) : reflection.MutableMessage(message, &field);
    return type->well_known_type() == Descriptor::WELLKNOWNTYPE_DURATION ? ReadFastDuration(field, value, child)
                                                                         : ReadFastObject(depth + 1, value, child);
  }
  if (field.is_repeated()) return false;
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_INT32:
      return ReadFastInteger(field, value, message, &Reflection::SetInt32);
    case FieldDescriptor::CPPTYPE_UINT32:
      return ReadFastInteger(field, value, message, &Reflection::SetUInt32);
    case FieldDescriptor::CPPTYPE_INT64:
      return ReadFastInteger(field, value, message, &Reflection::SetInt64);
    case FieldDescriptor::CPPTYPE_UINT64:
      return ReadFastInteger(field, value, message, &Reflection::SetUInt64);
    case FieldDescriptor::CPPTYPE_BOOL:
      reflection.SetBool(message, &field, value == "true");
      return value == "true" || value == "false";
    default:
      return false;
  }
}

bool ReadFastMap(const FieldDescriptor& field, std::string_view object, Message* message) {
  const FieldDescriptor* key = field.message_type()->map_key();
  const FieldDescriptor* value = field.message_type()->map_value();
  if (key->type() != FieldDescriptor::TYPE_STRING || value->type() != FieldDescriptor::TYPE_STRING) return false;
  std::vector<std::string> seen;
  for (std::string_view rest = Contents(object); !rest.empty();) {
    std::string name = Unquote(TakeValue(&rest));
    if (seen.size() == kFastMapEntriesMax || std::find(seen.begin(), seen.end(), name) != seen.end()) return false;
    Message* entry = message->GetReflection()->AddMessage(message, &field);
    entry->GetReflection()->SetString(entry, key, seen.emplace_back(std::move(name)));
    if (!ReadFastString(*value, TakeValue(&rest), entry)) return false;
  }
  return true;
}

bool ReadFastField(int depth, const FieldDescriptor& field, std::string_view value, Message* message) {
  if (field.is_map()) return value.starts_with('{') && ReadFastMap(field, value, message);
  if (!field.is_repeated()) return ReadFastValue(depth, field, value, message);
  if (!value.starts_with('[')) return false;
  for (std::string_view items = Contents(value); !items.empty();) {
    if (!ReadFastValue(depth, field, TakeValue(&items), message)) return false;
  }
  return true;
}

bool ReadFastObject(int depth, std::string_view object, Message* message) {
  const Descriptor& type = *message->GetDescriptor();
  if (!object.starts_with('{') || !IsApiMessage(&type)) return false;
  if (depth > kFastDepthMax || type.field_count() > kFastFieldsMax) return false;
  const Reflection& reflection = *message->GetReflection();
  std::bitset<kFastFieldsMax> seen;
  for (std::string_view rest = Contents(object); !rest.empty();) {
    const std::string_view name = StripQuotes(TakeValue(&rest));
    const std::string_view value = TakeValue(&rest);
    const FieldDescriptor* field = FieldNamed(type, name);
    const bool json = name.ends_with("Json");
    const bool alias = field == nullptr && (json || (name.ends_with("Text") && value.starts_with('"')));
    if (alias) field = FieldNamed(type, name.substr(0, name.size() - 4));
    if (field == nullptr || value == "null" || seen[static_cast<size_t>(field->index())]) return false;
    seen.set(static_cast<size_t>(field->index()));
    const auto* oneof = field->real_containing_oneof();
    if (oneof != nullptr && reflection.HasOneof(*message, oneof)) return false;
    if (!(alias ? IsBytes(field) : ReadFastField(depth, *field, value, message))) return false;
    if (!alias) continue;
    reflection.SetString(message, field, json ? std::string(value) : Unquote(value));
    // A later member may overwrite this default.
    const FieldDescriptor* content_type = FindContentTypeField(*field);
    if (content_type != nullptr && !seen[static_cast<size_t>(content_type->index())]) {
      reflection.SetString(message, content_type, std::string(json ? "application/json" : "text/plain; charset=utf-8"));
    }
  }
  return true;
}

}  // namespace

bool TryReadFast(std::string_view object, Message* message) {
  message->Clear();
  return ReadFastObject(0, object, message);
}

}  // namespace penstock::api_json
