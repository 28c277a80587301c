#ifndef PENSTOCK_WORKER_RELAY_AMQP_REJECTS_QUEUE_H_
#define PENSTOCK_WORKER_RELAY_AMQP_REJECTS_QUEUE_H_

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "worker/relay/amqp/config.h"
#include "worker/relay/amqp/publisher.h"
#include "worker/relay/messages/message.h"

namespace penstock::relay::amqp {

// Copies invalid messages to amqp.rejects_queue. It has its own connection, which a resource alarm may block.
// Only Finish reports a failure, so that the caller reads the entire message in any case.
class RejectsQueue {
 public:
  RejectsQueue(const SourceOptions& options, const SourceContext& context) : options_(options), context_(context) {}

  absl::Status DeclareIfMissing(Connection& connection) const;

  void Begin(Connection& control, const messages::Message& message, const std::string& encoded_properties);
  void Append(std::string_view bytes);
  // Returns OK if the copy is stored. Calls `keep_alive` while it waits.
  absl::Status Finish(const std::function<void()>& keep_alive);

 private:
  absl::Status Connect();
  absl::Status SendHeader(const messages::Message& message, const std::string& encoded_properties);

  const SourceOptions& options_;
  const SourceContext& context_;
  std::unique_ptr<Publisher> publisher_;
  absl::Status status_;  // of the latest attempt
  absl::Duration started_at_;
  absl::Duration retry_at_;
  bool attempting_ = false;
};

}  // namespace penstock::relay::amqp

#endif  // PENSTOCK_WORKER_RELAY_AMQP_REJECTS_QUEUE_H_
