#ifndef PENSTOCK_WORKER_RELAY_KAFKA_POSITIONS_H_
#define PENSTOCK_WORKER_RELAY_KAFKA_POSITIONS_H_

#include <librdkafka/rdkafka.h>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace penstock::relay::kafka {

struct Position {
  int64_t next = 0;  // the first offset that has not been relayed
  // The last record before `next`, or an offset without a record. A different record at this offset shows that the
  // topic was recreated or truncated.
  int64_t last = -1;
  uint32_t checksum = 0;

  friend bool operator==(const Position&, const Position&) = default;
};

// By partition.
using Positions = std::map<int32_t, Position>;
using Offsets = std::map<int32_t, int64_t>;

// The same value for each partition of a map.
template <class Map>
Offsets FillOffsets(const Map& partitions, int64_t value) {
  Offsets offsets;
  for (const auto& entry : partitions) offsets[entry.first] = value;
  return offsets;
}

// One line per partition: PARTITION NEXT LAST CHECKSUM.
std::string EncodePositions(const Positions& positions);
std::optional<Positions> DecodePositions(const std::string& text);
// For SourceCursor::description.
std::string DescribePositions(const Positions& positions);

// Covers the timestamp, the key and the value.
uint32_t ChecksumOf(const rd_kafka_message_t& record);

inline std::string_view ViewOf(const void* data, size_t size) {
  return data == nullptr ? std::string_view("") : std::string_view(static_cast<const char*>(data), size);
}

}  // namespace penstock::relay::kafka

#endif  // PENSTOCK_WORKER_RELAY_KAFKA_POSITIONS_H_
