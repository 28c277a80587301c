#include "broker/core/state/queue_metadata.h"

#include <map>
#include <string>

#include "common/coding.h"
#include "common/name_hash.h"
#include "common/status.h"
#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

uint64_t MetadataVersion(const QueueMetadata& metadata) {
  if (metadata.attributes.empty() && metadata.message_retention == 0) return 0;
  std::string bytes;
  PutSigned(&bytes, metadata.message_retention);
  for (const auto& [name, value] : metadata.attributes) {
    PutBytes(&bytes, name);
    PutBytes(&bytes, value);
  }
  return NameHash(bytes);
}

void ApplyMetadataEntries(const QueueMetadataChange::Entries& changes, std::map<std::string, std::string>* entries) {
  for (const auto& [name, value] : changes) {
    if (value) {
      (*entries)[name] = *value;
    } else {
      entries->erase(name);
    }
  }
}

void WriteMetadataEntries(const std::map<std::string, std::string>& entries,
                          google::protobuf::RepeatedPtrField<records::QueueRecord::Entry>* out) {
  for (const auto& [name, value] : entries) {
    records::QueueRecord::Entry* entry = out->Add();
    entry->set_name(name);
    entry->set_value(value);
  }
}

}  // namespace

absl::Status CheckMetadataVersion(const QueueMetadata& metadata, uint64_t version) {
  if (metadata.version == version) return absl::OkStatus();
  return absl::AbortedError("the queue's attributes were modified concurrently; retry the request");
}

absl::StatusOr<std::shared_ptr<const QueueMetadata>> ChangeMetadata(const std::shared_ptr<const QueueMetadata>& current,
                                                                    const QueueCommand& command, Time wall_time) {
  if (command.metadata == nullptr) return current;
  const QueueMetadataChange& change = *command.metadata;
  if (change.if_version) RETURN_IF_ERROR(CheckMetadataVersion(*current, *change.if_version));
  QueueMetadata changed = *current;
  ApplyMetadataEntries(change.attributes, &changed.attributes);
  ApplyMetadataEntries(change.tags, &changed.tags);
  if (changed.tags.size() > QueueMetadata::kTagsMax) {
    return InvalidField("tags", fmt::format("a queue can have at most {} tags, but would have {}; remove some first",
                                            QueueMetadata::kTagsMax, changed.tags.size()));
  }
  changed.message_retention = change.message_retention.value_or(changed.message_retention);
  if (!change.attributes.empty() || change.message_retention) changed.update_time = wall_time;
  changed.version = MetadataVersion(changed);
  return std::make_shared<const QueueMetadata>(std::move(changed));
}

void WriteMetadata(const QueueMetadata& metadata, records::QueueRecord* record) {
  WriteMetadataEntries(metadata.attributes, record->mutable_attributes());
  WriteMetadataEntries(metadata.tags, record->mutable_tags());
  record->set_message_retention(metadata.message_retention);
  record->set_metadata_update_time(metadata.update_time);
}

std::shared_ptr<const QueueMetadata> ReadMetadata(const records::QueueRecord& record) {
  auto metadata = std::make_shared<QueueMetadata>();
  for (const auto& entry : record.attributes()) metadata->attributes[entry.name()] = entry.value();
  for (const auto& entry : record.tags()) metadata->tags[entry.name()] = entry.value();
  metadata->message_retention = record.message_retention();
  metadata->update_time = record.metadata_update_time();
  metadata->version = MetadataVersion(*metadata);
  return metadata;
}

}  // namespace penstock::broker
