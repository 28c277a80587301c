#ifndef PENSTOCK_BROKER_WEB_RESOURCES_H_
#define PENSTOCK_BROKER_WEB_RESOURCES_H_

// What HTTP says about bytes that do not change: validators and ranges.

#include <cstddef>
#include <string>
#include <string_view>

#include "broker/web/server/exchange.h"

namespace penstock::broker {

// What a header Range asks of so many bytes.
struct ByteRange {
  enum class Kind { kWhole, kPart, kOutside };
  Kind kind = Kind::kWhole;  // also for several ranges, and for a header that cannot be read
  size_t begin = 0;
  size_t end = 0;
};
ByteRange ParseRange(std::string_view header, size_t size);

// The status of a response (200, 206, 304, 412 or 416), and the bytes that its Content-Length counts.
struct SelectedBytes {
  int status = 200;
  size_t begin = 0;
  size_t end = 0;
};
// Applies If-Match, If-None-Match, If-Range and Range, and sets the headers that they need. `tag` is a quoted ETag.
SelectedBytes SelectBytes(Exchange& exchange, const std::string& tag, size_t size);

// Answers GET or HEAD with the bytes, a range of them, or 304. The other headers are set.
void AnswerResource(Exchange& exchange, std::string bytes);

// Otherwise it answers 405.
bool IsRead(Exchange& exchange);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_RESOURCES_H_
