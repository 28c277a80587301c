#include "common/json/values.h"

#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/strip.h"
#include "common/json/syntax.h"
#include "common/text.h"
#include "common/units.h"
#include "common/utf8.h"
#include "common/written_values.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::api_json {
namespace {

using google::protobuf::Descriptor;
using google::protobuf::EnumDescriptor;
using google::protobuf::FieldDescriptor;

bool IsCanonicalDuration(std::string_view text) {
  if (text.starts_with('-')) text.remove_prefix(1);
  return text.ends_with('s') && absl::ascii_isdigit(text.front()) &&
         text.find_first_not_of("0123456789.") == text.size() - 1 &&
         (text.find('.') == std::string_view::npos || text.size() - text.find('.') <= 11);
}

bool IsCanonicalTime(const std::string& text) {
  google::protobuf::Timestamp time;
  return google::protobuf::util::TimeUtil::FromString(text, &time);
}

std::optional<std::string> CanonicalDuration(const std::string& text) {
  if (IsCanonicalDuration(text)) return std::nullopt;
  const absl::StatusOr<absl::Duration> duration = ParseDuration(text);
  if (!duration.ok()) return std::nullopt;
  const timespec parts = absl::ToTimespec(*duration);
  return fmt::format("\"{}.{:09}s\"", parts.tv_sec, parts.tv_nsec);
}

std::optional<std::string> CanonicalTime(const std::string& text) {
  if (IsCanonicalTime(text)) return std::nullopt;
  const absl::StatusOr<absl::Time> time = ParseTime(text);
  if (!time.ok()) return std::nullopt;
  return Quote(absl::FormatTime("%E4Y-%m-%dT%H:%M:%E9SZ", *time, absl::UTCTimeZone()));
}

// The first value of every enum is PREFIX_UNSPECIFIED.
std::string EnumPrefix(const EnumDescriptor& type) {
  return std::string(absl::StripSuffix(type.value(0)->name(), "UNSPECIFIED"));
}

std::optional<std::string> CanonicalEnum(const EnumDescriptor& type, const std::string& text) {
  if (type.FindValueByName(text) != nullptr) return std::nullopt;
  const std::string name = absl::StrReplaceAll(absl::AsciiStrToUpper(text), {{"-", "_"}, {" ", "_"}});
  const auto* found = type.FindValueByName(name);
  if (found == nullptr) found = type.FindValueByName(EnumPrefix(type) + name);
  if (found == nullptr) return std::nullopt;
  return Quote(found->name());
}

bool IsSize(const FieldDescriptor& field) { return field.name().ends_with("_bytes"); }

std::optional<std::string> CanonicalNumber(const FieldDescriptor& field, const std::string& text) {
  const absl::StatusOr<uint64_t> number = IsSize(field) ? ParseSize(text) : ParseCount(text);
  if (!number.ok()) return std::nullopt;
  return fmt::format("\"{}\"", *number);
}

// The Expect functions return what was expected, or an empty string if the value matches.

template <class Integer>
std::string ExpectInteger(const FieldDescriptor& field, bool quoted, const std::string& text) {
  using Limits = std::numeric_limits<Integer>;
  double number = 0;
  const bool malformed = quoted && text.find_first_not_of("-0123456789") != std::string::npos;
  if (malformed || !absl::SimpleAtod(text, &number) || number != std::floor(number)) {
    return IsSize(field) ? R"(a size such as 4096 or "64KiB")" : "an integer";
  }
  if (number >= static_cast<double>(Limits::min()) && number <= static_cast<double>(Limits::max())) return "";
  return fmt::format("an integer from {} to {}", Limits::min(), Limits::max());
}

std::string ExpectEnum(const EnumDescriptor& type, const std::string& text) {
  if (int number = 0; type.FindValueByName(text) != nullptr || absl::SimpleAtoi(text, &number)) return "";
  std::vector<std::string> names;
  for (int i = 1; i < type.value_count(); ++i) {
    names.push_back(Quote(absl::AsciiStrToLower(absl::StripPrefix(type.value(i)->name(), EnumPrefix(type)))));
  }
  return fmt::format("one of {}", fmt::join(names, ", "));
}

// As strict as Protobuf: encoding the bytes again must yield the same text, apart from padding.
bool IsBase64(const std::string& text) {
  std::string bytes;
  if (!absl::Base64Unescape(text, &bytes) && !absl::WebSafeBase64Unescape(text, &bytes)) return false;
  return absl::WebSafeBase64Escape(bytes) == absl::StrReplaceAll(text, {{"+", "-"}, {"/", "_"}, {"=", ""}});
}

std::string ExpectBytes(const FieldDescriptor& field, bool quoted, const std::string& text) {
  if (quoted && IsBase64(text)) return "";
  return fmt::format("a Base64 string (use {0}Json for a JSON value or {0}Text for text)", field.json_name());
}

std::string ExpectMessage(const Descriptor& type, std::string_view value, const std::string& text) {
  switch (type.well_known_type()) {
    case Descriptor::WELLKNOWNTYPE_DURATION:
      return IsCanonicalDuration(text) ? "" : R"(a duration with a unit, such as "250ms", "30s", "5m" or "1h30m")";
    case Descriptor::WELLKNOWNTYPE_TIMESTAMP:
      if (IsCanonicalTime(text)) return "";
      return R"(a time with a time zone, such as "2027-03-01T10:00:00Z" or "2027-03-01 11:00+01:00")";
    case Descriptor::WELLKNOWNTYPE_FIELDMASK:
      return value.starts_with('"') ? "" : R"(comma-separated field names in one string, such as "priority,delay")";
    default:
      return value.starts_with('{') ? "" : fmt::format("a {} object", type.name());
  }
}

std::string Expect(const FieldDescriptor& field, std::string_view value) {
  const bool quoted = value.starts_with('"');
  const std::string text = quoted ? Unquote(value) : std::string(value);
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return ExpectMessage(*field.message_type(), value, text);
    case FieldDescriptor::CPPTYPE_ENUM:
      return ExpectEnum(*field.enum_type(), text);
    case FieldDescriptor::CPPTYPE_STRING:
      if (field.type() == FieldDescriptor::TYPE_BYTES) return ExpectBytes(field, quoted, text);
      return quoted ? "" : "a string";
    case FieldDescriptor::CPPTYPE_BOOL:
      return text == "true" || text == "false" ? "" : "true or false";
    case FieldDescriptor::CPPTYPE_INT32:
      return ExpectInteger<int32_t>(field, quoted, text);
    case FieldDescriptor::CPPTYPE_UINT32:
      return ExpectInteger<uint32_t>(field, quoted, text);
    case FieldDescriptor::CPPTYPE_INT64:
      return ExpectInteger<int64_t>(field, quoted, text);
    case FieldDescriptor::CPPTYPE_UINT64:
      return ExpectInteger<uint64_t>(field, quoted, text);
    default:
      double number = 0;
      return absl::SimpleAtod(text, &number) && std::isfinite(number) ? "" : "a number";
  }
}

}  // namespace

