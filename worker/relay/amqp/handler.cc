#include "worker/relay/amqp/handler.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/clock.h"
#include "common/mutex.h"
#include "common/status.h"
#include "worker/relay/amqp/publisher.h"
#include "worker/relay/messages/outgoing.h"

namespace penstock::relay::amqp {
namespace {

// Load balancers drop idle connections silently.
constexpr absl::Duration kIdleMax = absl::Seconds(45);

Outcome ToOutcome(const absl::Status& status) {
  return status.ok() ? Outcome::Done() : Outcome::Retry({"amqp", std::string(status.message()), ""});
}

// Batches take turns on one connection.
class TaskPublisher {
 public:
  explicit TaskPublisher(PublishOptions options) : options_(std::move(options)) {}

  std::vector<Outcome> Publish(std::span<const RawBatchTask> tasks) {
    std::vector<Outcome> outcomes;
    MutexLock lock(mu_);
    PublishLocked(tasks, &outcomes);
    return outcomes;
  }

 private:
  void PublishLocked(std::span<const RawBatchTask> tasks, std::vector<Outcome>* outcomes)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const absl::StatusOr<std::vector<absl::Status>> results = SendBatchLocked(tasks);
    last_use_ = ElapsedNow();
    if (results.ok()) {
      for (const absl::Status& result : *results) outcomes->push_back(ToOutcome(result));
      return;
    }
    publisher_.reset();
    if (tasks.size() > 1 && absl::IsFailedPrecondition(results.status())) {
      // One message that is too large closes the channel. It must not use up the attempts of the others.
      for (size_t i = 0; i < tasks.size(); ++i) PublishLocked(tasks.subspan(i, 1), outcomes);
    } else {
      outcomes->insert(outcomes->end(), tasks.size(), ToOutcome(results.status()));
    }
  }

  absl::StatusOr<std::vector<absl::Status>> SendBatchLocked(std::span<const RawBatchTask> tasks)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_) {
    const auto cancelled = [tasks] {
      return std::all_of(tasks.begin(), tasks.end(), [](const RawBatchTask& task) { return task.context.cancelled(); });
    };
    if (cancelled()) return absl::CancelledError("the task was cancelled before it was published");
    if (publisher_ == nullptr || ElapsedNow() - last_use_ > kIdleMax || !publisher_->IsConnected()) {
      publisher_ = std::make_unique<Publisher>();
      RETURN_IF_ERROR(publisher_->Open(options_.server));
    }
    for (const RawBatchTask& task : tasks) RETURN_IF_ERROR(Send(task, *publisher_));
    return publisher_->AwaitConfirms(cancelled);
  }

  absl::Status Send(const RawBatchTask& task, Publisher& publisher) const {
    const messages::Headers headers = messages::OutgoingHeaders(task.context, options_.headers);
    std::vector<amqp_table_entry_t> entries;
    for (const auto& [name, value] : headers) {
      amqp_table_entry_t& entry = entries.emplace_back();
      entry.key = ToBytes(name);
      entry.value.kind = AMQP_FIELD_KIND_UTF8;
      entry.value.value.bytes = ToBytes(value);
    }
    const std::string id = messages::MessageIdOf(task.context);
    amqp_basic_properties_t properties{};
    properties._flags = AMQP_BASIC_HEADERS_FLAG | AMQP_BASIC_MESSAGE_ID_FLAG | AMQP_BASIC_TYPE_FLAG;
    if (!task.context.content_type().empty()) properties._flags |= AMQP_BASIC_CONTENT_TYPE_FLAG;
    properties.headers = {static_cast<int>(entries.size()), entries.data()};
    properties.message_id = ToBytes(id);
    properties.type = ToBytes(task.context.type());
    properties.content_type = ToBytes(task.context.content_type());
    RETURN_IF_ERROR(publisher.Begin(options_.exchange, options_.routing_key, properties, task.payload.size()));
    return publisher.Append(task.payload);
  }

  const PublishOptions options_;
  Mutex mu_;
  std::unique_ptr<Publisher> publisher_ ABSL_GUARDED_BY(mu_);
  absl::Duration last_use_ ABSL_GUARDED_BY(mu_);
};

}  // namespace

RawBatchHandler MakeHandler(const PublishOptions& options) {
  const auto publisher = std::make_shared<TaskPublisher>(options);
  return messages::RejectingFiles(
      "RabbitMQ", [publisher](std::span<const RawBatchTask> tasks) { return publisher->Publish(tasks); });
}

}  // namespace penstock::relay::amqp
