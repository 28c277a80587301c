#include "common/placement.h"

#include <algorithm>

#include "absl/strings/str_split.h"
#include "common/names.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

// The text stands in every change of etcd's record, and in the trailer of a call.
constexpr size_t kTextBytesMax = 1'000;

absl::Status CheckPattern(const std::string& pattern) {
  if (pattern.find(',') != std::string::npos) {
    return absl::InvalidArgumentError(
        fmt::format("'{}' contains a comma; separate the patterns of one partition with spaces", pattern));
  }
  std::string name = pattern;
  std::replace(name.begin(), name.end(), '*', 'x');
  const std::string problem = ProblemOfName(name);
  if (problem.empty()) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format("'{}' {}; use * as a wildcard", pattern, problem));
}

}  // namespace

absl::StatusOr<Placement> Placement::Make(const std::vector<std::string>& entries) {
  if (entries.size() >= kPartitionsMax) {
    return absl::InvalidArgumentError(
        fmt::format("has {} entries; the maximum is {}", entries.size(), kPartitionsMax - 1));
  }
  Placement placement;
  for (const std::string& entry : entries) {
    std::vector<std::string> patterns = absl::StrSplit(entry, absl::ByAnyChar(" \t\r\n"), absl::SkipEmpty());
    if (patterns.empty()) return absl::InvalidArgumentError("has an entry without a queue");
    for (const std::string& pattern : patterns) {
      RETURN_IF_ERROR(CheckPattern(pattern));
      if (const uint8_t earlier = placement.Of(pattern); earlier != 0) {
        return absl::InvalidArgumentError(fmt::format(
            "'{}' would match no queues, because partition {} matches them first; put the narrower pattern first",
            pattern, earlier));
      }
    }
    // The order within a partition means nothing, and brokers compare their texts.
    std::sort(patterns.begin(), patterns.end());
    placement.patterns_.push_back(std::move(patterns));
  }
  if (placement.text().size() > kTextBytesMax) {
    return absl::InvalidArgumentError(
        fmt::format("is longer than {} characters; use * to match several queues", kTextBytesMax));
  }
  return placement;
}

absl::StatusOr<Placement> Placement::Parse(std::string_view text) {
  return Make(absl::StrSplit(ToAbsl(text), ',', absl::SkipEmpty()));
}

uint8_t Placement::Of(std::string_view queue) const {
  for (size_t partition = 1; partition < patterns_.size(); ++partition) {
    for (const std::string& pattern : patterns_[partition]) {
      if (FitsPattern(pattern, queue)) return static_cast<uint8_t>(partition);
    }
  }
  return 0;
}

std::string Placement::text() const {
  std::string text;
  for (size_t partition = 1; partition < patterns_.size(); ++partition) {
    text += fmt::format("{}{}", partition > 1 ? "," : "", fmt::join(patterns_[partition], " "));
  }
  return text;
}

std::string Placement::WhyApart(std::string_view queue, uint8_t partition) const {
  return fmt::format(
      "{} is in partition {}, but the rest of the request is for partition {}. Use a separate call, worker or throttle "
      "for each partition, or keep these queues in one partition (cluster.partitions)",
      queue, Of(queue), partition);
}

}  // namespace penstock
