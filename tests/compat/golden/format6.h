#ifndef PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT6_H_
#define PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT6_H_

// Work that uses the features of format 6, and the data whose rules format 7 changes. make_golden starts it, and
// golden_test finishes it.

#include <string>

#include "tests/compat/golden/handles.h"
#include "tests/compat/golden/stepped_broker.h"

namespace penstock::broker::golden {

// Enough steps for a journal to store each under its own key.
inline constexpr int kLargeJournalSteps = 12;
inline std::string StepValueOf(int step) { return std::to_string(step) + std::string(300, '.'); }

// Specs that golden_test enqueues again, in Protobuf's text format.
inline constexpr char kKeptSpec[] = "queue: 'unique' type: 'work' unique_key { key: 'keep' }";
inline constexpr char kWindowSpec[] =
    "queue: 'unique' type: 'windowed' unique_key { key: 'window' window { seconds: 3600 } }";
inline constexpr char kGroupSpec[] = "queue: 'unique' type: 'work' group: 'acme' unique_key { key: 'group' }";
inline constexpr char kReplacedSpec[] =
    "queue: 'unique' type: 'synced' unique_key { key: 'replace' conflict: UNIQUE_CONFLICT_REPLACE }";
inline constexpr char kExplicitKeySpec[] =
    "queue: 'reports' type: 'work' cache { key: 'explicit' ttl { seconds: 3600 } }";
inline constexpr char kVarySpec[] =
    "queue: 'reports' type: 'work' cache { key: 'vary' ttl { seconds: 3600 } vary { headers: 'tenant' } }";
inline constexpr char kIgnoredHeaderSpec[] =
    "queue: 'reports' type: 'work' cache { key: 'ignores' ttl { seconds: 3600 } }";
inline constexpr char kDefaultKeySpec[] = "queue: 'reports' type: 'work' cache { ttl { seconds: 3600 } }";
inline std::string WithTenant(const std::string& spec, const std::string& tenant) {
  return spec + " headers { key: 'tenant' value: '" + tenant + "' }";
}

Handles StartFormat6Work(SteppedBroker& broker);

// These report failures to GoogleTest.
void FinishFormat6Work(SteppedBroker& broker, const Handles& handles);
// The broker may have any defaults.
void CheckFormat6Settings(SteppedBroker& broker);
void SupersedeFormat6Tasks(SteppedBroker& broker);

}  // namespace penstock::broker::golden

#endif  // PENSTOCK_TESTS_COMPAT_GOLDEN_FORMAT6_H_
