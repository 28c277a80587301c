#ifndef PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_
#define PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_

// The file in which a spool records the installation that it delivers to.

#include <string>

#include "client/spool/files.h"

namespace penstock::spool {

// Empty if no persistent broker has responded yet.
absl::StatusOr<std::string> ReadInstallation(const Path& root);
// Warns if the file named another installation.
absl::Status RecordInstallation(const Path& root, const std::string& id);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_INSTALLATION_H_
