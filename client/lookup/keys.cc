#include "client/lookup/keys.h"

#include "client/workflow_spec.h"
#include "common/status_details.h"

namespace penstock::key_lookup {
namespace {

absl::Status BrokerTooOld() {
  return absl::UnimplementedError("the broker cannot find tasks by unique key; upgrade it");
}

}  // namespace

absl::Status Validate(const std::string& queue, const std::string& unique_key) {
  if (queue.empty()) return InvalidField("queue", "must not be empty");
  if (unique_key.empty()) return InvalidField("unique_key", "must not be empty");
  RETURN_IF_ERROR(RequireUtf8("queue", queue));
  return RequireUtf8("unique_key", unique_key);
}

absl::Status ExplainError(const absl::Status& status) {
  const std::string field = FieldOf(status);
  return field == "task_id" || field == "task_ids" || absl::IsUnimplemented(status) ? BrokerTooOld() : status;
}

absl::Status CheckListed(const v1::TaskFilter& filter, const v1::Task& task) {
  const bool matches = filter.unique_key().empty() || filter.unique_key() == task.spec().unique_key().key();
  return matches ? absl::OkStatus() : BrokerTooOld();
}

}  // namespace penstock::key_lookup
