// penstock-report.so: the report handler as a plug-in.

#include "absl/status/status.h"
#include "common/clock.h"
#include "common/text.h"
#include "common/version.h"
#include "worker/examples/report/report_handler.h"
#include "worker/examples/report/report_request.h"
#include "worker/plugin_cpp.h"

namespace penstock::report {
namespace {

void Register(plugin::Registry& registry) {
  const absl::Status options = CheckReportOptions(registry.options_json());
  if (!options.ok()) return registry.Fail(ToStd(options.message()));
  registry.Handle("report.generate", [](plugin::Task& task) { return GenerateReport(SystemClock(), task); });
}

}  // namespace
}  // namespace penstock::report

PENSTOCK_PLUGIN("report", penstock::kVersion, penstock::report::Register)
