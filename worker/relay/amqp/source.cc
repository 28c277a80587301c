#include "worker/relay/amqp/source.h"

#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "common/clock.h"
#include "common/logging.h"
#include "common/random.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/amqp/properties.h"
#include "worker/relay/amqp/publisher.h"
#include "worker/relay/messages/forwarder.h"

namespace penstock::relay::amqp {
namespace {

struct Delivery {
  uint64_t tag = 0;
  std::string encoded_properties = {};
  bool set_aside = false;
};

class QueueSource {
 public:
  QueueSource(const SourceOptions& options, SourceContext& context)
      : options_(options), context_(context), forwarder_(context, options.mapping) {}

  // AlreadyExists: this relay needs the queue for itself, but it has another consumer.
  absl::Status Run() {
    RETURN_IF_ERROR(consumer_.Open(options_.server, /*heartbeat_seconds=*/60));
    RETURN_IF_ERROR(consumer_.Inspect(options_.queue).status());
    RETURN_IF_ERROR(OpenControl());
    RETURN_IF_ERROR(Consume());

    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [this](size_t /*begin*/, size_t end, std::vector<NewTask> tasks) {
      return Commit(end, std::move(tasks));
    };
    callbacks.set_aside = [this](size_t index) {
      return SetAside(index, [this, index] { return control_->Append(batch_[index].body); });
    };
    // A failure takes effect only after the next commit. Reconnecting earlier would redeliver the messages repeatedly,
    // and a quorum queue drops those that reach its delivery limit.
    callbacks.keep_alive = [this] {
      if (failure_.ok()) failure_ = KeepAlive();
      return absl::OkStatus();
    };
    while (!context_.stopping()) {
      RETURN_IF_ERROR(ReadBatch());
      RETURN_IF_ERROR(forwarder_.Forward(batch_, callbacks));
      RETURN_IF_ERROR(KeepAlive());
    }
    return absl::OkStatus();
  }

 private:
  absl::Status Consume() {
    amqp_basic_qos(consumer_.get(), kChannel, /*prefetch_size=*/0, options_.prefetch, /*global=*/0);
    RETURN_IF_ERROR(consumer_.CheckReply());
    const bool exclusive = options_.mapping.fifo;  // two consumers would reorder the messages of a key
    // 0 is the default priority. Only a stream rejects the argument, and it would skip what arrives during an outage.
    amqp_table_entry_t priority{};
    priority.key = ToBytes("x-priority");
    priority.value.kind = AMQP_FIELD_KIND_I32;
    amqp_basic_consume(consumer_.get(), kChannel, ToBytes(options_.queue), amqp_empty_bytes, /*no_local=*/0,
                       /*no_ack=*/0, exclusive ? 1 : 0, {1, &priority});
    absl::Status status = consumer_.CheckReply();
    if (absl::StrContains(status.message(), "queue type rabbit_stream_queue")) {
      return absl::FailedPreconditionError("amqp.queue is a stream; use a classic or quorum queue");
    }
    if (!exclusive || !absl::StrContains(status.message(), "in exclusive use")) return status;
    ASSIGN_OR_RETURN(const QueueCounts counts, control_->connection().Inspect(options_.queue));
    if (counts.consumers > 0) return absl::AlreadyExistsError(status.message());
    return absl::FailedPreconditionError(
        "RabbitMQ rejected the exclusive consumer that fifo requires; if this is a classic queue with "
        "x-single-active-consumer, declare it without that argument");
  }

  // An existing rejects queue is not declared again, because it may have other arguments.
  absl::Status OpenControl() {
    if (control_ != nullptr) return absl::OkStatus();
    auto control = std::make_unique<Publisher>();
    RETURN_IF_ERROR(control->Open(options_.server));
    absl::Status status = control->connection().Inspect(options_.rejects_queue).status();
    if (absl::IsNotFound(status)) {
      control = std::make_unique<Publisher>();
      RETURN_IF_ERROR(control->Open(options_.server));
      amqp_queue_declare(control->connection().get(), kChannel, ToBytes(options_.rejects_queue), /*passive=*/0,
                         /*durable=*/1,
                         /*exclusive=*/0, /*auto_delete=*/0, amqp_empty_table);
      status = control->connection().CheckReply();
    }
    if (status.ok()) control_ = std::move(control);
    return Annotate(status, "cannot declare amqp.rejects_queue");
  }

  absl::Status ReadBatch() {
    batch_.clear();
    deliveries_.clear();
    acknowledged_ = 0;
    for (size_t bytes = 0; bytes < messages::kBatchBytes;) {
      ASSIGN_OR_RETURN(const std::optional<amqp_frame_t> frame,
                       consumer_.Poll(absl::Milliseconds(batch_.empty() ? 100 : 0)));
      if (!frame) break;
      if (frame->frame_type != AMQP_FRAME_METHOD || frame->payload.method.id != AMQP_BASIC_DELIVER_METHOD) {
        return consumer_.Check(AMQP_STATUS_UNEXPECTED_STATE);
      }
      RETURN_IF_ERROR(ReadMessage(*static_cast<const amqp_basic_deliver_t*>(frame->payload.method.decoded)));
      if (deliveries_.back().set_aside) break;
      bytes += batch_.back().Weight() + deliveries_.back().encoded_properties.size();
    }
    return absl::OkStatus();
  }

