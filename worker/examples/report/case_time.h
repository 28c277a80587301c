#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_CASE_TIME_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_CASE_TIME_H_

// Times as test tools write them: in seconds, in the notation of the machine's language. "1,234" is a second and a bit
// in German and twenty minutes in English; the other times of the document tell which.

#include <optional>
#include <string_view>

#include "absl/time/time.h"

namespace penstock::report {

// What separates the whole seconds from the rest. The other of the two separates thousands.
enum class DecimalMark : char { kUnknown = 0, kPoint = '.', kComma = ',' };

// What a time tells by itself: "0.25", "12.5" and "1,234.5" have a point, "0,25" and "1.234,5" a comma. "12", "1,234"
// and "1.234" do not tell.
DecimalMark MarkOf(std::string_view time);

// Whether a time means something else under each mark: "1,234" and "1.234" do.
bool NeedsMark(std::string_view time);

// "0.001", "1,234.5", "1 234,5", "1'234.5", "1e-3", also with a unit ("250ms", "3 s") or as "h:mm:ss.s". What does not
// tell its mark goes by `mark`; when that is unknown, too, its only separator is taken for the decimal mark. Zero for
// less than zero, as clocks are set back. Nothing when it is no time.
std::optional<absl::Duration> ParseCaseTime(std::string_view text, DecimalMark mark);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_CASE_TIME_H_
