#ifndef PENSTOCK_TESTS_SUPPORT_PLUGIN_PATHS_H_
#define PENSTOCK_TESTS_SUPPORT_PLUGIN_PATHS_H_

#include <string>

#include "tests/support/project_paths.h"

namespace penstock {

inline std::string CrashingPluginPath() { return BuildPath("tests/features/integration/crashing_plugin.so"); }
inline std::string LambdaPluginPath() { return BuildPath("tests/unit/worker/report/test_lambda_plugin.so"); }
inline std::string PlainCPluginPath() { return BuildPath("tests/unit/worker/report/test_plain_c_plugin.so"); }
inline std::string ReportPluginPath() { return BuildPath("lib/penstock/plugins/penstock-report.so"); }

}  // namespace penstock

#endif  // PENSTOCK_TESTS_SUPPORT_PLUGIN_PATHS_H_
