#ifndef PENSTOCK_BROKER_CORE_WARNINGS_WARNINGS_H_
#define PENSTOCK_BROKER_CORE_WARNINGS_WARNINGS_H_

// Warnings are part of their queue's record, so they survive a failover and follow the queue's permissions.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "broker/core/state/core_context.h"

namespace penstock::broker::warnings {

inline constexpr Span kRepeatInterval = kHour;
inline constexpr size_t kMaxSubjectsPerCode = 8;

// Stores and logs a warning, unless the queue ignores its code or has recorded it within kRepeatInterval. List each
// code in broker/api/warnings/convert.cc. Anyone who may read the queue sees the message.
void Raise(CoreContext& context, const QueueState& queue, std::string_view code, std::string_view subject,
           absl::FunctionRef<std::string()> message);

// Removes a warning whose cause is gone.
void Clear(CoreContext& context, const QueueState& queue, std::string_view code, std::string_view subject);

// Removes all warnings with this code, and sets whether the queue ignores it.
void Dismiss(CoreContext& context, const QueueState& queue, const std::string& code, bool ignore);

bool Ignores(const QueueState& queue, std::string_view code);

void WriteRecord(const QueueState& queue, records::QueueRecord* record);
void ReadRecord(const records::QueueRecord& record, QueueState* queue);

}  // namespace penstock::broker::warnings

#endif  // PENSTOCK_BROKER_CORE_WARNINGS_WARNINGS_H_
