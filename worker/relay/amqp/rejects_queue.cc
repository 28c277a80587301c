#include "worker/relay/amqp/rejects_queue.h"

#include <vector>

#include "common/clock.h"
#include "common/logging.h"
#include "common/status.h"
#include "worker/relay/amqp/properties.h"

namespace penstock::relay::amqp {
namespace {

// Together they are well below the 30 s after which RabbitMQ disconnects a consumer that does not read.
constexpr absl::Duration kCopyWriteTimeout = absl::Seconds(5);
constexpr absl::Duration kCopyConfirmTimeout = absl::Seconds(15);
// Load balancers drop idle connections silently.
constexpr absl::Duration kCopyIdleMax = absl::Seconds(45);

}  // namespace

// An existing queue is not declared again, because it may have other arguments.
absl::Status RejectsQueue::DeclareIfMissing(Connection& connection) const {
  absl::Status status = connection.Inspect(options_.rejects_queue).status();
  if (absl::IsNotFound(status)) status = connection.Declare(options_.rejects_queue, QueueLifetime::kDurable);
  return Annotate(status, "cannot declare amqp.rejects_queue");
}

void RejectsQueue::Begin(Connection& control, const messages::Message& message, const std::string& encoded_properties) {
  attempting_ = status_.ok() || ElapsedNow() >= retry_at_;
  if (!attempting_) return;
  if (ElapsedNow() - started_at_ > kCopyIdleMax) publisher_.reset();
  started_at_ = ElapsedNow();
  status_ = DeclareIfMissing(control);
  if (status_.ok()) status_ = Connect();
  if (status_.ok()) status_ = SendHeader(message, encoded_properties);
}

void RejectsQueue::Append(std::string_view bytes) {
  if (status_.ok()) status_ = publisher_->Append(bytes);
}

absl::Status RejectsQueue::Finish(const std::function<void()>& keep_alive) {
  if (!attempting_) return status_;
  keep_alive();
  if (status_.ok()) {
    const absl::Duration deadline = ElapsedNow() + kCopyConfirmTimeout;
    const absl::StatusOr<std::vector<absl::Status>> results = publisher_->AwaitConfirms([&] {
      keep_alive();
      return context_.stopping() || publisher_->blocked() || ElapsedNow() > deadline;
    });
    status_ = results.ok() ? results->front() : results.status();
  }
  if (!status_.ok()) {
    publisher_.reset();
    retry_at_ = ElapsedNow() + 9 * (ElapsedNow() - started_at_);  // failures take at most a tenth of the source's time
  }
  return status_;
}

absl::Status RejectsQueue::Connect() {
  if (publisher_ != nullptr && publisher_->IsConnected()) return absl::OkStatus();
  publisher_ = std::make_unique<Publisher>();
  RETURN_IF_ERROR(publisher_->Open(options_.server));
  return publisher_->connection().SetWriteTimeout(kCopyWriteTimeout);
}

absl::Status RejectsQueue::SendHeader(const messages::Message& message, const std::string& encoded_properties) {
  amqp_pool_t pool;
  init_amqp_pool(&pool, 4'096);
  const std::unique_ptr<amqp_pool_t, void (*)(amqp_pool_t*)> pool_owner(&pool, empty_amqp_pool);
  void* decoded = nullptr;
  RETURN_IF_ERROR(publisher_->connection().Check(
      amqp_decode_properties(AMQP_BASIC_CLASS, &pool, ToBytes(encoded_properties), &decoded)));
  auto* properties = static_cast<amqp_basic_properties_t*>(decoded);
  PrepareForRejectsQueue(properties);
  if (const int removed = ShrinkToFrame(properties, publisher_->connection().payload_max()); removed > 0) {
    LogFor("relay").error(
        "the copy of a rejected message lacks headers that exceed RabbitMQ's frame_max source={} origin={} "
        "headers={}",
        context_.name(), message.origin, removed);
  }
  return publisher_->Begin("", options_.rejects_queue, *properties, message.size);
}

}  // namespace penstock::relay::amqp
