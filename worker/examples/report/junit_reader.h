#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_READER_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_READER_H_

// Reads JUnit XML as test tools write it, piece by piece:
//
//   document  = testsuites | testsuite
//   testsuites= (testsuites | testsuite | testcase)*            @name @time
//   testsuite = (testsuite | testcase | failure | error | ...)*   @name @time @tests @failures @errors @skipped
//   testcase  = (failure | error | skipped | flakyFailure | system-out | system-err | ...)*
//               @name @classname @time @status @result @file @line
//
// Elements and attributes that are not named here are passed over. Expat decodes the bytes, after xml_cleaner.h has
// removed what XML forbids. What the tools mean by it stands in junit_case.h, junit_suites.h and case_time.h. And:
//   - pytest: a test that fails, and then in its teardown, too, is written twice; it is one test.

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/examples/report/case_time.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {

// One document. Used by one thread; `builder` must outlive it. A document may have no DOCTYPE, and so no entities of
// its own, no elements nested deeper than kDepthMax, and no tag longer than kTagBytesMax.
class JunitReader {
 public:
  static constexpr int kDepthMax = 100;
  static constexpr size_t kTagBytesMax = 8 << 20;

  // What the document is called in errors. `encoding` overrides the one that the document declares; empty: it does not.
  struct Options {
    std::string name;
    std::string encoding;
    std::string suite_filter;  // Only cases in a suite of this name count; empty: all.
    // Called at most once, when a time comes ("1,234") that only later ones explain: reads the document from its
    // beginning by another reader, until its decimal_mark() is known. An error ends the reading with it. Without it the
    // time is read as well as may be, and a warning says so.
    std::function<absl::StatusOr<DecimalMark>()> look_ahead = nullptr;
  };

  JunitReader(const Options& options, ReportBuilder* builder);
  ~JunitReader();
  JunitReader(const JunitReader&) = delete;
  JunitReader& operator=(const JunitReader&) = delete;

  // The next piece, cut anywhere. InvalidArgument, "<name>:<line>:<column>: <what is wrong>", when the document is
  // broken or is no JUnit XML; the reader is of no further use then.
  absl::Status Feed(std::string_view piece);
  // REQUIRES: Feed returned OK so far. The document is complete.
  absl::Status Finish();

  // What the times so far tell.
  DecimalMark decimal_mark() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_JUNIT_READER_H_
