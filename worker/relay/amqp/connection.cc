#include "worker/relay/amqp/connection.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/time.h>

#include <algorithm>

#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::amqp {
namespace {

constexpr int kFrameMax = 16 << 20;
constexpr int kFrameOverhead = 8;

}  // namespace

Connection::~Connection() {
  if (state_ == nullptr) return;
  // The handshake makes the server process the last acknowledgements. If it fails, messages are only redelivered.
  if (open_) {
    amqp_connection_close_t request{};
    request.reply_code = AMQP_REPLY_SUCCESS;
    bool waiting = amqp_send_method(state_, 0, AMQP_CONNECTION_CLOSE_METHOD, &request) == AMQP_STATUS_OK;
    // amqp_connection_close would keep all prefetched messages in memory.
    while (waiting) {
      const absl::StatusOr<std::optional<amqp_frame_t>> frame = Poll(absl::Seconds(2));
      waiting = frame.ok() && frame->has_value() && (*frame)->channel == kChannel;
    }
  }
  amqp_destroy_connection(state_);
}

absl::Status Connection::Open(const messages::EndpointOptions& options, int heartbeat_seconds) {
  ASSIGN_OR_RETURN(const messages::Endpoint endpoint, options.Resolve());
  state_ = amqp_new_connection();
  if (state_ == nullptr) return Check(AMQP_STATUS_NO_MEMORY);
  RETURN_IF_ERROR(Annotate(Dial(options, endpoint), "cannot connect to " + endpoint.host));

  // Without these capabilities, the server does not announce a deleted queue or a resource alarm.
  amqp_table_entry_t capabilities[2] = {};
  capabilities[0].key = ToBytes("consumer_cancel_notify");
  capabilities[1].key = ToBytes("connection.blocked");
  for (amqp_table_entry_t& capability : capabilities) {
    capability.value.kind = AMQP_FIELD_KIND_BOOLEAN;
    capability.value.value.boolean = 1;
  }
  amqp_table_entry_t entry{};
  entry.key = ToBytes("capabilities");
  entry.value.kind = AMQP_FIELD_KIND_TABLE;
  entry.value.value.table = {2, capabilities};
  const amqp_table_t properties = {1, &entry};

  const bool anonymous = endpoint.user.empty() && endpoint.password.empty();
  const bool by_certificate = anonymous && !options.cert_file.empty();
  RETURN_IF_ERROR(CheckReply(amqp_login_with_properties(
      state_, endpoint.path.empty() ? "/" : endpoint.path.c_str(), AMQP_DEFAULT_MAX_CHANNELS, kFrameMax,
      heartbeat_seconds, &properties, by_certificate ? AMQP_SASL_METHOD_EXTERNAL : AMQP_SASL_METHOD_PLAIN,
      anonymous ? "guest" : endpoint.user.c_str(), anonymous ? "guest" : endpoint.password.c_str())));
  open_ = true;
  amqp_channel_open(state_, kChannel);
  RETURN_IF_ERROR(CheckReply());
  payload_max_ = amqp_get_frame_max(state_) - kFrameOverhead;
  // Headers cannot span frames. RabbitMQ delivers them in one, even if that exceeds the negotiated size. The limit is
  // raised last, because it is also the size of a new channel's buffers.
  return Check(amqp_tune_connection(state_, amqp_get_channel_max(state_), kFrameMax, amqp_get_heartbeat(state_)));
}

absl::Status Connection::Dial(const messages::EndpointOptions& options, const messages::Endpoint& endpoint) {
  amqp_socket_t* transport = endpoint.tls ? amqp_ssl_socket_new(state_) : amqp_tcp_socket_new(state_);
  if (transport == nullptr) return Check(AMQP_STATUS_NO_MEMORY);
  if (endpoint.tls) {
    RETURN_IF_ERROR(options.ConfigureTls(static_cast<SSL_CTX*>(amqp_ssl_socket_get_context(transport)), endpoint.host));
    // OpenSSL now verifies the host. The library's own check does not support IP addresses.
    amqp_ssl_socket_set_verify_hostname(transport, 0);
  }
  const timeval timeout = absl::ToTimeval(absl::Seconds(10));
  const int default_port = endpoint.tls ? 5671 : 5672;
  RETURN_IF_ERROR(Check(amqp_socket_open_noblock(transport, endpoint.host.c_str(),
                                                 endpoint.port != 0 ? endpoint.port : default_port, &timeout)));
  RETURN_IF_ERROR(SetWriteTimeout(kResponseTimeout));
  return Check(amqp_set_rpc_timeout(state_, &timeout));
}

// The library's writes have no timeout.
absl::Status Connection::SetWriteTimeout(absl::Duration timeout) {
  const auto limit_ms = static_cast<unsigned>(absl::ToInt64Milliseconds(timeout));
  if (setsockopt(amqp_get_sockfd(state_), IPPROTO_TCP, TCP_USER_TIMEOUT, &limit_ms, sizeof(limit_ms)) != 0) {
    return Check(AMQP_STATUS_SOCKET_ERROR);
  }
  return absl::OkStatus();
}

