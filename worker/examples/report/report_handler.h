#ifndef PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_HANDLER_H_
#define PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_HANDLER_H_

// The handler of report.generate. It reads JUnit XML from the task's input files, and attaches an HTML page as an
// output file. Payload: report_request.h. Result: report_result.h.
//
// It rejects an invalid payload ("payload"), a missing input ("file"), invalid XML ("xml", with the parser's message,
// line and column) and a suite without test cases ("suite"). It retries transient errors such as a full disk ("io").
// Failed tests do not fail the task.

#include "common/clock.h"
#include "worker/plugin_cpp.h"

namespace penstock::report {

// Any thread may call it, several at once. `clock` dates the report.
plugin::Outcome GenerateReport(const Clock& clock, plugin::Task& task);

}  // namespace penstock::report

#endif  // PENSTOCK_WORKER_EXAMPLES_REPORT_REPORT_HANDLER_H_
