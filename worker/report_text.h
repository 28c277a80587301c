#ifndef PENSTOCK_WORKER_REPORT_TEXT_H_
#define PENSTOCK_WORKER_REPORT_TEXT_H_

#include <cstddef>
#include <string>

namespace penstock {

// Handlers' words on their way to the broker. Texts of the API are UTF-8: one wrong byte would make the whole frame,
// with the outcomes of other tasks, unreadable. So what handlers say is cut and cleaned here, before it is kept.

// How many bytes a handler may say of one task. The broker names its limits in its welcome; these are the defaults.
struct ReportLimits {
  size_t result = 1 << 20;       // more is a failed attempt
  size_t error_text = 16 << 10;  // message and detail together; more is cut
  size_t log_line = 4 << 10;     // more is cut
  size_t log = 64 << 10;         // all lines; later ones are dropped
  size_t checkpoint = 64 << 10;  // more is refused
  size_t message = 1 << 30;      // a whole request
};

// At most `size_max` bytes, the front; what is no UTF-8 becomes '?'.
void CleanText(size_t size_max, std::string* text);

// The same, but cut in the middle: errors say what they are first and where they come from last.
void CleanErrorText(size_t size_max, std::string* text);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_REPORT_TEXT_H_
