#include "broker/sqs/messages/message_attributes.h"

#include <algorithm>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/text.h"
#include "common/coding.h"
#include "common/crypto/digest.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker::sqs {
namespace {

constexpr int kMessageAttributesMax = 10;
constexpr size_t kAttributeNameBytesMax = 256;  // also of a data type

bool HasOnlyNameCharacters(std::string_view name) {
  return std::all_of(name.begin(), name.end(),
                     [](unsigned char c) { return absl::ascii_isalnum(c) || c == '_' || c == '-' || c == '.'; });
}

absl::Status CheckMessageAttribute(const std::string& name, const sqs_api::MessageAttributeValue& value) {
  if (!IsAttributeName(name)) {
    return InvalidParameter(fmt::format(
        "The message attribute name '{}' is invalid. {}", Excerpt(name),
        HasOnlyNameCharacters(name)
            ? "It must have 1 to 256 characters, must not start with 'AWS.' or 'Amazon.', and must not have a leading, "
              "trailing or repeated period."
            : "Attribute name can contain A-Z, a-z, 0-9, underscore (_), hyphen (-), and period (.) characters."));
  }
  const BaseType type = BaseTypeOf(value.data_type());
  if (type == BaseType::kInvalid) {
    return InvalidParameter(
        fmt::format("The message attribute '{}' has an invalid message attribute type, the set of supported type "
                    "prefixes is Binary, Number, and String.",
                    name));
  }
  const auto invalid = [&](std::string_view problem) {
    return InvalidParameter(fmt::format("Message (user) attribute '{}' {}.", name, problem));
  };
  if (!value.string_list_values().empty() || !value.binary_list_values().empty()) {
    return Error(ErrorType::kUnsupportedOperation,
                 "Message attribute list values in SendMessage operation are not supported.");
  }
  if ((type == BaseType::kBinary ? value.binary_value() : value.string_value()).empty()) {
    const std::string base_type = value.data_type().substr(0, value.data_type().find('.'));
    return invalid(fmt::format("must contain a non-empty value of type '{}'", base_type));
  }
  if (!value.binary_value().empty() && !value.string_value().empty()) {
    return invalid("must contain either StringValue or BinaryValue, not both");
  }
  if (!IsXmlText(value.string_value())) return invalid("contains invalid characters. Use the type Binary");
  if (type == BaseType::kNumber && !NormalizeNumber(value.string_value())) {
    return invalid("must be a number with at most 38 digits of precision, between 10^-128 and 10^126");
  }
  return absl::OkStatus();
}

std::string_view ConsumeDigits(std::string_view* text) {
  const std::string_view digits = text->substr(0, text->find_first_not_of("0123456789"));
  text->remove_prefix(digits.size());
  return digits;
}

bool ConsumeCharacter(std::string_view* text, char c) {
  if (!text->starts_with(c)) return false;
  text->remove_prefix(1);
  return true;
}

// True for a minus sign.
bool ConsumeSign(std::string_view* text) { return !ConsumeCharacter(text, '+') && ConsumeCharacter(text, '-'); }

}  // namespace

BaseType BaseTypeOf(std::string_view data_type) {
  if (data_type.size() > kAttributeNameBytesMax || !IsXmlText(data_type)) return BaseType::kInvalid;
  const std::string_view base = data_type.substr(0, data_type.find('.'));
  if (base == "String") return BaseType::kString;
  if (base == "Number") return BaseType::kNumber;
  return base == "Binary" ? BaseType::kBinary : BaseType::kInvalid;
}

bool IsAttributeName(std::string_view name) {
  return !name.empty() && name.size() <= kAttributeNameBytesMax && HasOnlyNameCharacters(name) && name.front() != '.' &&
         name.back() != '.' && name.find("..") == std::string_view::npos &&
         !absl::StartsWithIgnoreCase(ToAbsl(name), "aws.") && !absl::StartsWithIgnoreCase(ToAbsl(name), "amazon.");
}

