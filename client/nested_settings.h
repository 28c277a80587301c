#ifndef PENSTOCK_CLIENT_NESTED_SETTINGS_H_
#define PENSTOCK_CLIENT_NESTED_SETTINGS_H_

// The broker replaces a nested queue setting as a whole. These functions fill the unset fields of a change from the
// stored queue. An entirely empty value stays empty, which resets the setting.

#include <string>

#include "client/queues.h"

namespace penstock {

absl::StatusOr<QueueSettings> KeepUnsetRetryFields(QueueClient& queues, const std::string& name, QueueSettings change);
absl::StatusOr<QueueSettings> KeepUnsetEventFields(QueueClient& queues, const std::string& name, QueueSettings change);

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_NESTED_SETTINGS_H_
