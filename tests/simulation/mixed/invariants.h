#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_INVARIANTS_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_INVARIANTS_H_

#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// Checks what must hold after every commit, whichever features a task combines.
void CheckInvariants(Context& context, const Census& census);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_INVARIANTS_H_
