#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_ELEMENTS_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_ELEMENTS_H_

// The words of JUnit XML, and the little that its parts need of texts.

#include <string_view>

#include "absl/strings/ascii.h"
#include "common/text.h"

namespace penstock::report {

enum class Element {
  kOther,  // Passed over with what it contains, except that test cases are found anywhere below suites.
  kSuites,
  kSuite,
  kCase,
  kFailure,
  kError,
  kSkipped,
  kFlaky,  // a failure that a rerun made good
  kOutput,
  kErrorOutput,
};

inline std::string_view Trim(std::string_view text) { return ToStd(absl::StripAsciiWhitespace(ToAbsl(text))); }

inline Element ElementOf(std::string_view tag) {
  // A namespace prefix says nothing here.
  if (const size_t colon = tag.rfind(':'); colon != std::string_view::npos) tag.remove_prefix(colon + 1);
  if (tag == "testcase") return Element::kCase;
  if (tag == "testsuite") return Element::kSuite;
  if (tag == "testsuites") return Element::kSuites;
  if (tag == "failure") return Element::kFailure;
  if (tag == "error") return Element::kError;
  if (tag == "skipped") return Element::kSkipped;
  if (tag == "flakyFailure" || tag == "flakyError") return Element::kFlaky;
  if (tag == "system-out") return Element::kOutput;
  if (tag == "system-err") return Element::kErrorOutput;
  return Element::kOther;
}

// An element's attributes, as Expat has them: name, value, name, value, ..., null.
class Attributes {
 public:
  explicit Attributes(const char** list) : list_(list) {}

  // The value without blanks around it; empty when there is none.
  std::string_view operator[](std::string_view name) const {
    for (const char** at = list_; *at != nullptr; at += 2) {
      if (name == at[0]) return Trim(at[1]);
    }
    return {};
  }

 private:
  const char** const list_;
};

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_ELEMENTS_H_
