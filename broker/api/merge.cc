#include "broker/api/merge.h"

#include "fmt/format.h"

namespace penstock::broker {

absl::Status AllAnswered(const PartAnswers& answers) {
  for (size_t partition = 0; partition < answers.size(); ++partition) {
    const absl::Status& status = answers[partition].status;
    RETURN_IF_ERROR(absl::IsUnavailable(status) ? Annotate(status, fmt::format("partition {}", partition)) : status);
  }
  return absl::OkStatus();
}

absl::Status MergeEmpty(const google::protobuf::Message&, const PartAnswers& answers, const ApiLimits&,
                        google::protobuf::Message* response) {
  if (response->GetDescriptor()->field_count() > 0) {
    return absl::InternalError(fmt::format("{} has fields and needs its own merge function", response->GetTypeName()));
  }
  PartAnswers tolerated = answers;
  bool found = false;
  for (PartAnswer& answer : tolerated) {
    found |= answer.status.ok();
    if (absl::IsNotFound(answer.status)) answer.status = absl::OkStatus();
  }
  const absl::Status failure = AllAnswered(tolerated);
  RETURN_IF_ERROR(found ? Annotate(failure, "applied in only some partitions; retry the call to complete it")
                        : failure);
  return found ? absl::OkStatus() : answers.front().status;
}

}  // namespace penstock::broker
