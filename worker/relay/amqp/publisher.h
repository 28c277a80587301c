#ifndef PENSTOCK_WORKER_RELAY_AMQP_PUBLISHER_H_
#define PENSTOCK_WORKER_RELAY_AMQP_PUBLISHER_H_

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "worker/relay/amqp/connection.h"

namespace penstock::relay::amqp {

// Publishes mandatory messages with confirms. After any error it must be replaced. Not thread-safe.
class Publisher {
 public:
  // The connection has no heartbeats, because nothing serves it between batches.
  absl::Status Open(const messages::EndpointOptions& options);
  Connection& connection() { return connection_; }
  // False if the server has closed the connection since the last batch.
  bool IsConnected();
  // Whether the server has announced a resource alarm.
  bool blocked() const { return blocked_; }

  // Starts a message. Append must then supply exactly `size` bytes. FailedPrecondition: the headers are too large.
  absl::Status Begin(const std::string& exchange, const std::string& routing_key, amqp_basic_properties_t properties,
                     uint64_t size);
  absl::Status Append(std::string_view bytes);

  // Returns for each message since the last call whether a queue has stored it. During a resource alarm it waits until
  // `cancelled` returns true, because the server would still process the messages of an abandoned connection.
  absl::StatusOr<std::vector<absl::Status>> AwaitConfirms(const std::function<bool()>& cancelled);

 private:
  struct Pending {
    std::string message_id = {};
    bool confirmed = false;
    absl::Status status = {};
  };

  absl::Status OnMethod(const amqp_method_t& method);
  void Confirm(uint64_t tag, bool multiple, const absl::Status& status);

  Connection connection_;
  std::vector<Pending> pending_;
  uint64_t first_tag_ = 1;  // of pending_[0]
  bool blocked_ = false;
};

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_PUBLISHER_H_
