#ifndef PENSTOCK_COMMON_PERCENT_ENCODING_H_
#define PENSTOCK_COMMON_PERCENT_ENCODING_H_

#include <string>
#include <string_view>

namespace penstock {

// Whether two hexadecimal digits follow each percent sign.
bool HasValidPercentEscapes(std::string_view text);

// Leaves invalid escapes and plus signs unchanged.
std::string PercentDecode(std::string_view text);
// For query strings and forms, in which a plus sign is a space.
std::string FormDecode(std::string_view text);

// Encodes all bytes except the unreserved characters of RFC 3986 and those in `keep`.
std::string PercentEncode(std::string_view text, std::string_view keep = "");

}  // namespace penstock

#endif  // PENSTOCK_COMMON_PERCENT_ENCODING_H_
