#include "broker/cluster/placement/change_check.h"

#include <string>

#include "broker/core/references/queue_references.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

// No release has let these leave their partition. If one is misplaced, the data was written with other patterns.
bool WasAlwaysChecked(references::Kind kind) {
  using enum references::Kind;
  return kind == kEventQueue || kind == kCursor || kind == kSchedule || kind == kThrottle;
}

absl::Status CheckReference(const references::Reference& reference, const PlacementChange& change) {
  const auto reject = [&](const std::string& what) {
    return absl::FailedPreconditionError(fmt::format(
        "{}. Data cannot move between partitions: choose other patterns, or delete it while the brokers run with the "
        "old cluster.partitions{}",
        what,
        change.before || WasAlwaysChecked(reference.kind)
            ? ""
            : ". If this is a restored backup that was made with these patterns, add --anew --accept-loss"));
  };
  if (reference.queue.empty())
    return reject(reference.description + " applies to all queues, but would cover only some");
  const uint8_t target = change.after.Of(reference.queue);
  if (target == change.partition) return absl::OkStatus();
  const bool was_misplaced = change.before && change.before->Of(reference.queue) != change.partition;
  if (was_misplaced && !WasAlwaysChecked(reference.kind) && change.partition < change.after.partitions())
    return absl::OkStatus();
  return reject(fmt::format("{} {} is in partition {}, and would belong to partition {}", reference.description,
                            reference.queue, change.partition, target));
}

}  // namespace

absl::Status CheckPlacement(const StoreReader& snapshot, const PlacementChange& change, const std::stop_token& stop) {
  if (!change.after.divided() && change.partition == 0) return absl::OkStatus();
  const auto check = [&](const references::Reference& reference) { return CheckReference(reference, change); };
  RETURN_IF_ERROR(references::VisitQueues(snapshot, change.partition, check));
  RETURN_IF_ERROR(references::VisitResources(snapshot, change.partition, check));
  return change.before == change.after ? absl::OkStatus()
                                       : references::VisitTasks(snapshot, change.partition, stop, check);
}

std::shared_future<absl::Status> PlacementChecker::Start(const Store& store, uint64_t sequence,
                                                         const PlacementChange& change) {
  if (result_.valid() && sequence == sequence_ && change == change_) return result_;
  sequence_ = sequence;
  change_ = change;
  result_ = std::async(std::launch::async, [&store, change, stop = stop_.get_token()] {
    return CheckPlacement(*store.Snapshot(), change, stop);
  });
  return result_;
}

}  // namespace penstock::broker
