#include "broker/core/tenancy/reserved_headers.h"

#include "broker/core/flows/child_task.h"
#include "broker/model/reserved_headers.h"
#include "broker/storage/records.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::tenancy {

std::string RemoveReservedHeaders(const NewTask& task) {
  v1::TaskSpec spec;
  if (!ParseRecord(task.spec, &spec).ok() || !HasReservedHeader(spec.headers())) return std::string(task.spec);
  for (const std::string_view name : kReservedHeaders) spec.mutable_headers()->erase(std::string(name));
  std::string bytes;
  flows::AppendInOrder(spec, &bytes);
  return bytes;
}

}  // namespace penstock::broker::tenancy
