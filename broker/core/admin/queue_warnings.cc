#include "broker/core/admin/queue_warnings.h"

#include <string>
#include <string_view>

#include "broker/core/warnings/warnings.h"
#include "fmt/format.h"

namespace penstock::broker {

void CheckQueueUpdate(CoreContext& context, const QueueState& queue, const QueueSettings& settings) {
  if (queue.bytes_from == 0) {
    warnings::Clear(context, queue, "uncounted-backlog", "");
  } else if (settings.max_waiting_bytes == 0) {
    warnings::Raise(context, queue, "uncounted-backlog", "", [&] {
      return fmt::format(
          "max_waiting_bytes does not count the {} tasks that were waiting when it was set; also set "
          "max_waiting until they have finished",
          queue.waiting());
    });
  }
}

}  // namespace penstock::broker
