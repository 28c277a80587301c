#ifndef PENSTOCK_BROKER_CORE_FILES_COMMANDS_H_
#define PENSTOCK_BROKER_CORE_FILES_COMMANDS_H_

// The commands of task files. Each is answered by a status. file_service.proto describes the fields.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "broker/model/types.h"

namespace penstock::v1 {
class TaskFile;
}  // namespace penstock::v1

namespace penstock::broker::files {

struct UploadCommand {
  Ticket ticket;
  std::string queue = {};
  std::string file_id = {};
  bool is_first = false;  // file_id is new and unguessable
  uint32_t first_chunk = 0;
  std::vector<std::string> chunks = {};  // from SealChunks, which keeps checksums off the engine thread
  std::string sha256 = {};
  uint64_t size_hint = 0;
  Span keep_for = kHour;
  TaskId task = {};  // empty: the file is an input
  FencingToken token = {};
  static bool read_only() { return false; }
};

struct AbortCommand {
  Ticket ticket;
  std::string queue;
  std::string file_id;
  absl::Status reason = {};  // if the broker has ended the upload: the error for its other requests
  static bool read_only() { return false; }
};

struct AttachCommand {
  Ticket ticket;
  TaskId task;
  FencingToken token;
  std::shared_ptr<const v1::TaskFile> file;  // validated
  std::string step = {};
  static bool read_only() { return false; }
};

// Aborted unless `token` is that of the task's lease.
struct CheckLeaseCommand {
  Ticket ticket;
  TaskId task;
  FencingToken token;
  static bool read_only() { return true; }
};

}  // namespace penstock::broker::files

#endif  // PENSTOCK_BROKER_CORE_FILES_COMMANDS_H_
