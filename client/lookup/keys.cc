#include "client/lookup/keys.h"

#include "client/workflow_spec.h"
#include "common/status_details.h"

namespace penstock::key_lookup {

absl::Status Validate(const std::string& queue, const std::string& unique_key) {
  if (queue.empty()) return InvalidField("queue", "must not be empty");
  if (unique_key.empty()) return InvalidField("unique_key", "must not be empty");
  RETURN_IF_ERROR(RequireUtf8("queue", queue));
  return RequireUtf8("unique_key", unique_key);
}

}  // namespace penstock::key_lookup
