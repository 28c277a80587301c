#ifndef PENSTOCK_BROKER_CLUSTER_REPAIR_VERIFY_COPY_H_
#define PENSTOCK_BROKER_CLUSTER_REPAIR_VERIFY_COPY_H_

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/storage/applied.h"

namespace penstock::broker::repair {

// Reads a closed database completely and checks the checksums of all files and values. Returns its last commit, the
// first error (see IsCorruption), or Cancelled once `keep_going` returns false. Changes nothing.
absl::StatusOr<Applied> VerifyCopy(const std::string& db_path, absl::FunctionRef<bool()> keep_going);

}  // namespace penstock::broker::repair

#endif  // PENSTOCK_BROKER_CLUSTER_REPAIR_VERIFY_COPY_H_
