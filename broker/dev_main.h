#ifndef PENSTOCK_BROKER_DEV_MAIN_H_
#define PENSTOCK_BROKER_DEV_MAIN_H_

// penstock-broker --dev: a broker in memory, for tests in every language and for trying things out.

#include <signal.h>

#include <iosfwd>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/options/options.h"
#include "common/config/loader.h"
#include "common/config/option_set.h"

namespace penstock::broker {

struct DevFlags {
  bool dev = false;
  bool still_clock = false;       // time stands but for DevService.AdvanceClock
  bool until_input_ends = false;  // so that it does not outlive the test that started it
};

// For ProgramText. `out` must outlive the flags.
std::vector<ProgramFlag> DeclareDevFlags(DevFlags* out);

// With --dev, what differs from a broker that keeps its data, unless the user said otherwise: any free port, no HTTP
// server, and a log of warnings alone. InvalidArgument: a flag needs --dev.
absl::Status PrepareDev(const DevFlags& flags, const OptionSet& set, BrokerOptions* options);

// Prints where it is to `out`, and runs until one of `signals` comes, which are blocked, or its input ends. Returns the
// code to exit with.
int RunDev(const DevFlags& flags, const BrokerOptions& options, const sigset_t& signals, std::ostream& out);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_DEV_MAIN_H_
