#include "broker/core/tenancy/reserved_headers.h"

#include "broker/core/flows/child_task.h"
#include "broker/core/warnings/warnings.h"
#include "broker/model/reserved_headers.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::tenancy {

std::string RemoveReservedHeaders(CoreContext& context, const QueueState& queue, const NewTask& task) {
  v1::TaskSpec spec;
  if (!ParseRecord(task.spec, &spec).ok() || !HasReservedHeader(spec.headers())) return std::string(task.spec);
  for (const std::string_view name : kReservedHeaders) {
    if (spec.mutable_headers()->erase(std::string(name)) == 0) continue;
    warnings::Raise(context, queue, "reserved-header", name, [&] {
      return fmt::format(
          "the header {} was removed from a new task of type {}, because only the broker sets it; omit it, or pass its "
          "value under another name",
          name, task.type);
    });
  }
  std::string bytes;
  flows::AppendInOrder(spec, &bytes);
  return bytes;
}

}  // namespace penstock::broker::tenancy
