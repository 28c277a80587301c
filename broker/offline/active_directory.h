#ifndef PENSTOCK_BROKER_OFFLINE_ACTIVE_DIRECTORY_H_
#define PENSTOCK_BROKER_OFFLINE_ACTIVE_DIRECTORY_H_

// Records in the parent directory which of several data directories is current, so that an outdated configuration
// cannot start a broker on the data from before a restore. Without such a record, any directory may be used.

#include <string>

#include "absl/status/status.h"

namespace penstock::broker {

// No broker starts on the directory until it is activated. Does nothing if the directory already has data.
absl::Status MarkRestoring(const std::string& data_dir);
// No broker starts on any other directory of the same parent.
absl::Status MarkActive(const std::string& data_dir);
// FailedPrecondition: a broker must not start on the directory.
absl::Status CheckActive(const std::string& data_dir);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_OFFLINE_ACTIVE_DIRECTORY_H_
