#ifndef PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_
#define PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_

// The file in which a spool records the installation that it delivers to.

#include <string>

#include "client/spool/files.h"

namespace penstock::spool {

// Empty if no persistent broker has responded yet.
absl::StatusOr<std::string> ReadInstallation(const Path& root);
// Returns false, and keeps the file, if pending files belong to another installation.
absl::StatusOr<bool> RecordInstallation(const Path& root, const std::string& id);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_
