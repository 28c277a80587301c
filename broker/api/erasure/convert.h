#ifndef PENSTOCK_BROKER_API_ERASURE_CONVERT_H_
#define PENSTOCK_BROKER_API_ERASURE_CONVERT_H_

#include <optional>
#include <string>
#include <vector>

#include "broker/core/erasure/commands.h"
#include "common/access/policy.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker::erasure {

// Whether the job, or the one that it is a dry run of, deletes completed and related tasks.
bool Erases(const v1::BulkJobSpec& spec);

// The queues in which the caller may delete tasks. Without a grant, there is no access control.
std::vector<std::string> DeletableQueues(const std::optional<Grant>& grant);

void AddRelated(const EraseReply& reply, v1::RelatedTasks* out);
std::string WarningOf(Notice notice);

}  // namespace penstock::broker::erasure

#endif  // PENSTOCK_BROKER_API_ERASURE_CONVERT_H_
