#include "worker/relay/kafka/seek.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "worker/relay/kafka/consumer.h"

namespace penstock::relay::kafka {
namespace {

class SeekResolver {
 public:
  SeekResolver(const SourceOptions& options, Topic& topic) : options_(options), topic_(topic) {}

  absl::StatusOr<Positions> Resolve(const SeekTarget& target, const Positions& current) {
    ASSIGN_OR_RETURN(count_, topic_.CountPartitions());
    Positions all;
    for (int32_t partition = 0; partition < count_; ++partition) all[partition] = {};
    // Before the ends, so that the offsets of a running group are not after them.
    ASSIGN_OR_RETURN(const Commits commits, ReadGroup(target));
    ASSIGN_OR_RETURN(begins_, topic_.Begins(all));
    ASSIGN_OR_RETURN(ends_, topic_.Ends(all));
    ASSIGN_OR_RETURN(Offsets offsets, OffsetsOf(target, commits));
    if (current.empty()) offsets.merge(Offsets(options_.start == "latest" ? ends_ : begins_));
    ASSIGN_OR_RETURN(Positions positions, topic_.PositionsAt(offsets));
    positions.insert(current.begin(), current.lower_bound(count_));
    return positions;
  }

 private:
  static int64_t ToTimestamp(absl::Time time) { return std::max<int64_t>(absl::ToUnixMillis(time), 0); }

  absl::StatusOr<Offsets> OffsetsOf(const SeekTarget& target, const Commits& commits) {
    switch (target.kind) {
      case SeekTarget::Kind::kEarliest:
        return begins_;
      case SeekTarget::Kind::kLatest:
        return ends_;
      case SeekTarget::Kind::kTime:
        return AtTimes(FillOffsets(ends_, ToTimestamp(target.time)));
      case SeekTarget::Kind::kPosition:
        return Parse(target.text);
      case SeekTarget::Kind::kGroup:
        break;
    }
    Offsets offsets;
    for (const auto& [partition, commit] : commits) {
      // An offset before the beginning stays, so that the source reports the gap.
      if (commit.offset > ends_.at(partition)) return OutOfRange(partition, commit.offset);
      offsets[partition] = commit.offset;
    }
    return offsets;
  }

  absl::StatusOr<Offsets> AtTimes(Offsets timestamps) {
    ASSIGN_OR_RETURN(Offsets offsets, topic_.Resolve(std::move(timestamps)));
    for (auto& [partition, offset] : offsets) {
      if (offset < 0) offset = ends_.at(partition);
    }
    return offsets;
  }

  absl::StatusOr<Offsets> Parse(const std::string& text) {
    const auto invalid = [] {
      return absl::InvalidArgumentError(
          "invalid position; expected PARTITION:OFFSET[,...] with each partition at most once, where OFFSET is a "
          "number, earliest, latest or an RFC 3339 time");
    };
    const std::vector<std::string> items = absl::StrSplit(text, absl::ByAnyChar(", "), absl::SkipEmpty());
    Offsets offsets;
    Offsets timestamps;
    for (const std::string& item : items) {
      const size_t colon = item.find(':');
      int32_t partition = 0;
      if (colon == std::string::npos || !absl::SimpleAtoi(item.substr(0, colon), &partition)) return invalid();
      if (!ends_.contains(partition)) {
        return absl::InvalidArgumentError(
            fmt::format("topic {} has no partition {}; expected 0 to {}", options_.kafka.topic, partition, count_ - 1));
      }
      const std::string value = item.substr(colon + 1);
      int64_t offset = 0;
      absl::Time time;
      if (value == "earliest" || value == "latest") {
        offsets[partition] = (value == "latest" ? ends_ : begins_).at(partition);
      } else if (absl::SimpleAtoi(value, &offset)) {
        if (offset < begins_.at(partition) || offset > ends_.at(partition)) return OutOfRange(partition, offset);
        offsets[partition] = offset;
      } else if (absl::ParseTime(absl::RFC3339_full, value, &time, nullptr)) {
        timestamps[partition] = ToTimestamp(time);
      } else {
        return invalid();
      }
    }
    ASSIGN_OR_RETURN(Offsets at_times, AtTimes(std::move(timestamps)));
    offsets.merge(at_times);
    if (items.empty() || offsets.size() != items.size()) return invalid();
    return offsets;
  }

  // Empty for other targets than a group.
  absl::StatusOr<Commits> ReadGroup(const SeekTarget& target) const {
    if (target.kind != SeekTarget::Kind::kGroup) return Commits();
    Consumer group(options_);
    RETURN_IF_ERROR(group.Open(target.text));
    const absl::StatusOr<bool> active = group.HasReaders();
    if (active.value_or(false)) {
      return absl::FailedPreconditionError(fmt::format(
          "consumer group {} is still reading topic {}, so records would be processed twice; stop its consumers",
          target.text, options_.kafka.topic));
    }
    ASSIGN_OR_RETURN(Commits commits, group.ReadCommits(count_));
    if (commits.empty()) {
      return absl::NotFoundError(fmt::format("consumer group {} has no offsets for topic {}; check the group's name",
                                             target.text, options_.kafka.topic));
    }
    if (!active.ok()) {
      LogFor("relay").warn("cannot check that the consumer group has stopped group={} error={}", target.text,
                           ToStd(active.status().message()));
    }
    if (std::ssize(commits) < count_) {
      LogFor("relay").warn("the consumer group has no offset for some partitions group={} partitions={}", target.text,
                           count_ - std::ssize(commits));
    }
    return commits;
  }

  absl::Status OutOfRange(int32_t partition, int64_t offset) const {
    return absl::OutOfRangeError(fmt::format("partition {} has no offset {}; expected {} to {}", partition, offset,
                                             begins_.at(partition), ends_.at(partition)));
  }

  const SourceOptions& options_;
  Topic& topic_;
  int32_t count_ = 0;
  Offsets begins_;
  Offsets ends_;
};

}  // namespace

absl::StatusOr<Positions> ResolveSeek(const SeekTarget& target, const Positions& current, const SourceOptions& options,
                                      Topic& topic) {
  return SeekResolver(options, topic).Resolve(target, current);
}

SeekTarget StartOf(const SourceOptions& options) {
  if (!options.start_group.empty()) return {.kind = SeekTarget::Kind::kGroup, .text = options.start_group};
  return {.kind = options.start == "latest" ? SeekTarget::Kind::kLatest : SeekTarget::Kind::kEarliest};
}

}  // namespace penstock::relay::kafka