absl::Status CheckMessageAttributes(const MessageAttributes& attributes) {
  if (attributes.size() > kMessageAttributesMax) {
    return InvalidParameter(fmt::format("Number of message attributes [{}] exceeds the allowed maximum [{}].",
                                        attributes.size(), kMessageAttributesMax));
  }
  for (int i = 0; i < attributes.size(); ++i) {
    const std::string& name = attributes[i].name();
    RETURN_IF_ERROR(CheckMessageAttribute(name, attributes[i].value()));
    for (int earlier = 0; earlier < i; ++earlier) {
      if (attributes[earlier].name() != name) continue;
      return InvalidParameter(fmt::format("Message (user) attribute name '{}' already exists.", name));
    }
  }
  return absl::OkStatus();
}

std::optional<std::string> NormalizeNumber(std::string_view text) {
  const bool negative = ConsumeSign(&text);
  std::string_view whole = ConsumeDigits(&text);
  std::string_view fraction = ConsumeCharacter(&text, '.') ? ConsumeDigits(&text) : "";
  if (whole.empty() && fraction.empty()) return std::nullopt;
  const std::string_view suffix = text;
  int64_t exponent = 0;
  if (ConsumeCharacter(&text, 'e') || ConsumeCharacter(&text, 'E')) {
    const int sign = ConsumeSign(&text) ? -1 : 1;
    const std::optional<int64_t> size = ParseIntegerIn(ConsumeDigits(&text), 0, INT32_MAX);
    if (!size) return std::nullopt;
    exponent = sign * *size;
  }
  if (!text.empty()) return std::nullopt;

  whole.remove_prefix(std::min(whole.find_first_not_of('0'), whole.size()));
  fraction = fraction.substr(0, fraction.find_last_not_of('0') + 1);
  const std::string digits = std::string(whole).append(fraction);
  if (digits.empty()) return "0";
  const size_t first = digits.find_first_not_of('0');
  const size_t precision = digits.find_last_not_of('0') + 1 - first;
  const int64_t magnitude = exponent + static_cast<int64_t>(whole.size()) - static_cast<int64_t>(first) - 1;
  const bool power_of_ten = precision == 1 && digits[first] == '1';
  if (precision > 38 || magnitude < -128 || magnitude > (power_of_ten ? 126 : 125)) return std::nullopt;
  return fmt::format("{}{}{}{}{}", negative ? "-" : "", whole.empty() ? "0" : whole, fraction.empty() ? "" : ".",
                     fraction, suffix);
}

size_t SizeOfAttributes(const MessageAttributes& attributes) {
  size_t size = 0;
  for (const sqs_api::MessageAttributePair& attribute : attributes) {
    const sqs_api::MessageAttributeValue& value = attribute.value();
    size +=
        attribute.name().size() + value.data_type().size() + value.string_value().size() + value.binary_value().size();
  }
  return size;
}

std::string Md5OfAttributes(const MessageAttributes& attributes) {
  std::vector<const sqs_api::MessageAttributePair*> sorted(attributes.pointer_begin(), attributes.pointer_end());
  std::sort(sorted.begin(), sorted.end(), [](const auto* a, const auto* b) { return a->name() < b->name(); });
  std::string encoded;
  const auto append = [&](const std::string& bytes) {
    PutBig32(&encoded, static_cast<uint32_t>(bytes.size()));
    encoded += bytes;
  };
  for (const sqs_api::MessageAttributePair* attribute : sorted) {
    const sqs_api::MessageAttributeValue& value = attribute->value();
    const bool binary = !value.binary_value().empty();
    append(attribute->name());
    append(value.data_type());
    encoded += binary ? '\2' : '\1';
    append(binary ? value.binary_value() : value.string_value());
  }
  return HexMd5(encoded);
}

}  // namespace penstock::broker::sqs
