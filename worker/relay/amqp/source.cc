#include "worker/relay/amqp/source.h"

#include <algorithm>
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
#include "worker/relay/amqp/ownership.h"
#include "worker/relay/amqp/properties.h"
#include "worker/relay/amqp/rejects_queue.h"
#include "worker/relay/health_report.h"
#include "worker/relay/messages/forwarder.h"

namespace penstock::relay::amqp {
namespace {

// How long a queue may deliver nothing although it should.
constexpr absl::Duration kSilenceMax = absl::Seconds(10);
// After a switchover, the URL may lead to another server while the old one still responds.
constexpr absl::Duration kIdleControlMax = absl::Seconds(30);
// How long a consumer without the lock is assumed to be a relay that is being replaced.
constexpr absl::Duration kHandoverMax = absl::Minutes(1);
constexpr absl::Duration kClaimRetryInterval = absl::Minutes(1);
// Longer than the interval between a relay's reports to the broker.
constexpr absl::Duration kConsumerCheckInterval = absl::Seconds(6);

struct Delivery {
  uint64_t tag = 0;
  std::string encoded_properties = {};
  bool set_aside = false;
  bool held = false;  // it could not be copied to the rejects queue, and stays unacknowledged
};

class QueueSource {
 public:
  QueueSource(const SourceOptions& options, SourceContext& context)
      : options_(options), context_(context), forwarder_(context, options.mapping), rejects_(options, context) {}

  absl::Status Run() {
    RETURN_IF_ERROR(consumer_.Open(options_.server, /*heartbeat_seconds=*/60));
    RETURN_IF_ERROR(OpenControl());
    RETURN_IF_ERROR(control_->Inspect(options_.queue).status());
    RETURN_IF_ERROR(RejectSeek());
    RETURN_IF_ERROR(CheckOwner());
    rejects_problem_ = rejects_.DeclareIfMissing(*control_);
    if (!control_->is_open()) return rejects_problem_;
    if (options_.mapping.fifo) RETURN_IF_ERROR(StandBy());
    RETURN_IF_ERROR(Consume());
    absl::Status status = RelayMessages();
    if (absl::IsNotFound(status) || absl::IsNotFound(failure_)) {
      context_.ReportGap(
          fmt::format("RabbitMQ queue {} was deleted or its node failed, so messages may be missing", options_.queue));
    }
    return failure_.ok() ? status : failure_;
  }

 private:
  absl::Status RelayMessages() {
    messages::Forwarder::Callbacks callbacks;
    callbacks.commit = [this](size_t /*begin*/, size_t end, std::vector<NewTask> tasks) {
      return Commit(end, std::move(tasks));
    };
    callbacks.set_aside = [this](size_t index) {
      if (!deliveries_[index].set_aside) {
        rejects_.Begin(*control_, batch_[index], deliveries_[index].encoded_properties);
        rejects_.Append(batch_[index].body);
        FinishCopy(deliveries_[index]);
      }
      return absl::OkStatus();
    };
    // A failure takes effect only after the next commit. Reconnecting earlier would redeliver the messages repeatedly,
    // and a quorum queue drops those that reach its delivery limit.
    callbacks.keep_alive = [this] {
      if (failure_.ok()) failure_ = KeepAlive();
      return absl::OkStatus();
    };
    while (!context_.stopping()) {
      RETURN_IF_ERROR(ReadBatch());
      if (batch_.empty()) {
        RETURN_IF_ERROR(CheckIdle());
        continue;
      }
      RETURN_IF_ERROR(forwarder_.Forward(batch_, callbacks));
      RETURN_IF_ERROR(KeepAlive());
      if (held_by_consumer_ >= options_.prefetch) RETURN_IF_ERROR(ReplaceConsumer());
      plausible_at_ = ElapsedNow();
      reopen_control_at_ = ElapsedNow() + kIdleControlMax;
    }
    return absl::OkStatus();
  }

  // Waits until this relay would be the only consumer. A standby counts as ready; otherwise, a rolling update would
  // never stop the active relay.
  absl::Status StandBy() {
    absl::Duration locked_at = absl::InfiniteDuration();
    for (bool first = true;; first = false) {
      const absl::Status lock = LockQueue(consumer_, options_.queue);
      if (!consumer_.is_open()) return lock;
      if (lock.ok()) locked_at = std::min(locked_at, ElapsedNow());
      lock_problem_ = absl::IsAlreadyExists(lock) ? absl::OkStatus() : lock;
      RETURN_IF_ERROR(RejectSeek());
      RETURN_IF_ERROR(CheckOwner());
      ASSIGN_OR_RETURN(const QueueCounts counts, control_->Inspect(options_.queue));
      if (!absl::IsAlreadyExists(lock) && counts.consumers == 0) return absl::OkStatus();

      if (first) LogFor("relay").info("standing by while the queue has another consumer source={}", context_.name());
      const std::string foreign = fmt::format(
          "another application consumes RabbitMQ queue {}; stop it to let this fifo source start", options_.queue);
      context_.SetWarning(lock.ok() ? foreign : Warning());
      if (ElapsedNow() - locked_at > kHandoverMax) {
        context_.ReportError(ContestedError(foreign));
      } else {
        context_.SetPaused(false);
        context_.ReportUp();
      }
      if (!context_.Sleep(absl::Seconds(2 + RandomFraction()))) return absl::CancelledError("the relay is stopping");
    }
  }

