#ifndef PENSTOCK_BROKER_SQS_MESSAGES_TEXT_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_TEXT_H_

// The character rules of SQS.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::broker::sqs {

// True for UTF-8 that has only the characters of XML 1.0.
bool IsXmlText(std::string_view text);
// True for 1 to 80 letters, digits, hyphens and underscores.
bool IsIdentifier(std::string_view text);
// Checks a group, deduplication or receive attempt ID.
absl::Status CheckToken(std::string_view parameter, std::string_view value);
// Parses a decimal integer. Returns nullopt if it is invalid or out of range.
std::optional<int64_t> ParseIntegerIn(std::string_view text, int64_t min, int64_t max);
// Shortens a caller's text and replaces invalid characters, so that an error message can quote it.
std::string Excerpt(std::string_view text);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_TEXT_H_
