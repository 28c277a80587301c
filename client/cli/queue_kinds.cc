#include "client/cli/queue_kinds.h"

#include "absl/strings/str_join.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {

std::string QueueKindText(const v1::Queue& queue) {
  if (queue.dead_letter_sources().empty()) return queue.has_sqs() ? "SQS" : "";
  return queue.has_sqs() ? "SQS dead-letter queue" : "dead-letter queue";
}

void AddQueueKindFacts(const v1::Queue& queue, Facts* facts) {
  facts->Add("kind", QueueKindText(queue));
  facts->Add("sources", Printable(absl::StrJoin(queue.dead_letter_sources(), ", ")));
  if (queue.stats().dead_lettered() > 0) {
    facts->Add("redrive", fmt::format("{} dead-lettered: penstock dead redrive -q {} --all",
                                      CountOf(queue.stats().dead_lettered(), "task"), queue.name()));
  }
  if (!queue.has_sqs()) return;
  const v1::SqsQueue& sqs = queue.sqs();
  const auto text = [](const google::protobuf::Duration& duration) {
    return penstock::FormatDuration(FromProto(duration));
  };
  facts->Add("URL", sqs.url().empty() ? "none; this broker has no SQS port (sqs.address)" : Printable(sqs.url()));
  if (sqs.fifo())
    facts->Add("FIFO", sqs.content_based_deduplication() ? "deduplicated by content" : "deduplicated by ID");
  facts->Add("messages", fmt::format("retention {}, delay {}, at most {}", text(sqs.message_retention()),
                                     text(sqs.delay()), FormatSize(sqs.max_message_bytes())));
  facts->Add(
      "receives",
      fmt::format(
          "visibility timeout {}, wait time {}, {}", text(sqs.visibility_timeout()), text(sqs.receive_wait()),
          sqs.max_receive_count() == 0 ? "unlimited" : fmt::format("at most {} per message", sqs.max_receive_count())));
}

}  // namespace penstock::cli
