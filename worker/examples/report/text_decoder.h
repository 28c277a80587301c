#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_TEXT_DECODER_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_TEXT_DECODER_H_

// Makes UTF-8 of an XML document's bytes. A byte order mark counts most, then what the bytes can be, and only then what
// the document declares: PowerShell makes UTF-16 of what declares UTF-8, and .NET declares UTF-16 and writes UTF-8.
// Bytes that are no UTF-8 where that is expected are read as windows-1252: test tools copy what programs print.

#include <iconv.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace penstock::report {

// One document, fed in pieces that are cut anywhere. Keeps a few bytes between them, and the first ones until they tell
// the encoding. Used by one thread.
class TextDecoder {
 public:
  // `encoding` overrides what the document says of itself; empty: it does not.
  explicit TextDecoder(std::string_view encoding) : fixed_encoding_(encoding) {}

  // Adds the next piece to `text`; `complete`: it is the last. InvalidArgument names an encoding that is not known.
  absl::Status Feed(std::string_view piece, bool complete, std::string* text);

  // What is wrong with the bytes, as a sentence without its point; empty when nothing is.
  std::string Complaint() const;

 private:
  enum class Encoding { kUnknown, kUtf8, kWindows1252, kOther };

  // Decides on the encoding once `held_` tells it, and takes a byte order mark off.
  absl::Status Begin(bool complete);
  absl::Status Use(std::string_view encoding);
  // Decodes `held_` as far as characters are whole.
  void DecodeOther(bool complete, std::string* text);

  const std::string fixed_encoding_;
  Encoding encoding_ = Encoding::kUnknown;
  std::string held_;            // what was not decoded yet
  uint64_t foreign_bytes_ = 0;  // that the encoding does not have
  // Of kOther.
  std::string name_;
  std::unique_ptr<void, decltype(&iconv_close)> converter_{nullptr, nullptr};
};

// `text` as a document's bytes: a file's name may be anything, too.
std::string ToUtf8(std::string_view text);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_TEXT_DECODER_H_
