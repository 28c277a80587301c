#include "worker/relay/amqp/publisher.h"

#include <algorithm>

#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "worker/relay/amqp/properties.h"

namespace penstock::relay::amqp {

absl::Status Publisher::Open(const messages::EndpointOptions& options) {
  RETURN_IF_ERROR(connection_.Open(options, /*heartbeat_seconds=*/0));
  amqp_confirm_select(connection_.get(), kChannel);
  return connection_.CheckReply();
}

bool Publisher::IsConnected() {
  const absl::StatusOr<std::optional<amqp_frame_t>> frame = connection_.Poll(absl::ZeroDuration());
  return frame.ok() && !frame->has_value();
}

absl::Status Publisher::Begin(const std::string& exchange, const std::string& routing_key,
                              amqp_basic_properties_t properties, uint64_t size) {
  properties._flags |= AMQP_BASIC_DELIVERY_MODE_FLAG;
  properties.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  if (!FitsFrame(properties, connection_.payload_max())) {
    return absl::FailedPreconditionError("the headers exceed RabbitMQ's frame_max");
  }
  pending_.push_back({.message_id = MessageId(properties)});
  amqp_basic_publish_t method{};
  method.exchange = ToBytes(exchange);
  method.routing_key = ToBytes(routing_key);
  method.mandatory = 1;
  RETURN_IF_ERROR(connection_.Check(amqp_send_method(connection_.get(), kChannel, AMQP_BASIC_PUBLISH_METHOD, &method)));

  amqp_frame_t frame{};
  frame.frame_type = AMQP_FRAME_HEADER;
  frame.channel = kChannel;
  frame.payload.properties.class_id = AMQP_BASIC_CLASS;
  frame.payload.properties.body_size = size;
  frame.payload.properties.decoded = &properties;
  return connection_.Check(amqp_send_frame(connection_.get(), &frame));
}

absl::Status Publisher::Append(std::string_view bytes) {
  constexpr size_t kFragmentMax = 128 << 10;
  const size_t fragment_max = std::min(connection_.payload_max(), kFragmentMax);
  for (size_t sent = 0; sent < bytes.size(); sent += fragment_max) {
    amqp_frame_t frame{};
    frame.frame_type = AMQP_FRAME_BODY;
    frame.channel = kChannel;
    frame.payload.body_fragment = ToBytes(bytes.substr(sent, fragment_max));
    RETURN_IF_ERROR(connection_.Check(amqp_send_frame(connection_.get(), &frame)));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::vector<absl::Status>> Publisher::AwaitConfirms(const std::function<bool()>& cancelled) {
  std::vector<absl::Status> results;
  absl::Duration deadline = ElapsedNow() + kResponseTimeout;
  for (const Pending& message : pending_) {
    while (!message.confirmed) {
      ASSIGN_OR_RETURN(const std::optional<amqp_frame_t> frame, connection_.Poll(absl::Milliseconds(100)));
      if (frame) {
        deadline = ElapsedNow() + kResponseTimeout;
        // Other frames are the bodies of returned messages.
        if (frame->frame_type == AMQP_FRAME_METHOD) RETURN_IF_ERROR(OnMethod(frame->payload.method));
      } else if (cancelled() || (!blocked_ && ElapsedNow() > deadline)) {
        return absl::UnavailableError("RabbitMQ did not confirm the message in time");
      }
    }
    results.push_back(message.status);
  }
  first_tag_ += pending_.size();
  pending_.clear();
  return results;
}

absl::Status Publisher::OnMethod(const amqp_method_t& method) {
  if (method.id == AMQP_BASIC_ACK_METHOD) {
    const auto* ack = static_cast<const amqp_basic_ack_t*>(method.decoded);
    Confirm(ack->delivery_tag, ack->multiple != 0, absl::OkStatus());
  } else if (method.id == AMQP_BASIC_NACK_METHOD) {
    const auto* nack = static_cast<const amqp_basic_nack_t*>(method.decoded);
    Confirm(nack->delivery_tag, nack->multiple != 0,
            absl::UnavailableError("RabbitMQ rejected the message; its queue is full or has failed"));
  } else if (method.id == AMQP_BASIC_RETURN_METHOD) {
    // An unroutable message is returned without its tag, and then acknowledged.
    ASSIGN_OR_RETURN(const amqp_frame_t header, connection_.Expect(AMQP_FRAME_HEADER));
    const std::string id = MessageId(*static_cast<const amqp_basic_properties_t*>(header.payload.properties.decoded));
    for (Pending& message : pending_) {
      if (message.message_id == id) message.status = absl::NotFoundError("RabbitMQ has no queue for the routing key");
    }
  } else if (method.id == AMQP_CONNECTION_BLOCKED_METHOD) {
    blocked_ = true;
    LogFor("relay").warn("RabbitMQ blocks publishing reason={}",
                         ToView(static_cast<const amqp_connection_blocked_t*>(method.decoded)->reason));
  } else if (method.id == AMQP_CONNECTION_UNBLOCKED_METHOD) {
    blocked_ = false;
  }
  return absl::OkStatus();
}

void Publisher::Confirm(uint64_t tag, bool multiple, const absl::Status& status) {
  for (uint64_t next = std::max(multiple ? first_tag_ : tag, first_tag_);
       next <= tag && next - first_tag_ < pending_.size(); ++next) {
    Pending& message = pending_[next - first_tag_];
    if (!message.confirmed) message.status.Update(status);
    message.confirmed = true;
  }
}

}  // namespace penstock::relay::amqp