  absl::Status ReadMessage(const amqp_basic_deliver_t& method) {
    deliveries_.push_back({.tag = method.delivery_tag});
    messages::Message& message = batch_.emplace_back();
    message.origin = fmt::format("amqp:{}/{}-{}", options_.queue, consumer_id_, method.delivery_tag);
    message.key = ToView(method.routing_key);

    ASSIGN_OR_RETURN(const amqp_frame_t header, consumer_.Expect(AMQP_FRAME_HEADER));
    const auto& properties = *static_cast<const amqp_basic_properties_t*>(header.payload.properties.decoded);
    deliveries_.back().encoded_properties = ToView(header.payload.properties.raw);
    message.size = header.payload.properties.body_size;
    if (absl::StatusOr<messages::Headers> headers = ToHeaders(properties); headers.ok()) {
      message.headers = *std::move(headers);
    } else {
      message.problem = std::string(headers.status().message());
    }
    if (const std::string id = MessageId(properties); !id.empty()) message.id = context_.name() + " " + id;

    // A message that is too large is copied frame by frame, and is never in memory as a whole.
    const bool too_large = message.size > options_.mapping.max_message_size;
    const auto read_body = [&]() -> absl::Status {
      for (uint64_t received = 0; received < message.size;) {
        ASSIGN_OR_RETURN(const amqp_frame_t frame, consumer_.Expect(AMQP_FRAME_BODY));
        const std::string_view fragment = ToView(frame.payload.body_fragment);
        received += fragment.size();
        if (too_large) {
          RETURN_IF_ERROR(control_->Append(fragment));
        } else {
          message.body += fragment;
        }
      }
      return absl::OkStatus();
    };
    return too_large ? SetAside(batch_.size() - 1, read_body) : read_body();
  }

  absl::Status SetAside(size_t index, const std::function<absl::Status()>& write_body) {
    if (deliveries_[index].set_aside) return absl::OkStatus();
    const absl::Status status = PublishCopy(index, write_body);
    deliveries_[index].set_aside = status.ok();
    if (!status.ok()) control_.reset();
    return Annotate(status, "cannot move a rejected message to " + options_.rejects_queue);
  }

  absl::Status PublishCopy(size_t index, const std::function<absl::Status()>& write_body) {
    RETURN_IF_ERROR(OpenControl());
    amqp_pool_t pool;
    init_amqp_pool(&pool, 4'096);
    const std::unique_ptr<amqp_pool_t, void (*)(amqp_pool_t*)> pool_owner(&pool, empty_amqp_pool);
    void* decoded = nullptr;
    RETURN_IF_ERROR(control_->connection().Check(
        amqp_decode_properties(AMQP_BASIC_CLASS, &pool, ToBytes(deliveries_[index].encoded_properties), &decoded)));
    auto* properties = static_cast<amqp_basic_properties_t*>(decoded);
    PrepareForRejectsQueue(properties);
    if (const int removed = ShrinkToFrame(properties, control_->connection().payload_max()); removed > 0) {
      LogFor("relay").error(
          "the copy of a rejected message lacks headers that exceed RabbitMQ's frame_max source={} origin={} "
          "headers={}",
          context_.name(), batch_[index].origin, removed);
    }
    RETURN_IF_ERROR(control_->Begin("", options_.rejects_queue, *properties, batch_[index].size));
    RETURN_IF_ERROR(write_body());
    const auto stopping = [this] { return context_.stopping(); };
    ASSIGN_OR_RETURN(const std::vector<absl::Status> results, control_->AwaitConfirms(stopping));
    return results.front();
  }

  absl::Status Commit(size_t end, std::vector<NewTask> tasks) {
    if (!tasks.empty()) RETURN_IF_ERROR(context_.client().EnqueueMany(std::move(tasks)).status());
    failure_.Update(
        consumer_.Check(amqp_basic_ack(consumer_.get(), kChannel, deliveries_[end - 1].tag, /*multiple=*/1)));
    acknowledged_ = end;
    return failure_.ok() ? absl::OkStatus() : absl::AbortedError(failure_.message());
  }

  // The library sends heartbeats only while it reads, which a paused source does not do.
  absl::Status KeepAlive() {
    if (ElapsedNow() < next_keep_alive_) return absl::OkStatus();
    next_keep_alive_ = ElapsedNow() + absl::Seconds(1);
    amqp_frame_t heartbeat{};
    heartbeat.frame_type = AMQP_FRAME_HEARTBEAT;
    RETURN_IF_ERROR(consumer_.Check(amqp_send_frame(consumer_.get(), &heartbeat)));
    RETURN_IF_ERROR(OpenControl());
    ASSIGN_OR_RETURN(const QueueCounts counts, control_->connection().Inspect(options_.queue));
    context_.SetLag(counts.ready_messages + batch_.size() - acknowledged_, std::nullopt);
    return absl::OkStatus();
  }

  const SourceOptions& options_;
  SourceContext& context_;
  const std::string consumer_id_ = RandomHexId().substr(0, 12);
  messages::Forwarder forwarder_;
  Connection consumer_;
  // For rejects and the queue length, whose responses must not wait behind deliveries.
  std::unique_ptr<Publisher> control_;
  std::vector<messages::Message> batch_;
  std::vector<Delivery> deliveries_;  // one per message
  size_t acknowledged_ = 0;
  absl::Status failure_;
  absl::Duration next_keep_alive_;
};

}  // namespace

absl::Status RelayQueue(const SourceOptions& options, SourceContext& context) {
  for (bool standing_by = false;; standing_by = true) {
    const absl::Status status = QueueSource(options, context).Run();
    if (!absl::IsAlreadyExists(status)) return status;
    // A standby counts as ready; otherwise, a rolling update would never stop the active relay.
    if (!standing_by) {
      LogFor("relay").info("standing by while the queue has another consumer source={}", context.name());
    }
    context.ReportUp();
    if (!context.Sleep(absl::Seconds(3))) return absl::OkStatus();
  }
}

}  // namespace penstock::relay::amqp
