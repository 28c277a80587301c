#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_SUITES_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_SUITES_H_

// The open suites of a JUnit document: the name that their cases go by, and whether what a suite says of itself agrees
// with the cases in it. Counts come from the cases, as the tools define the suites' attributes differently; only a
// suite that lists none is taken at its word. What may hide a failure becomes a warning:
//   - a suite that counts tests but lists none, or failures but lists none;
//   - one whose tests were all skipped because its set-up failed (GoogleTest).

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "worker/examples/report/junit_elements.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {

// Used by one thread; `builder` must outlive it.
class JunitSuites {
 public:
  // `document` names cases in no named suite, and warnings. `filter`: only suites of this name count; empty: all.
  JunitSuites(std::string_view document, std::string_view filter, ReportBuilder* builder);

  // <testsuites> and <testsuite>. `time` may be read when it is left, as times that follow tell how to read it.
  void Enter(Element element, const Attributes& attributes);
  // The time that the suite to be left says it took, if no case in it has one; otherwise empty.
  std::string_view UncountedTime() const;
  void Leave(absl::Duration uncounted_time);

  // The name by which a case in the innermost suite goes. `class_name` may be empty.
  std::string NameFor(std::string_view class_name) const;
  bool Wanted(const std::string& name) const;
  // A case was read.
  void Count(const TestCase& test, bool has_time, bool skipped_with_suite);

  // The document is complete.
  void Finish();

 private:
  struct Suite {
    std::string name;  // empty for <testsuites>
    std::string time;
    Totals declared;
    uint64_t listed = 0;
    uint64_t broken = 0;   // of the listed, or counted by suites inside
    uint64_t excused = 0;  // flaky, or expected to fail
    uint64_t skipped_with_suite = 0;
    uint64_t disabled = 0;  // GoogleTest's, which it skips anyway
    bool has_time = false;  // of cases, or counted already
  };

  void Compare(const Suite& suite, const std::string& name);

  const std::string document_;
  const std::string filter_;
  ReportBuilder* const builder_;
  std::vector<Suite> open_;
  std::vector<std::string> not_set_up_;  // a few names
  uint64_t not_set_up_count_ = 0;
};

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_SUITES_H_
