#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_RESULT_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_RESULT_H_

#include <cstdint>
#include <string>
#include <vector>

#include "nlohmann/json.hpp"

namespace penstock::report {

// The result of report.generate, shared by the plugin and its producers.
struct ReportResult {
  std::string file;  // the name of the output file
  std::string title;
  uint64_t tests = 0, passed = 0, failures = 0, errors = 0, skipped = 0, suites = 0;
  double seconds = 0;                 // the sum over all test cases
  nlohmann::json pass_rate;           // excludes skipped tests; null if no test ran
  uint64_t flaky = 0;                 // passed in a rerun; included in `passed`
  uint64_t expected_failures = 0;     // included in `skipped`
  std::vector<std::string> warnings;  // for example, a suite counts a failure but lists no test
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(ReportResult, file, title, tests, passed, failures, errors, skipped, suites, seconds,
                                   pass_rate, flaky, expected_failures, warnings)

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_RESULT_H_
