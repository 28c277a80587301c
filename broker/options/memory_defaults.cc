#include "broker/options/memory_defaults.h"

#include <algorithm>
#include <string_view>

namespace penstock::broker {

void FitMemoryDefaults(uint64_t cgroup_bytes, const OptionSet& set, BrokerOptions* options) {
  constexpr uint64_t kUnit = 1 << 20;
  constexpr uint64_t kSmallestBudget = 128 * kUnit;
  const auto is_default = [&set](std::string_view path) { return set.Find(path)->origin() == Option::kDefault; };
  const uint64_t usual = options->grpc.memory_max;
  const uint64_t budget = std::max(cgroup_bytes / kUnit / 2 * kUnit, kSmallestBudget);
  if (!is_default("limits.memory") || budget >= usual) return;

  const auto shrink = [&](std::string_view path, uint64_t* bytes, uint64_t least) {
    if (is_default(path)) *bytes = std::min(*bytes, std::max(*bytes * budget / usual / kUnit * kUnit, least));
  };
  shrink("limits.mailbox", &options->mailbox.bytes, options->grpc.receive_message_bytes_max);
  shrink("storage.memtables", &options->storage.memtables, 0);
  shrink("storage.block_cache", &options->storage.block_cache, options->storage.memtables);
  const uint64_t partitions = options->cluster.partitions.size() + 1;
  const uint64_t required = 2 * partitions * (options->mailbox.bytes + options->storage.block_cache);
  options->grpc.memory_max = std::clamp(required, budget, usual);
}

}  // namespace penstock::broker