  absl::Status Consume() {
    amqp_basic_qos(consumer_.get(), kChannel, /*prefetch_size=*/0, options_.prefetch, /*global=*/0);
    RETURN_IF_ERROR(consumer_.CheckReply());
    const bool exclusive = options_.mapping.fifo;  // two consumers would reorder the messages of a key
    // 0 is the default priority. Only a stream rejects the argument, and it would skip what arrives during an outage.
    amqp_table_entry_t priority{};
    priority.key = ToBytes("x-priority");
    priority.value.kind = AMQP_FIELD_KIND_I32;
    consumer_tag_ = "penstock-" + RandomHexId();
    held_by_consumer_ = 0;
    plausible_at_ = ElapsedNow();
    amqp_basic_consume(consumer_.get(), kChannel, ToBytes(options_.queue), ToBytes(consumer_tag_), /*no_local=*/0,
                       /*no_ack=*/0, exclusive ? 1 : 0, {1, &priority});
    absl::Status status = consumer_.CheckReply();
    if (absl::StrContains(status.message(), "queue type rabbit_stream_queue")) {
      return absl::FailedPreconditionError("amqp.queue is a stream; use a classic or quorum queue");
    }
    if (!exclusive || !absl::StrContains(status.message(), "in exclusive use")) return status;
    ASSIGN_OR_RETURN(const QueueCounts counts, control_->Inspect(options_.queue));
    if (counts.consumers > 0) return status;
    return absl::FailedPreconditionError(
        "RabbitMQ rejected the exclusive consumer that fifo requires; if this is a classic queue with "
        "x-single-active-consumer, declare it without that argument");
  }

  // The prefetch limit applies per consumer, while unacknowledged messages stay with the channel.
  absl::Status ReplaceConsumer() {
    amqp_basic_cancel(consumer_.get(), kChannel, ToBytes(consumer_tag_));
    RETURN_IF_ERROR(consumer_.CheckReply());
    return Consume();
  }

  absl::Status OpenControl() {
    control_ = std::make_unique<Connection>();
    reopen_control_at_ = ElapsedNow() + kIdleControlMax;
    return control_->Open(options_.server, /*heartbeat_seconds=*/0);
  }

  absl::Status CheckOwner() {
    if (!claim_problem_.ok() && ElapsedNow() < retry_claim_at_) return absl::OkStatus();
    ASSIGN_OR_RETURN(const std::string owner, context_.Owner());
    if (owner.empty()) return absl::OkStatus();
    claim_problem_ = ClaimQueue(*control_, options_.queue, owner);
    retry_claim_at_ = ElapsedNow() + kClaimRetryInterval;
    return IsContested(claim_problem_) || !control_->is_open() ? claim_problem_ : absl::OkStatus();
  }

  absl::Status RejectSeek() {
    absl::StatusOr<SourceCursor> cursor = context_.ReadCursor(options_.mapping.queue);
    if (!cursor.ok() || !cursor->seek) return cursor.status();
    cursor->seek_error = "a RabbitMQ queue cannot seek, because relayed messages are removed from it";
    LogFor("relay").warn("seek rejected source={} error={}", context_.name(), cursor->seek_error);
    return context_.client().AdvanceCursor(*cursor, {}).status();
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
    if (too_large) rejects_.Begin(*control_, message, deliveries_.back().encoded_properties);
    for (uint64_t received = 0; received < message.size;) {
      ASSIGN_OR_RETURN(const amqp_frame_t frame, consumer_.Expect(AMQP_FRAME_BODY));
      const std::string_view fragment = ToView(frame.payload.body_fragment);
      received += fragment.size();
      if (too_large) {
        rejects_.Append(fragment);
      } else {
        message.body += fragment;
      }
    }
    if (too_large) FinishCopy(deliveries_.back());
    return absl::OkStatus();
  }

  void FinishCopy(Delivery& delivery) {
    const absl::Status status = rejects_.Finish([this] { failure_.Update(consumer_.SendHeartbeat()); });
    delivery.set_aside = true;
    delivery.held = !status.ok();
    if (delivery.held || held_ == 0) rejects_problem_ = status;
    if (!delivery.held) return;
    ++held_;
    ++held_by_consumer_;
  }

  absl::Status Commit(size_t end, std::vector<NewTask> tasks) {
    if (!tasks.empty()) RETURN_IF_ERROR(context_.client().EnqueueMany(std::move(tasks)).status());
    const bool multiple = held_ == 0;  // a cumulative acknowledgement would include the held messages
    for (size_t i = multiple ? end - 1 : acknowledged_; i < end; ++i) {
      if (deliveries_[i].held) continue;
      failure_.Update(consumer_.Check(amqp_basic_ack(consumer_.get(), kChannel, deliveries_[i].tag, multiple ? 1 : 0)));
    }
    acknowledged_ = end;
    return failure_.ok() ? absl::OkStatus() : absl::AbortedError(failure_.message());
  }

