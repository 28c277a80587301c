#ifndef PENSTOCK_TESTS_SIMULATION_MIXED_RELEASE_CHECKS_H_
#define PENSTOCK_TESTS_SIMULATION_MIXED_RELEASE_CHECKS_H_

#include "tests/simulation/mixed/census.h"
#include "tests/simulation/mixed/context.h"

namespace penstock::broker::mixed {

// The broker has dispatched the task to this worker at or after `since`.
void CheckDelivery(Context& context, const Delivery& delivery, const WorkerProcess& worker, Time since);
// The pins of the tasks, and the stored counts of the releases. `census` is that of `store`.
void CheckReleases(Context& context, const Census& census, const StoreReader& store);
// The same for a copy of the broker's store that a repair has rebuilt.
void CheckReleasesAfterRebuild(Context& context);

}  // namespace penstock::broker::mixed

#endif  // PENSTOCK_TESTS_SIMULATION_MIXED_RELEASE_CHECKS_H_
