#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_CASE_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_CASE_H_

// What the elements of one <testcase> come to. Test tools say it in different ways:
//   - The worst of <error>, <failure> and <skipped> counts; texts of several are joined. Without any, @status or
//     @result tells (GoogleTest's disabled tests, CTest, Qt).
//   - Failures that the tool expects are none. It says so in <skipped>, beside them or instead of them (Catch2, node,
//     pytest, unittest), or leaves out that the test failed (Boost).
//   - CTest writes <skipped> also for a test that it could not start, and counts it as failed. So do we.
//   - GoogleTest skips all tests of a suite whose set-up failed, and gives only each test's own place as the reason.

#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "worker/examples/report/junit_elements.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {

// An open test case of a document. `limits` must outlive it.
class JunitCase {
 public:
  // A problem that stands in a suite, outside of any case.
  JunitCase(const ReportLimits& limits, std::string suite);
  JunitCase(const ReportLimits& limits, std::string suite, const Attributes& attributes, absl::Duration time);

  // An element within it, one at a time, its text in pieces cut anywhere.
  void BeginElement(Element element, const Attributes& attributes);
  void Text(std::string_view text) { text_.Append(text); }
  void EndElement(Element element);

  // The whole case, once.
  TestCase Finish();
  // Of a finished one: skipped as GoogleTest does when the suite's set-up failed.
  bool skipped_with_suite() const { return skipped_with_suite_; }

 private:
  const ReportLimits& limits_;
  TestCase case_;
  std::string status_;
  BoundedText detail_{limits_.detail_bytes};
  BoundedText output_{limits_.detail_bytes};
  BoundedText message_{limits_.message_bytes};
  std::string skip_message_;  // what <skipped> says
  bool may_fail_ = false;     // failures beside it are expected
  bool failed_as_expected_ = false;
  bool skipped_with_suite_ = false;
  // Boost: each problem is one of its assertions, and the error output does not say that the test failed.
  bool only_boost_assertions_ = true;
  bool boost_says_failed_ = false;

  // The open element.
  std::string problem_type_;
  std::string problem_message_;
  BoundedText text_{limits_.detail_bytes};
};

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_CASE_H_