  // The library sends heartbeats only while it reads, which a paused source does not do.
  absl::Status KeepAlive() {
    if (ElapsedNow() < next_keep_alive_) return absl::OkStatus();
    next_keep_alive_ = ElapsedNow() + absl::Seconds(1);
    RETURN_IF_ERROR(consumer_.SendHeartbeat());
    ASSIGN_OR_RETURN(counts_, control_->Inspect(options_.queue));
    RETURN_IF_ERROR(CheckOwner());
    context_.SetLag(counts_.ready_messages + batch_.size() - acknowledged_, std::nullopt);
    CheckConsumers();
    context_.SetWarning(Warning());
    return absl::OkStatus();
  }

  // AMQP tells only the number of consumers, so it is compared with the number of relays.
  void CheckConsumers() {
    if (counts_.consumers <= 1) {
      checks_with_extra_consumers_ = 0;
    } else if (ElapsedNow() >= check_consumers_at_ && context_.stats().up) {
      const std::optional<size_t> relays = CountRelays(context_.client(), context_.name(), options_.mapping.queue);
      checks_with_extra_consumers_ = relays && counts_.consumers > *relays ? checks_with_extra_consumers_ + 1 : 0;
      check_consumers_at_ = ElapsedNow() + kConsumerCheckInterval;
    }
  }

  // Reports whether a new message would become a task. An error makes the source reconnect.
  absl::Status CheckIdle() {
    if (ElapsedNow() < next_keep_alive_) return absl::OkStatus();
    if (ElapsedNow() >= reopen_control_at_) RETURN_IF_ERROR(OpenControl());
    RETURN_IF_ERROR(KeepAlive());
    // Among several consumers, another may be the single active one.
    if (counts_.consumers > (counts_.ready_messages > 0 ? 1U : 0U)) plausible_at_ = ElapsedNow();
    const bool silent = ElapsedNow() - plausible_at_ > kSilenceMax;
    if (silent && counts_.consumers == 0)
      return BlindError(fmt::format("RabbitMQ queue {} no longer has this relay as a consumer", options_.queue));
    const absl::Status status =
        silent ? BlindError(fmt::format("RabbitMQ queue {} has messages, but delivers none", options_.queue))
               : RejectSeek();
    context_.SetPaused(false);
    if (status.ok()) {
      context_.ReportUp();
    } else {
      context_.ReportError(status);
    }
    return absl::OkStatus();
  }

  // Returns the most urgent warning, if any.
  std::string Warning() const {
    if (held_ > 0) {
      return fmt::format(
          "cannot move rejected messages to {}, so {} stay unacknowledged; fix the cause and restart the relay: {}",
          options_.rejects_queue, held_, ToStd(rejects_problem_.message()));
    }
    if (options_.mapping.fifo && counts_.consumers > 1) {
      return fmt::format(
          "RabbitMQ queue {} has another consumer, which breaks the order unless the queue has "
          "x-single-active-consumer",
          options_.queue);
    }
    if (checks_with_extra_consumers_ > 1) {  // one check can coincide with a restart
      return fmt::format(
          "another application also consumes RabbitMQ queue {}; messages that it receives do not become tasks",
          options_.queue);
    }
    absl::Status problem = rejects_problem_;
    problem.Update(claim_problem_);
    problem.Update(lock_problem_);
    return std::string(problem.message());
  }

  const SourceOptions& options_;
  SourceContext& context_;
  const std::string consumer_id_ = RandomHexId().substr(0, 12);
  messages::Forwarder forwarder_;
  Connection consumer_;
  std::string consumer_tag_;
  // For declarations and the queue length, whose responses must not wait behind deliveries.
  std::unique_ptr<Connection> control_;
  RejectsQueue rejects_;
  std::vector<messages::Message> batch_;
  std::vector<Delivery> deliveries_;  // one per message
  size_t acknowledged_ = 0;
  size_t held_ = 0;
  size_t held_by_consumer_ = 0;  // those that count toward the prefetch limit
  QueueCounts counts_;
  size_t checks_with_extra_consumers_ = 0;  // consecutive
  absl::Duration check_consumers_at_;
  absl::Status failure_;
  absl::Status rejects_problem_;
  absl::Status claim_problem_;
  absl::Status lock_problem_;
  absl::Duration plausible_at_;  // when the deliveries last agreed with the queue's counts
  absl::Duration reopen_control_at_;
  absl::Duration retry_claim_at_;
  absl::Duration next_keep_alive_;
};

}  // namespace

absl::Status RelayQueue(const SourceOptions& options, SourceContext& context) {
  return QueueSource(options, context).Run();
}

}  // namespace penstock::relay::amqp
