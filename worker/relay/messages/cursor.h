#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_

#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "client/cursors.h"
#include "worker/relay/source.h"

namespace penstock::relay::messages {

// A source's cursor in the broker. Its value is the source's identity, a line break, and the position.
class Cursor {
 public:
  // `identity` names what is read, as in "Redis list jobs in database 0".
  Cursor(SourceContext& context, std::string queue, std::string identity);

  // Fails if the cursor has another identity.
  absl::Status Load();
  // Empty for a new source, and after a reset.
  const std::string& position() const { return position_; }
  // Aborted: the cursor has changed, possibly through an earlier attempt. Load it, and continue from its position.
  absl::Status Advance(std::string new_position, std::string description, std::vector<NewTask> tasks);

  // The error for a position that the source cannot continue from.
  absl::Status Unusable(std::string_view why) const;

 private:
  SourceContext& context_;
  const std::string queue_;
  const std::string identity_;
  uint64_t version_ = 0;
  std::string position_;
};

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_
