#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_REQUEST_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_REQUEST_H_

// The JSON payload of report.generate. It names task files, and never paths on the worker.

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {

// {"title": "...", "files": ["a.xml", ...], "inline": ["<testsuites>...", ...], "suite": "...",
//  "output": "report.html", "links": [{"title": "...", "page": "other.html"}, ...]}
struct ReportRequest {
  static constexpr size_t kDocumentsMax = 10'000;
  static constexpr size_t kTitleBytesMax = 256;
  static constexpr size_t kSuiteBytesMax = 512;

  std::string title;                          // Default: the suite, or "Test report".
  std::vector<std::string> files;             // The input files to read. Default: all.
  std::vector<std::string> inline_documents;  // "inline": JUnit XML as text.
  std::string suite;                          // Only this suite; default: all.
  std::string output = "report.html";         // The name of the output file.
  std::vector<ReportLink> links;              // Other reports, which the reader saves in the same directory.
};

// InvalidArgument, "<field>: <what is wrong>". An empty payload selects all defaults.
absl::StatusOr<ReportRequest> ParseReportRequest(std::string_view json);

// InvalidArgument unless the JSON object is empty, because the plug-in has no options.
absl::Status CheckReportOptions(std::string_view json);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_REQUEST_H_
