#ifndef PENSTOCK_BROKER_OPTIONS_MEMORY_DEFAULTS_H_
#define PENSTOCK_BROKER_OPTIONS_MEMORY_DEFAULTS_H_

#include <cstdint>

#include "broker/options/options.h"

namespace penstock::broker {

// Lowers the default of limits.memory to half of the cgroup's limit, and the defaults that it includes in
// proportion. Configured values stay, and a valid configuration remains valid. Call it once, after loading `set`.
void FitMemoryDefaults(uint64_t cgroup_bytes, const OptionSet& set, BrokerOptions* options);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OPTIONS_MEMORY_DEFAULTS_H_
