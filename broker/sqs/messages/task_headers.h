#ifndef PENSTOCK_BROKER_SQS_MESSAGES_TASK_HEADERS_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_TASK_HEADERS_H_

// The names with which a task stores an SQS message. They are part of the stored data, so they must not change.

#include <string_view>

#include "broker/model/queue_metadata.h"

namespace penstock::broker::sqs {

inline constexpr char kDefaultTaskType[] = "sqs.message";

// Message attributes with a meaning.
inline constexpr char kTypeAttribute[] = "penstock.type";
inline constexpr char kEncodingAttribute[] = "penstock.encoding";
inline constexpr char kFilesAttribute[] = "penstock.files";

// A JSON object with the data type of each attribute that is not a plain String.
inline constexpr char kDataTypesHeader[] = "penstock-sqs-types";
inline constexpr char kTraceHeader[] = "penstock-sqs-trace";
// Only if the unique key differs from the deduplication ID.
inline constexpr char kDeduplicationIdHeader[] = "penstock-sqs-deduplication-id";

// Such a header is never a message attribute.
inline bool IsReservedHeader(std::string_view name) {
  return name.starts_with("penstock-sqs-") || name == kDeadLetterSourceHeader || name == kFormerUniqueKeyHeader;
}

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_TASK_HEADERS_H_
