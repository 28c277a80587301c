#include "worker/relay/kafka/positions.h"

#include <sstream>

#include "common/crc32c.h"
#include "fmt/format.h"

namespace penstock::relay::kafka {

std::string EncodePositions(const Positions& positions) {
  std::string text;
  for (const auto& [partition, position] : positions) {
    text += fmt::format("{} {} {} {}\n", partition, position.next, position.last, position.checksum);
  }
  return text;
}

std::optional<Positions> DecodePositions(const std::string& text) {
  Positions positions;
  std::istringstream lines(text);
  while (!(lines >> std::ws).eof()) {
    int32_t partition = 0;
    Position position;
    lines >> partition >> position.next >> position.last >> position.checksum;
    if (lines.fail() || position.next < 0) return std::nullopt;
    positions[partition] = position;
  }
  return positions;
}

std::string DescribePositions(const Positions& positions) {
  std::string text = "next offsets";
  for (const auto& [partition, position] : positions) {
    if (text.size() > 200) return text + " ...";
    text += fmt::format(" {}:{}", partition, position.next);
  }
  return text;
}

uint32_t ChecksumOf(const rd_kafka_message_t& record) {
  const auto seed = static_cast<uint32_t>(rd_kafka_message_timestamp(&record, nullptr));
  return Crc32c(ViewOf(record.payload, record.len), Crc32c(ViewOf(record.key, record.key_len), seed));
}

}  // namespace penstock::relay::kafka
