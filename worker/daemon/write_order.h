#ifndef PENSTOCK_WORKER_DAEMON_WRITE_ORDER_H_
#define PENSTOCK_WORKER_DAEMON_WRITE_ORDER_H_

#include <cstddef>
#include <cstdint>
#include <optional>

#include "worker/daemon/run_files.h"

namespace penstock {

// Finds out how much of PENSTOCK_ENQUEUE_FILE a program had written when it wrote a checkpoint. inotify reports the
// order of writes but not their sizes, so a size is only known if it was observed before the next write to the file.
// Without inotify, a size may be too large, but never too small. One thread uses an object.
class WriteOrder {
 public:
  // Create it before the program starts.
  explicit WriteOrder(const RunFiles& files);
  ~WriteOrder();
  WriteOrder(const WriteOrder&) = delete;
  WriteOrder& operator=(const WriteOrder&) = delete;

  // Also follows the writes to this pipe, which is the program's standard error.
  void WatchErrors(int pipe);
  // Reads the events, and observes the size of the enqueue file.
  void Update();
  // Everything that the standard error had at the last Update has been handled.
  void ForgetErrors();

  // Whether the checkpoint file was closed or renamed into place after its last write, as of the last Update.
  bool IsCheckpointFileComplete() const { return seen_.checkpoint_complete && !seen_.incomplete; }
  // Whether the checkpoint file may have been written after the last Update.
  bool WasCheckpointFileWritten() const;

  // The size of the enqueue file at the last write of the checkpoint file, as of the last Update. nullopt: unknown.
  std::optional<size_t> SizeAtCheckpointFile() const;
  // The same for a line that was read from the standard error before the last Update. `is_last`: nothing follows it.
  std::optional<size_t> SizeAtLine(bool is_last) const;

 private:
  class Events;

  // A version of the enqueue file is the number of its writes.
  struct History {
    uint64_t version = 0;
    std::optional<uint64_t> at_checkpoint;   // the version at the last write of the checkpoint file
    std::optional<uint64_t> at_first_error;  // of the writes to the standard error that are not forgotten
    std::optional<uint64_t> at_last_error;
    uint64_t checkpoint_writes = 0;
    bool checkpoint_complete = false;
    bool incomplete = false;  // events are missing
  };

  const RunFiles& files_;
  int directory_watch_ = -1;
  int errors_watch_ = -1;
  History live_;  // guarded by the mutex of Events
  History seen_;  // at the last Update
  size_t size_ = 0;
  uint64_t sized_version_ = 0;
  std::optional<size_t> size_at_checkpoint_;
};

}  // namespace penstock

#endif  // PENSTOCK_WORKER_DAEMON_WRITE_ORDER_H_
