#ifndef PENSTOCK_BROKER_SQS_MESSAGES_BATCH_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_BATCH_H_

// The rules that the three batch actions share.

#include <string>

#include "broker/sqs/messages/errors.h"
#include "broker/sqs/messages/text.h"
#include "fmt/format.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

inline constexpr int kBatchEntriesMax = 10;

template <class Entry>
absl::Status CheckBatch(const google::protobuf::RepeatedPtrField<Entry>& entries) {
  if (entries.empty()) {
    return Error(ErrorType::kEmptyBatchRequest,
                 fmt::format("There should be at least one {} in the request.", Entry::descriptor()->name()));
  }
  if (entries.size() > kBatchEntriesMax) {
    return Error(ErrorType::kTooManyEntriesInBatchRequest,
                 fmt::format("Maximum number of entries per request are {}. You have sent {}.", kBatchEntriesMax,
                             entries.size()));
  }
  for (int i = 0; i < entries.size(); ++i) {
    const std::string& id = entries[i].id();
    if (!IsIdentifier(id)) {
      return Error(ErrorType::kInvalidBatchEntryId,
                   "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at "
                   "most 80 letters long.");
    }
    for (int earlier = 0; earlier < i; ++earlier) {
      if (entries[earlier].id() == id) return Error(ErrorType::kBatchEntryIdsNotDistinct, "Id " + id + " repeated.");
    }
  }
  return absl::OkStatus();
}

inline void SetFailure(const std::string& id, const absl::Status& status, sqs_api::BatchResultErrorEntry* out) {
  const ErrorCode error = ErrorOf(status);
  out->set_id(id);
  out->set_sender_fault(error.sender_fault());
  out->set_code(std::string(error.code));
  out->set_message(std::string(status.message()));
}

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_BATCH_H_
