#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_REJECTS_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_REJECTS_H_

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "worker/relay/messages/message.h"
#include "worker/relay/source.h"

namespace penstock::relay::messages {

// Enqueues the report of a message that cannot become a task. Call it before the source moves past the message.
// The report has its own commit, because `queue` may be in another partition; a unique key deduplicates retries.
absl::Status ReportRejected(SourceContext& context, const std::string& queue, const Message& message,
                            std::string_view reason);

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_REJECTS_H_
