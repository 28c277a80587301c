#ifndef PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT5_H_
#define PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT5_H_

// Work that uses the features of format 5. make_golden starts it, and golden_test finishes it. In results, "old" was
// computed by the release that wrote the data, and "new" by this build.

#include "tests/compat/golden/handles.h"
#include "tests/compat/golden/stepped_broker.h"

namespace penstock::broker::golden {

// Too large to be stored inside a journal.
inline std::string LargeValue() { return "old" + std::string(600, '.'); }
inline constexpr uint64_t kCallbackId = 77;
inline constexpr uint64_t kPollRequest = 88;

Handles StartFormat5Work(SteppedBroker& broker);
// Leaves a journal that exists only in deltas. Any worker for the type "work" can finish the workflow.
void StartRecentWorkflow(SteppedBroker& broker);

// Reports failures to GoogleTest.
void FinishFormat5Work(SteppedBroker& broker, const Handles& handles);

}  // namespace penstock::broker::golden

#endif  // PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT5_H_
