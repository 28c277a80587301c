#include "broker/core/tasks/changed_spec.h"

#include <utility>

#include "broker/storage/payload_preview.h"
#include "broker/storage/records.h"

namespace penstock::broker {
namespace {

void DeleteLargeSpec(CoreContext& context, TaskId task) {
  const auto stored = GetRecord<records::SpecRecord>(context.commit, Family::kTasks, context.keys.Spec(task));
  if (!stored.ok() || stored->omitted_payload_bytes() != 0) {
    context.commit.Delete(Family::kIndex, context.keys.LargeSpec(task));
  }
}

}  // namespace

void PutChangedSpec(CoreContext& context, TaskId task, records::SpecRecord record, bool replaces) {
  SpecPreview preview;
  if (record.spec().size() > context.options.history_value_bytes) preview = CutPayload(record.spec());
  if (!preview.rest.empty()) {
    context.PutBody(Family::kIndex, context.keys.LargeSpec(task), record.spec());
    record.set_omitted_payload_bytes(preview.rest.size());
    record.set_spec(std::move(preview.spec));
  } else if (replaces) {
    DeleteLargeSpec(context, task);
  }
  context.Put(Family::kTasks, context.keys.Spec(task), record);
}

void DeleteChangedSpec(CoreContext& context, TaskId task) {
  DeleteLargeSpec(context, task);
  context.commit.Delete(Family::kTasks, context.keys.Spec(task));
}

}  // namespace penstock::broker
