#ifndef PENSTOCK_WORKER_RELAY_AMQP_CONNECTION_H_
#define PENSTOCK_WORKER_RELAY_AMQP_CONNECTION_H_

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "worker/relay/amqp/rabbitmq.h"
#include "worker/relay/messages/endpoint.h"

namespace penstock::relay::amqp {

inline constexpr amqp_channel_t kChannel = 1;
inline constexpr absl::Duration kResponseTimeout = absl::Seconds(30);

struct QueueCounts {
  uint32_t ready_messages = 0;
  uint32_t consumers = 0;
};

enum class QueueLifetime : uint8_t { kDurable, kConnection };

// A connection with one channel. After an error it must be replaced, unless the server only refused Inspect or
// Declare. Not thread-safe.
class Connection {
 public:
  Connection() = default;
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection();

  // `heartbeat_seconds` 0 disables heartbeats.
  absl::Status Open(const messages::EndpointOptions& options, int heartbeat_seconds);
  amqp_connection_state_t get() const { return state_; }
  // The largest payload of a frame that the server accepts.
  size_t payload_max() const { return payload_max_; }

  // Returns nullopt after the timeout. A frame is valid until the next one is read. The server's closing of the
  // connection or channel is an error, and so is its cancellation of the consumer.
  absl::StatusOr<std::optional<amqp_frame_t>> Poll(absl::Duration timeout);
  absl::StatusOr<amqp_frame_t> Expect(uint8_t frame_type);

  // NotFound: the queue does not exist.
  absl::StatusOr<QueueCounts> Inspect(const std::string& queue);
  // FailedPrecondition: the queue has other arguments. AlreadyExists: it belongs to another connection.
  absl::Status Declare(const std::string& queue, QueueLifetime lifetime, amqp_table_t arguments = amqp_empty_table);
  absl::Status SendHeartbeat();
  absl::Status SetWriteTimeout(absl::Duration timeout);
  bool is_open() const { return open_; }

  // Converts the result of a library call.
  absl::Status Check(int code);
  // The result of the last synchronous method.
  absl::Status CheckReply() { return CheckReply(amqp_get_rpc_reply(state_)); }

 private:
  absl::Status Dial(const messages::EndpointOptions& options, const messages::Endpoint& endpoint);
  absl::Status CheckReply(const amqp_rpc_reply_t& reply);
  absl::Status CheckReplyAndReopen();
  absl::Status CheckMethod(const amqp_method_t& method);

  amqp_connection_state_t state_ = nullptr;
  size_t payload_max_ = 0;
  bool open_ = false;  // the server can respond to connection.close
};

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_CONNECTION_H_
