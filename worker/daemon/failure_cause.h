#ifndef PENSTOCK_WORKER_DAEMON_FAILURE_CAUSE_H_
#define PENSTOCK_WORKER_DAEMON_FAILURE_CAUSE_H_

#include <string>
#include <string_view>

namespace penstock {

// Summarizes a failed program's standard error, without ANSI sequences, in one line. If the output ends with a stack
// trace, the summary is the exception and its root cause. Otherwise it is the last line, not counting what wrappers
// such as npm or make append. Returns an empty string for blank output. tests/testdata/stack_traces/ has examples.
std::string FindFailureCause(std::string_view output);

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_FAILURE_CAUSE_H_
