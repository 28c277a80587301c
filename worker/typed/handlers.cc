#include "worker/typed/handlers.h"

#include "common/status.h"

namespace penstock::internal {

absl::Status DecodeRequestMessage(const TaskContext& context, std::string_view payload, UnknownFields policy,
                                  google::protobuf::Message* request) {
  UnknownData unknown;
  RETURN_IF_ERROR(DecodeMessage(payload, context.content_type(), request, &unknown));
  return CheckUnknownData(context, policy, unknown, request);
}

Outcome RejectPayload(const absl::Status& error) {
  HandlerError cause{"payload", std::string(NameValue("payload", error).message()), ""};
  return NeedsUpgradedWorker(error) ? Outcome::Retry(std::move(cause)) : Outcome::Reject(std::move(cause));
}

Outcome CompleteWith(absl::StatusOr<StepValue>&& result) {
  if (result.ok()) return Outcome::Done(std::move(result->data), std::move(result->content_type));
  return Outcome::Reject({"result", std::string(NameValue("result", result.status()).message()), ""});
}

Outcome WrongBatchSize(size_t outcomes, size_t tasks) {
  return Outcome::Retry({"batch",
                         "the batch handler returned " + std::to_string(outcomes) + " outcomes for " +
                             std::to_string(tasks) + " tasks; return one per task",
                         ""});
}

}  // namespace penstock::internal
