#ifndef PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_
#define PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_

#include <optional>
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
  // Empty unless the last change was a reset.
  const std::string& position_before_reset() const { return position_before_reset_; }
  // Increases with each write. 0 if the cursor does not exist.
  uint64_t version() const { return version_; }
  // Aborted: the cursor has changed, possibly through an earlier attempt. Load it, and continue from its position.
  absl::Status Advance(std::string new_position, std::string description, std::vector<NewTask> tasks);

  // The pending `penstock source seek`. Check it after every Load, before validating position(), which is unchanged and
  // may be empty. The next Advance without tasks confirms the seek. A new seek makes Advance return Aborted.
  const std::optional<SeekTarget>& seek() const { return seek_; }
  // Keeps the position, and tells the operator why. Aborted: as for Advance. If the source has not started yet, this
  // call and Load fail until the next seek or reset.
  absl::Status RejectSeek(std::string_view why);

  // For a new source: the cursors with this identity that the relay's configuration lacks, as after a rename.
  absl::StatusOr<std::vector<SourceCursor>> FindPredecessors() const;
  // Call before starting at the configured position. Fails if that would abandon the position of a stopped source.
  absl::Status CheckNotRenamed() const;

  // The error for a position that the source cannot continue from.
  absl::Status Unusable(std::string_view why) const;

 private:
  SourceContext& context_;
  const std::string queue_;
  const std::string identity_;
  uint64_t version_ = 0;
  std::string position_;
  std::string position_before_reset_;
  std::optional<SeekTarget> seek_;
  SourceCursor before_seek_;  // valid while seek_ is set
};

}  // namespace penstock::relay::messages

#endif  // PENSTOCK_WORKER_RELAY_MESSAGES_CURSOR_H_
