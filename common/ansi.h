#ifndef PENSTOCK_COMMON_ANSI_H_
#define PENSTOCK_COMMON_ANSI_H_

#include <string>
#include <string_view>

namespace penstock {

// Removes ANSI escape sequences (ECMA-48): colors, cursor movement, window titles and hyperlink markup. An unterminated
// sequence never extends past the end of its line. Valid UTF-8 stays valid.
std::string StripAnsi(std::string_view text);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ANSI_H_
