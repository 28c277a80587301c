#ifndef PENSTOCK_BROKER_API_ACCESS_PRODUCER_AUDIT_H_
#define PENSTOCK_BROKER_API_ACCESS_PRODUCER_AUDIT_H_

// Audits what producers do to existing tasks and cursors. That can happen thousands of times per second, so each
// principal has an hourly allowance of entries (docs/operations/access.md).

#include <functional>

#include "broker/api/methods.h"
#include "broker/core/tenancy/producer_change.h"

namespace penstock::broker {

// Calls `done` once, from any thread, when the entries are stored.
void AuditChanges(Api& api, const Caller& caller, const Pass* pass, const tenancy::ProducerChanges& changes,
                  std::function<void()> done);

// Wraps the receiver of an EnqueueCommand's reply, which then runs after the command's changes are audited.
std::function<void(Reply)> AfterAudit(Api& api, Call& call, std::function<void(Reply)> on_reply);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_PRODUCER_AUDIT_H_
