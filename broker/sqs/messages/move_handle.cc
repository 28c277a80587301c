#include "broker/sqs/messages/move_handle.h"

#include "absl/strings/escaping.h"
#include "broker/sqs/messages/json_document.h"
#include "common/name_hash.h"
#include "common/task_id.h"
#include "common/text.h"

namespace penstock::broker::sqs {

MoveHandle MoveHandle::Decode(std::string_view text) {
  std::string decoded;
  if (!absl::Base64Unescape(ToAbsl(text), &decoded)) return {};
  const nlohmann::json json = ParseJsonObject(decoded);
  return {StringMember(json, "taskId"), StringMember(json, "sourceArn")};
}

std::string MoveHandle::Encode() const {
  return absl::Base64Escape(PrintJson({{"taskId", task_id}, {"sourceArn", source_arn}}));
}

std::string MoveTaskId(std::string_view job_id) { return TaskId(NameHash(job_id)).ToUuid(); }

}  // namespace penstock::broker::sqs
