#ifndef PENSTOCK_COMMON_PERCENT_ENCODING_H_
#define PENSTOCK_COMMON_PERCENT_ENCODING_H_

#include <string>
#include <string_view>

namespace penstock {

// Whether two hexadecimal digits follow each percent sign.
bool HasValidPercentEscapes(std::string_view text);

// Leaves invalid escapes and plus signs unchanged.
std::string PercentDecode(std::string_view text);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_PERCENT_ENCODING_H_
