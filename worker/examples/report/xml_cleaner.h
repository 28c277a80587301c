#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_XML_CLEANER_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_XML_CLEANER_H_

// Takes out of a document what XML 1.0 forbids and test tools write all the same, as they copy what tests print. One
// such character would cost the report of just the run that failed.
//
//   - What steers a terminal, such as colour codes, is left out.
//   - Any other forbidden character is shown by its number: [U+0007].
//   - Both hold for the character itself and for a reference to it: &#27; &#x1B;.
//   - Comments are left out, and blanks in front of the XML declaration. Lines keep their numbers.
//
// This needs an encoding that extends ASCII, so a document with the byte order mark of UTF-16 stays as it is.

#include <cstdint>
#include <string>
#include <string_view>

namespace penstock::report {

// One document, fed in pieces that are cut anywhere. Keeps a few bytes between them. Used by one thread.
class XmlCleaner {
 public:
  // Adds the next piece to `clean`; `complete`: it is the last.
  void Feed(std::string_view piece, bool complete, std::string* clean);

  // Lines at the beginning that were left out.
  uint64_t lines_left_out() const { return lines_left_out_; }
  bool is_utf16() const { return section_ == Section::kUtf16; }

 private:
  enum class Section { kBeginning, kMarkup, kCdata, kComment, kUtf16 };

  // Each cleans what `rest` begins with and returns how many bytes that was.
  size_t CleanBracket(std::string_view rest, std::string* clean);
  size_t CleanReference(std::string_view rest, std::string* clean) const;

  std::string rest_;  // what was not cleaned yet
  Section section_ = Section::kBeginning;
  uint64_t lines_left_out_ = 0;
};

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_XML_CLEANER_H_
