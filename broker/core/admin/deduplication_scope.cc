#include "broker/core/admin/deduplication_scope.h"

#include <string_view>

#include "broker/storage/records.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock::broker {
namespace {

constexpr char kScopeAttribute[] = "DeduplicationScope";
constexpr char kScopePerGroup[] = "messageGroup";

bool ChangesScope(const QueueMetadata& current, const QueueMetadataChange& change) {
  const auto wanted = change.attributes.find(kScopeAttribute);
  if (wanted == change.attributes.end()) return false;
  const auto stored = current.attributes.find(kScopeAttribute);
  const bool is_per_group = stored != current.attributes.end() && stored->second == kScopePerGroup;
  return is_per_group != (wanted->second == kScopePerGroup);
}

}  // namespace

absl::Status CheckDeduplicationScope(CoreContext& context, Lifecycle& lifecycle, const QueueState& queue,
                                     const QueueCommand& command) {
  if (command.metadata == nullptr || !ChangesScope(*queue.metadata, *command.metadata)) return absl::OkStatus();
  absl::Status status;
  const auto visit = [&](std::string_view key, std::string_view value) {
    const auto unique = OpenRecord<records::UniqueRecord>(key, value);
    if (!unique.ok()) {
      status = unique.status();
    } else if (unique->until() > context.now.wall && lifecycle.IsHeld(*unique)) {
      status = InvalidField(kScopeAttribute,
                            "cannot change while a deduplication interval is open, because repeated messages would be "
                            "delivered again; stop sending for 5 minutes, and retry");
    }
    return status.ok();
  };
  RETURN_IF_ERROR(context.commit.Scan(Family::kIndex, context.keys.Unique(queue.id, ""),
                                      context.keys.Unique(QueueId(queue.id.value() + 1), ""), visit));
  return status;
}

}  // namespace penstock::broker
