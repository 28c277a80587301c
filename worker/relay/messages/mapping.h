#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_MAPPING_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_MAPPING_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/task.h"
#include "worker/relay/messages/entry_reader.h"
#include "worker/relay/messages/message.h"

namespace penstock::relay::messages {

// How a source's messages become tasks. See docs/reference/connectors.md.
struct Mapping {
  std::string queue;
  std::string type;
  std::string type_header;
  std::vector<std::string> allowed_types;
  std::string group;
  std::string group_header;
  bool fifo = false;
  std::string key_header;
  std::string content_type = "application/json";
  std::string rejects_queue;
  uint64_t max_message_size = 1 << 20;
  absl::Duration deduplicate;  // declared only by sources without a cursor

  void Declare(OptionSet& set);
  // Also fills in the default of rejects_queue.
  void Validate(EntryReader& reader);

  // The error is the reason to reject the message. The broker checks its own limits later.
  absl::StatusOr<NewTask> ToTask(const Message& message) const;
};

// Returns `bytes` if they are valid as a FIFO key or unique key, and otherwise their hash.
std::string ToKey(std::string_view bytes);

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_MAPPING_H_
