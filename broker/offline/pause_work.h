#ifndef PENSTOCK_BROKER_OFFLINE_PAUSE_WORK_H_
#define PENSTOCK_BROKER_OFFLINE_PAUSE_WORK_H_

#include "absl/status/status.h"
#include "broker/storage/keys.h"
#include "broker/storage/store.h"

namespace penstock::broker {

// Pauses every queue and schedule of a store that no broker is using. Skips corrupt records, which VerifyFolder
// reports.
absl::Status PauseQueuesAndSchedules(const Keys& keys, Store& store);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OFFLINE_PAUSE_WORK_H_
