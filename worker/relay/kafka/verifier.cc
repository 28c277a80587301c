#include "worker/relay/kafka/verifier.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/clock.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::relay::kafka {
namespace {

// A topic can be recreated and refilled unnoticed, but librdkafka then pauses for fetch.error.backoff.ms (500).
constexpr absl::Duration kSuspiciousPause = absl::Milliseconds(400);
// Samples find a log that was refilled exactly up to the cursor.
constexpr absl::Duration kSampleInterval = absl::Seconds(10);
constexpr size_t kSampleSize = 4;

}  // namespace

absl::StatusOr<Offsets> Verifier::CheckTopic(const Positions& stored) {
  ASSIGN_OR_RETURN(const int32_t count, topic_.CountPartitions());
  Positions all;
  for (int32_t partition = 0; partition < count; ++partition) all[partition] = {};
  ASSIGN_OR_RETURN(Offsets ends, topic_.Ends(all));
  const auto is_past_end = [&](const auto& entry) {
    return entry.first >= count || entry.second.next > ends[entry.first];
  };
  if (!mismatches_.empty() || std::any_of(stored.begin(), stored.end(), is_past_end)) {
    RETURN_IF_ERROR(CheckAll(stored));
  } else if (ElapsedNow() >= next_sample_) {
    RETURN_IF_ERROR(CheckSome(NextSample(stored), stored));
    next_sample_ = ElapsedNow() + kSampleInterval;
  }
  return ends;
}

absl::Status Verifier::CheckBatch(const Batch& batch, const Positions& stored) {
  if (batch.infos.empty()) return absl::OkStatus();
  if (ElapsedNow() - last_batch_ > kSuspiciousPause) Reset();
  Positions selected;
  for (const RecordInfo& info : batch.infos) {
    if (!verified_.insert(info.partition).second) continue;
    if (const auto found = stored.find(info.partition); found != stored.end() && found->second.next > 0)
      selected.insert(*found);
  }
  RETURN_IF_ERROR(CheckSome(selected, stored));
  last_batch_ = ElapsedNow();  // a slow check must not cause the next one
  return absl::OkStatus();
}

Positions Verifier::NextSample(const Positions& stored) {
  Positions sample;
  auto next = stored.upper_bound(last_sampled_);
  for (size_t i = 0; i < stored.size() && sample.size() < kSampleSize; ++i, ++next) {
    if (next == stored.end()) next = stored.begin();
    if (next->second.last >= 0) sample.insert(*next);
    last_sampled_ = next->first;
  }
  return sample;
}

absl::Status Verifier::CheckSome(const Positions& selected, const Positions& stored) {
  if (selected.empty()) return absl::OkStatus();
  ASSIGN_OR_RETURN(const Positions mismatches, topic_.FindMismatches(selected));
  return mismatches.empty() ? absl::OkStatus() : CheckAll(stored);
}

absl::Status Verifier::CheckAll(const Positions& stored) {
  ASSIGN_OR_RETURN(const int32_t count, topic_.CountPartitions());
  const auto removed = stored.lower_bound(count);
  ASSIGN_OR_RETURN(Positions found, topic_.FindMismatches(Positions(stored.begin(), removed)));
  found.insert(removed, stored.end());
  const bool is_new =
      std::any_of(found.begin(), found.end(), [this](const auto& entry) { return !mismatches_.contains(entry.first); });
  mismatches_ = std::move(found);
  if (mismatches_.empty()) return absl::OkStatus();
  const std::string problem =
      fmt::format("topic {} was recreated or truncated: the cursor no longer matches {} of {} partitions ({})",
                  options_.kafka.topic, mismatches_.size(), stored.size(), DescribePositions(mismatches_));
  if (is_new) context_.ReportGap(problem);
  return absl::FailedPreconditionError(
      fmt::format("{}; to continue, run `penstock source seek {} --queue {}` with `--earliest` if it was recreated, or "
                  "with `--position {}:TIME,...` and the time of the truncation",
                  problem, context_.name(), options_.mapping.queue, mismatches_.begin()->first));
}

}  // namespace penstock::relay::kafka
