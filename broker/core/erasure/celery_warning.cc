#include "broker/core/erasure/celery_warning.h"

#include "broker/core/warnings/warnings.h"
#include "broker/storage/records.h"
#include "common/status.h"
#include "fmt/format.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::erasure {
namespace {

// The two forms that penstock.celery writes.
bool IsCeleryMessage(const v1::TaskSpec& spec) {
  return spec.headers().contains("celery") || spec.content_type() == "application/x-celery-message";
}

}  // namespace

absl::Status DeleteWithWarning(CoreContext& context, Lifecycle& lifecycle, TaskId id) {
  const auto task = lifecycle.Load(id);
  v1::TaskSpec spec;
  const bool waits =
      task.ok() && task->block != nullptr && !(task->record && IsFinal(static_cast<State>(task->record->state())));
  const bool is_awaited = waits && ParseRecord(task->spec(), &spec).ok() && IsCeleryMessage(spec);
  RETURN_IF_ERROR(lifecycle.Delete(id));  // also reports a task that cannot be loaded
  if (!is_awaited) return absl::OkStatus();
  warnings::Raise(context, *context.state.FindQueue(task->lane.queue), "deleted-celery-task", spec.type(), [&] {
    return fmt::format(
        "the Celery task {} was deleted before it ran, so its result stays pending and its chord never ends; cancel "
        "waiting tasks instead",
        id.ToString());
  });
  return absl::OkStatus();
}

}  // namespace penstock::broker::erasure
