#ifndef PENSTOCK_BROKER_CORE_STATE_QUEUE_METADATA_H_
#define PENSTOCK_BROKER_CORE_STATE_QUEUE_METADATA_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "broker/core/command.h"
#include "broker/model/queue_metadata.h"
#include "broker/storage/records.h"

namespace penstock::broker {

// Aborted unless the metadata has this version.
absl::Status CheckMetadataVersion(const QueueMetadata& metadata, uint64_t version);
// Returns `current` with the command's changes, if it has any.
absl::StatusOr<std::shared_ptr<const QueueMetadata>> ChangeMetadata(const std::shared_ptr<const QueueMetadata>& current,
                                                                    const QueueCommand& command, Time wall_time);

void WriteMetadata(const QueueMetadata& metadata, records::QueueRecord* record);
std::shared_ptr<const QueueMetadata> ReadMetadata(const records::QueueRecord& record);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_STATE_QUEUE_METADATA_H_
