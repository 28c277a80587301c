#include "broker/core/state/id_salts.h"

#include <iterator>
#include <string_view>

#include "broker/core/state/checkpoint.h"
#include "common/status.h"

namespace penstock::broker {

absl::Status RestoreIdSalts(CoreContext& context, const StoreReader& store) {
  const auto restore = [&context](std::string_view key, std::string_view value) -> absl::Status {
    ASSIGN_OR_RETURN(const records::IdSaltRecord record, OpenRecord<records::IdSaltRecord>(key, value));
    context.id_salts[Decoder(key.substr(2)).Big64()] = record.salt();
    return absl::OkStatus();
  };
  return ScanEach(store, Family::kMeta, context.keys.First('z'), context.keys.Past('z'), restore);
}

void BeginIdSalt(CoreContext& context, BlockId first) {
  if (context.options.id_salt == 0) return;
  // Starts that enqueued nothing, as in a crash loop, leave no record.
  auto unused = context.id_salts.lower_bound(context.state.next().block);
  while (unused != context.id_salts.end()) {
    context.commit.Delete(Family::kMeta, context.keys.IdSalt(BlockId(unused->first)));
    unused = context.id_salts.erase(unused);
  }
  records::IdSaltRecord record;
  record.set_salt(context.options.id_salt);
  context.Put(Family::kMeta, context.keys.IdSalt(first), record);
  context.id_salts[first.value()] = record.salt();
}

uint64_t IdSaltOf(const CoreContext& context, TaskId task) {
  const auto later = context.id_salts.upper_bound(task.block());
  return later == context.id_salts.begin() ? 0 : std::prev(later)->second;
}

}  // namespace penstock::broker
