#ifndef PENSTOCK_BROKER_CLUSTER_WIRE_H_
#define PENSTOCK_BROKER_CLUSTER_WIRE_H_

// The messages of messages.h as they travel and are stored: proto/penstock/internal/v1/link.proto.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "broker/cluster/messages.h"
#include "penstock/internal/v1/link.pb.h"

namespace penstock::broker {

namespace wire = internal::v1;

std::string EncodeRecord(const ClusterRecord& record);
std::string EncodeRecordWithChecksum(const ClusterRecord& record);
// Absent: the bytes are no record.
std::optional<ClusterRecord> DecodeRecord(const std::string& bytes);

void ToWire(const BrokerCard& card, wire::BrokerCard* out);
BrokerCard FromWire(const wire::BrokerCard& card);

void ToWire(const Progress& progress, wire::FromFollower::Progress* out);
Progress FromWire(const wire::FromFollower::Progress& progress, BrokerId from);

void ToWire(const Entries& entries, wire::FromLeader::Entries* out);
// Takes the operations out of `entries`. DataLoss: an entry is not what its hash says, or a newer version's.
absl::StatusOr<Entries> FromWire(wire::FromLeader::Entries* entries);

// The entry of a commit of the core. DataLoss: its last operation does not set `applied` (storage/applied.h).
absl::StatusOr<Entry> EntryOf(std::string operations);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_WIRE_H_
