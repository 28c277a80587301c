#ifndef PENSTOCK_BROKER_SQS_MESSAGES_TAGS_H_
#define PENSTOCK_BROKER_SQS_MESSAGES_TAGS_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/model/queue_metadata.h"
#include "penstock/internal/v1/sqs.pb.h"

namespace penstock::broker::sqs {

using TagChanges = QueueMetadataChange::Entries;

absl::StatusOr<TagChanges> TagsToSet(std::string_view queue,
                                     const google::protobuf::RepeatedPtrField<sqs_api::StringPair>& tags);
absl::StatusOr<TagChanges> TagsToRemove(const google::protobuf::RepeatedPtrField<std::string>& keys);
absl::Status TooManyTags(std::string_view queue);

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_MESSAGES_TAGS_H_