absl::StatusOr<std::optional<amqp_frame_t>> Connection::Poll(absl::Duration timeout) {
  amqp_maybe_release_buffers(state_);
  const timeval wait = absl::ToTimeval(std::max(timeout, absl::ZeroDuration()));
  amqp_frame_t frame{};
  const int code = amqp_simple_wait_frame_noblock(state_, &frame, &wait);
  if (code == AMQP_STATUS_TIMEOUT) return std::optional<amqp_frame_t>();
  RETURN_IF_ERROR(Check(code));
  if (frame.frame_type == AMQP_FRAME_METHOD) RETURN_IF_ERROR(CheckMethod(frame.payload.method));
  return std::optional<amqp_frame_t>(frame);
}

absl::StatusOr<amqp_frame_t> Connection::Expect(uint8_t frame_type) {
  ASSIGN_OR_RETURN(const std::optional<amqp_frame_t> frame, Poll(kResponseTimeout));
  if (!frame) return Check(AMQP_STATUS_TIMEOUT);
  if (frame->frame_type != frame_type) return Check(AMQP_STATUS_UNEXPECTED_STATE);
  return *frame;
}

absl::StatusOr<QueueCounts> Connection::Inspect(const std::string& queue) {
  amqp_maybe_release_buffers(state_);
  const amqp_queue_declare_ok_t* declared =
      amqp_queue_declare(state_, kChannel, ToBytes(queue), /*passive=*/1, /*durable=*/0, /*exclusive=*/0,
                         /*auto_delete=*/0, amqp_empty_table);
  RETURN_IF_ERROR(CheckReplyAndReopen());
  return QueueCounts{declared->message_count, declared->consumer_count};
}

absl::Status Connection::Declare(const std::string& queue, QueueLifetime lifetime, amqp_table_t arguments) {
  amqp_maybe_release_buffers(state_);
  const int durable = lifetime == QueueLifetime::kDurable ? 1 : 0;
  amqp_queue_declare(state_, kChannel, ToBytes(queue), /*passive=*/0, durable, /*exclusive=*/1 - durable,
                     /*auto_delete=*/0, arguments);
  return CheckReplyAndReopen();
}

absl::Status Connection::SendHeartbeat() {
  amqp_frame_t heartbeat{};
  heartbeat.frame_type = AMQP_FRAME_HEARTBEAT;
  return Check(amqp_send_frame(state_, &heartbeat));
}

// The server refuses a method by closing the channel.
absl::Status Connection::CheckReplyAndReopen() {
  absl::Status status = CheckReply();
  if (status.ok() || !open_) return status;
  amqp_channel_close_ok_t closed{};
  RETURN_IF_ERROR(Check(amqp_send_method(state_, kChannel, AMQP_CHANNEL_CLOSE_OK_METHOD, &closed)));
  amqp_channel_open(state_, kChannel);
  RETURN_IF_ERROR(CheckReply());
  return status;
}

absl::Status Connection::Check(int code) {
  if (code == AMQP_STATUS_OK) return absl::OkStatus();
  open_ = false;
  const std::string tls = messages::TakeTlsError();
  return absl::UnavailableError(
      fmt::format("RabbitMQ: {}{}{}", amqp_error_string2(code), tls.empty() ? "" : ": ", tls));
}

absl::Status Connection::CheckReply(const amqp_rpc_reply_t& reply) {
  if (reply.reply_type == AMQP_RESPONSE_NORMAL) return absl::OkStatus();
  if (reply.reply_type == AMQP_RESPONSE_SERVER_EXCEPTION) RETURN_IF_ERROR(CheckMethod(reply.reply));
  return Check(reply.library_error != 0 ? reply.library_error : static_cast<int>(AMQP_STATUS_UNEXPECTED_STATE));
}

absl::Status Connection::CheckMethod(const amqp_method_t& method) {
  if (method.id == AMQP_CONNECTION_CLOSE_METHOD) {
    open_ = false;
    const auto* closed = static_cast<const amqp_connection_close_t*>(method.decoded);
    return absl::UnavailableError(fmt::format("RabbitMQ: {}", ToView(closed->reply_text)));
  }
  if (method.id == AMQP_CHANNEL_CLOSE_METHOD) {
    const auto* closed = static_cast<const amqp_channel_close_t*>(method.decoded);
    const std::string message = fmt::format("RabbitMQ: {}", ToView(closed->reply_text));
    if (closed->reply_code == AMQP_PRECONDITION_FAILED) return absl::FailedPreconditionError(message);
    if (closed->reply_code == AMQP_RESOURCE_LOCKED) return absl::AlreadyExistsError(message);
    return closed->reply_code == AMQP_NOT_FOUND ? absl::NotFoundError(message) : absl::UnavailableError(message);
  }
  if (method.id == AMQP_BASIC_CANCEL_METHOD) {
    return absl::NotFoundError("RabbitMQ cancelled the consumer, because the queue was deleted or its node failed");
  }
  return absl::OkStatus();
}

}  // namespace penstock::relay::amqp
