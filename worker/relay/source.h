#ifndef PENSTOCK_WORKER_RELAY_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_SOURCE_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "common/mutex.h"

namespace penstock::relay {

struct SourceStats {
  bool up = false;
  bool paused = false;
  uint64_t enqueued = 0;
  uint64_t rejected = 0;
  uint64_t gaps = 0;
  uint64_t errors = 0;
  // Absent while unknown.
  std::optional<uint64_t> lag = {};
  std::optional<absl::Duration> oldest_age = {};
  std::optional<uint64_t> failed_rows = {};
};

// A source's access to the broker, to its metrics and to the relay's shutdown. Thread-safe.
class SourceContext {
 public:
  SourceContext(std::string name, Client& client) : name_(std::move(name)), client_(client) {}

  // Also the name of the source's cursor.
  const std::string& name() const { return name_; }
  // Fails fast: a call does not wait for an unavailable broker or a full queue.
  Client& client() const { return client_; }
  absl::StatusOr<SourceCursor> ReadCursor(const std::string& queue) const;

  void RequestStop();
  bool stopping() const;
  // Returns false as soon as the relay is stopping.
  bool Sleep(absl::Duration duration);

  // Call after each successful poll, even an empty one. The source is then ready until ReportError.
  void ReportUp();
  // Logs a repeated error once per minute. The message must contain no secret and no payload.
  void ReportError(const absl::Status& error);
  // Whether messages wait because the broker does not accept them for now.
  void SetPaused(bool paused);
  // The messages that have not been relayed yet.
  void SetLag(std::optional<uint64_t> messages, std::optional<absl::Duration> oldest_age);
  void SetFailedRows(uint64_t rows);
  void CountEnqueued(uint64_t messages);
  void CountRejected(uint64_t messages);
  // The source deleted messages before they were relayed.
  void CountGap();

  SourceStats stats() const;

 private:
  const std::string name_;
  Client& client_;

  mutable Mutex mu_;
  CondVar stop_requested_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  SourceStats stats_ ABSL_GUARDED_BY(mu_);
  std::string logged_error_ ABSL_GUARDED_BY(mu_);
  absl::Duration logged_at_ ABSL_GUARDED_BY(mu_);
};

// Connects, reads the cursor, and relays messages until the context is stopping. Runs on the source's own thread.
// After an error, the relay reports it and calls the function again with backoff.
using SourceFunction = std::function<absl::Status(SourceContext&)>;

// Whether an enqueue failed because it is too large for a request or even for the empty queue, so waiting cannot help.
bool CanNeverFit(const absl::Status& status);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_SOURCE_H_
