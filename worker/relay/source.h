#ifndef PENSTOCK_WORKER_RELAY_SOURCE_H_
#define PENSTOCK_WORKER_RELAY_SOURCE_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "client/client.h"
#include "common/mutex.h"

namespace penstock::relay {

// The source's server responds, but the relay would not see new messages.
absl::Status BlindError(std::string_view text);
// Another reader competes for the source. The text should say how to take over on purpose.
absl::Status ContestedError(std::string_view text);
bool IsBlind(const absl::Status& status);
bool IsContested(const absl::Status& status);

// Returns valid UTF-8 that fits a message field of SourceService.
std::string ToReportText(std::string_view text);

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
  absl::Status error = {};  // OK while the source is starting or up
  std::string warning = {};
  std::string blockage = {};
};

// A source's access to the broker, to its metrics and to the relay's shutdown. Thread-safe.
class SourceContext {
 public:
  // `kind` is the connector's key. `queue` is empty for an outbox. `configured` has the queue of each of the relay's
  // sources, by name.
  SourceContext(std::string name, std::string kind, std::string queue, Client& client,
                std::map<std::string, std::string> configured);

  // Also the name of the source's cursor.
  const std::string& name() const { return name_; }
  // Fails fast: a call does not wait for an unavailable broker or a full queue.
  Client& client() const { return client_; }
  absl::StatusOr<SourceCursor> ReadCursor(const std::string& queue) const;
  // Whether the cursor belongs to one of this relay's sources.
  bool IsConfigured(const SourceCursor& cursor) const;

  // 24 hexadecimal digits that identify the installation and this source. They are equal for all its relays, and stable
  // across restarts, failovers and restores. Only the first successful call contacts the broker. Empty if the broker
  // has too many sources to track this one: then neither check nor claim ownership.
  absl::StatusOr<std::string> Owner();
  // Identifies this process, as "host:pid:random".
  static const std::string& Instance();

  void RequestStop();
  bool stopping() const;
  // Returns false as soon as the relay is stopping.
  bool Sleep(absl::Duration duration);

  // Call after each successful poll, even an empty one. The source is then ready until ReportError, or until
  // it has not called this function for a minute.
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
  // The source works, but needs attention. Changes are logged. An empty text clears the warning.
  void SetWarning(std::string_view text);
  // Some messages wait until an operator acts. The broker shows the source as down, but the relay stays ready because
  // it relays the others. An empty text clears the blockage.
  void SetBlockage(std::string_view text);
  // Messages may have been lost. Logs and counts the gap, and sends it to the broker, which shows it until an operator
  // acknowledges it. Call this before moving past the gap, so that a crash cannot hide it.
  void ReportGap(std::string_view text);
  // Fails while a reported gap has not reached the broker. messages::Cursor::Advance calls it.
  absl::Status FlushGaps();

  SourceStats stats() const;
  // Sends heartbeats and changes of state to the broker until the relay is stopping.
  void RunHeartbeats();

 private:
  absl::Status SendReport();

  const std::string name_;
  const std::string kind_;
  const std::string queue_;
  Client& client_;
  const std::map<std::string, std::string> configured_;

  Mutex report_mu_;  // keeps reports in order; acquired before mu_
  mutable Mutex mu_;
  CondVar stop_requested_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  SourceStats stats_ ABSL_GUARDED_BY(mu_);
  std::string logged_error_ ABSL_GUARDED_BY(mu_);
  absl::Duration logged_at_ ABSL_GUARDED_BY(mu_);
  absl::Duration progress_at_ ABSL_GUARDED_BY(mu_);
  std::optional<std::string> owner_ ABSL_GUARDED_BY(mu_);
  std::vector<std::string> unsent_gaps_ ABSL_GUARDED_BY(mu_);
};

// Connects, reads the cursor, and relays messages until the context is stopping. Runs on the source's own thread.
// After an error, the relay reports it and calls the function again with backoff.
using SourceFunction = std::function<absl::Status(SourceContext&)>;

// Whether an enqueue failed because it is too large for a request or even for the empty queue, so waiting cannot help.
bool CanNeverFit(const absl::Status& status);
// Whether an enqueue failed because of a limit that clears by itself, such as a full queue.
bool IsBackPressure(const absl::Status& status);

}  // namespace penstock::relay

#endif  // PENSTOCK_WORKER_RELAY_SOURCE_H_
