#include "broker/api/access/producer_check.h"

#include <memory>
#include <optional>

namespace penstock::broker {

absl::StatusOr<bool> ReadIsProducer(const TaskReader& reader, TaskId task, const std::string& principal) {
  const auto record = GetRecord<records::ProducersRecord>(reader.store(), Family::kIndex,
                                                          reader.keys().Producers(BlockId(task.block())));
  if (absl::IsNotFound(record.status())) return false;
  RETURN_IF_ERROR(record.status());
  for (auto run = record->runs().rbegin(); run != record->runs().rend(); ++run) {
    if (task.slot() >= run->first_slot() && task.slot() < run->first_slot() + run->count())
      return run->principal() == principal;
  }
  return false;
}

void IsProducerOf(ApiContext& context, const std::string& task_id, const std::string& principal,
                  const std::function<void(const absl::StatusOr<bool>&)>& done) {
  const std::optional<TaskId> task = TaskId::Parse(task_id);
  if (!task || principal.empty()) return done(false);
  const absl::Status rejected = context.Read([task, principal, done](std::unique_ptr<TaskReader> reader) {
    done(reader == nullptr ? StoppingError() : ReadIsProducer(*reader, *task, principal));
  });
  if (!rejected.ok()) done(rejected);
}

}  // namespace penstock::broker
