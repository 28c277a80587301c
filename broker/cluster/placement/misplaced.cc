#include "broker/cluster/placement/misplaced.h"

#include "broker/core/references/queue_references.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

std::vector<std::string> FindMisplacedQueues(const StoreReader& store, const Placement& placement, uint8_t partition) {
  constexpr size_t kShownMax = 10;
  std::vector<std::string> problems;
  if (!placement.divided()) return problems;
  // kMisplacedPhrase (broker/api/access/withhold_cluster.h) in both messages hides them from other teams.
  const absl::Status status = references::VisitQueues(store, partition, [&](const references::Reference& reference) {
    const uint8_t owner = placement.Of(reference.queue);
    if (owner == partition || problems.size() == kShownMax) return absl::OkStatus();
    if (reference.kind == references::Kind::kQueue) {
      problems.push_back(fmt::format(
          "queue {0} is misplaced: it is stored in partition {1} but belongs to partition {2}, so no worker receives "
          "its tasks. Correct cluster.partitions, or run: penstock queue delete {0} --partition {1}",
          reference.queue, partition, owner));
    } else {
      problems.push_back(fmt::format(
          "{} {} belongs to partition {}, so it receives nothing. Choose another with penstock queue update",
          reference.description, reference.queue, owner));
    }
    return absl::OkStatus();
  });
  if (!status.ok()) problems.push_back(fmt::format("cannot check for misplaced queues: {}", ToStd(status.message())));
  return problems;
}

}  // namespace penstock::broker
