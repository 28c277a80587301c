#ifndef PENSTOCK_BROKER_API_FINDINGS_QUEUES_H_
#define PENSTOCK_BROKER_API_FINDINGS_QUEUES_H_

#include "broker/api/findings/findings.h"
#include "broker/core/effects.h"

namespace penstock::broker::findings {

// REQUIRES: the caller may read the queue.
void AddQueueFindings(const QueueView& queue, Time now, Findings* findings);
// Sets Queue.findings.
void ShowQueueFindings(const QueueView& queue, Time now, v1::Queue* out);

}  // namespace penstock::broker::findings

#endif  // PENSTOCK_BROKER_API_FINDINGS_QUEUES_H_
