#ifndef PENSTOCK_CLIENT_CLI_DELETION_H_
#define PENSTOCK_CLIENT_CLI_DELETION_H_

// What the deleting commands share.

#include <string>
#include <vector>

#include "penstock/v1/bulk_service.pb.h"

namespace penstock::cli {

// All states except running.
std::vector<v1::TaskState> DeletableStates();
void AddDeletableStates(v1::TaskFilter* filter);

bool DeletesCompleted(const v1::BulkJobSpec& spec);

// "; children and events: 5 deleted, 1 kept", or empty if there are none.
std::string RelatedSuffix(const v1::RelatedTasks& related, bool dry_run);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_DELETION_H_
