#include "worker/typed/handlers.h"

#include "common/status.h"

namespace penstock::internal {

absl::Status DecodeRequestMessage(const TaskContext& context, std::string_view payload, UnknownFields policy,
                                  google::protobuf::Message* request) {
  std::string skipped;
  RETURN_IF_ERROR(DecodeMessage(payload, context.content_type(), request, &skipped));
  const std::string problem = CheckUnknownFields(context, *request, policy, skipped);
  return problem.empty() ? absl::OkStatus() : absl::InvalidArgumentError(problem);
}

absl::Status CheckUnknownJsonField(const TaskContext& context, UnknownFields policy, const std::string& field) {
  if (field.empty() || policy == UnknownFields::kIgnore) return absl::OkStatus();
  const std::string problem = ReportUnknownFields(context, policy, field);
  return problem.empty() ? absl::OkStatus() : absl::InvalidArgumentError(problem);
}

Outcome RejectPayload(const absl::Status& error) {
  return Outcome::Reject({"payload", std::string(NameValue("payload", error).message()), ""});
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
