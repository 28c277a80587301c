#ifndef PENSTOCK_WORKER_RELAY_OUTBOX_SERVER_WATCH_H_
#define PENSTOCK_WORKER_RELAY_OUTBOX_SERVER_WATCH_H_

#include <functional>
#include <future>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "worker/relay/outbox/database.h"

namespace penstock::relay::outbox {

// Notices a switchover that only new connections see, such as a changed DNS record, proxy target or url_file. The trial
// connections run on another thread, because an unreachable host would delay rows.
class ServerWatch {
 public:
  using Connect = std::function<absl::StatusOr<std::unique_ptr<Database>>()>;

  // `server_id` is that of the connection in use. If it is empty, nothing is watched.
  ServerWatch(std::string server_id, Connect connect);

  // Whether new connections reach another server or a read-only one. Does not block.
  bool ShouldReconnect();
  // Why the last trial connection failed, or empty.
  const std::string& warning() const { return warning_; }

 private:
  absl::StatusOr<std::string> TryConnection() const;

  const std::string server_id_;
  const Connect connect_;
  absl::Duration try_at_;
  std::string warning_;
  std::future<absl::StatusOr<std::string>> trial_;  // last, because its destructor waits for the thread
};

}  // namespace penstock::relay::outbox

#endif  // PENSTOCK_WORKER_RELAY_OUTBOX_SERVER_WATCH_H_
