#include "broker/sqs/messages/native_view.h"

#include "broker/api/fields.h"
#include "broker/sqs/messages/addresses.h"
#include "broker/sqs/messages/queue_attributes.h"

namespace penstock::broker::sqs {

void ShowSettings(const std::string& base_url, const std::string& account, const QueueView& queue, v1::Queue* out) {
  if (queue.metadata->version == 0) return;
  v1::SqsQueue* shown = out->mutable_sqs();
  sqs_api::Context context;
  context.set_base_url(base_url);
  context.set_account(account);
  if (!base_url.empty()) shown->set_url(QueueUrl(context, queue.name));
  shown->set_fifo(IsFifo(queue.name));
  const QueueAttributes& attributes = queue.metadata->attributes;
  SetDuration(DurationAttribute(attributes, "VisibilityTimeout"), shown->mutable_visibility_timeout());
  SetDuration(DurationAttribute(attributes, "ReceiveMessageWaitTimeSeconds"), shown->mutable_receive_wait());
  const SendRules rules = SendRules::Of(*queue.metadata);
  SetDuration(rules.retention, shown->mutable_message_retention());
  SetDuration(rules.delay, shown->mutable_delay());
  shown->set_max_message_bytes(static_cast<uint32_t>(rules.message_bytes_max));
  shown->set_content_based_deduplication(rules.deduplicate_by_content);
  if (!queue.settings.dead_letter_queue.empty()) shown->set_max_receive_count(queue.settings.retry_policy.max_attempts);
}

}  // namespace penstock::broker::sqs
