#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_MESSAGE_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_MESSAGE_H_

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace penstock::relay::messages {

// A source stops filling a batch when it reaches this size.
inline constexpr size_t kBatchBytes = 1 << 20;

using Headers = std::vector<std::pair<std::string, std::string>>;

// A message as its source delivered it. Body, key, id and headers may be binary.
struct Message {
  std::string origin = {};  // unique within the source
  std::string body = {};    // may be omitted if `size` exceeds Mapping::max_message_size
  uint64_t size = 0;
  std::string key = {};
  std::string id = {};  // for Mapping::deduplicate
  Headers headers = {};
  std::string problem = {};  // why the message cannot become a task
  bool reported = false;     // the rejects queue has its report

  // Its share of kBatchBytes.
  size_t Weight() const {
    size_t bytes = 128 + origin.size() + body.size() + key.size();
    for (const auto& [name, value] : headers) bytes += 64 + name.size() + value.size();
    return bytes;
  }
};

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_MESSAGE_H_