std::optional<std::string> Canonicalize(const FieldDescriptor& field, std::string_view value) {
  const Descriptor* const message = field.message_type();
  const auto type = message == nullptr ? Descriptor::WELLKNOWNTYPE_UNSPECIFIED : message->well_known_type();
  if (type == Descriptor::WELLKNOWNTYPE_DURATION && value == "0") return R"("0s")";
  if (!value.starts_with('"')) return std::nullopt;
  if (type == Descriptor::WELLKNOWNTYPE_DURATION) return CanonicalDuration(Unquote(value));
  if (type == Descriptor::WELLKNOWNTYPE_TIMESTAMP) return CanonicalTime(Unquote(value));
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_MESSAGE:
    case FieldDescriptor::CPPTYPE_STRING:
    case FieldDescriptor::CPPTYPE_BOOL:
      return std::nullopt;
    case FieldDescriptor::CPPTYPE_ENUM:
      return CanonicalEnum(*field.enum_type(), Unquote(value));
    default:
      return CanonicalNumber(field, Unquote(value));
  }
}

std::string DescribeProblem(const FieldDescriptor& field, std::string_view value) {
  const std::string expected = value == "null" ? "" : Expect(field, value);
  if (expected.empty()) return "";
  // Errors end up in logs, so they never quote a payload.
  if (field.type() == FieldDescriptor::TYPE_BYTES) return "expected " + expected;
  const std::string actual = value.starts_with('{')   ? "an object"
                             : value.starts_with('[') ? "an array"
                                                      : Excerpt(value);
  return fmt::format("expected {}, got {}", expected, actual);
}

std::string Excerpt(std::string_view text) {
  constexpr size_t kBytesMax = 160;
  std::string excerpt(text.substr(0, kBytesMax));
  CleanUtf8(&excerpt);
  return text.size() > kBytesMax ? excerpt + "..." : excerpt;
}

}  // namespace penstock::api_json
