#include "broker/storage/reclaim_plan.h"

#include <algorithm>

namespace penstock::broker {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

// Deletions wait for so long: under load RocksDB writes out more often by itself, and data that are deleted before
// they are written out never become a file.
constexpr absl::Duration kPatience = absl::Seconds(20);
constexpr absl::Duration kPatienceWhenShort = absl::Seconds(2);
// Below this it is not worth six small files; but no deletion waits longer than kPatienceMax.
constexpr uint64_t kWorthFlushing = kMiB;
constexpr absl::Duration kPatienceMax = absl::Minutes(10);
// Opened files, MANIFEST and the like.
constexpr uint64_t kSlack = 4 * kMiB;

// What is read at most for each byte that is freed; more only at this rate.
constexpr uint64_t kPrice = 4;
constexpr uint64_t kPriceWhenShort = 16;
constexpr uint64_t kBytesPerSecond = kMiB;
constexpr uint64_t kBytesPerSecondWhenShort = 16 * kMiB;

constexpr size_t kNeighbours = 8;

struct KeyRange {
  std::string_view begin;
  std::string_view end;  // included
  bool Overlaps(const TableFile& file) const { return file.smallest <= end && begin <= file.largest; }
  void Include(const TableFile& file) {
    begin = std::min<std::string_view>(begin, file.smallest);
    end = std::max<std::string_view>(end, file.largest);
  }
};

int LastLevel(const FamilyFiles& family) {
  int last = 0;
  for (const TableFile& file : family.files) last = std::max(last, file.level);
  return last;
}

// What it costs to rewrite the files in `range`, and what so many deletions in it free.
struct Estimate {
  size_t files = 0;
  bool busy = false;  // one of them is being compacted: the figures will change
  uint64_t bytes = 0;
  uint64_t dead_bytes = 0;
};

Estimate EstimateRewrite(const FamilyFiles& family, const KeyRange& range, uint64_t deletions) {
  Estimate estimate;
  uint64_t puts = 0;
  for (const TableFile& file : family.files) {
    if (!range.Overlaps(file)) continue;
    ++estimate.files;
    estimate.busy = estimate.busy || file.busy;
    estimate.bytes += file.bytes;
    puts += file.entries - std::min(file.entries, file.deletions);
    if (family.first_living && (family.first_living->empty() || file.largest < *family.first_living)) {
      estimate.dead_bytes += file.bytes;
    }
  }
  // The history expires in ranges, but erasure deletes single records.
  const double share = deletions < puts ? static_cast<double>(deletions) / static_cast<double>(puts) : 1;
  estimate.dead_bytes =
      std::max(estimate.dead_bytes, static_cast<uint64_t>(static_cast<double>(estimate.bytes) * share));
  return estimate;
}

// The new files stand beside the old ones until they are complete.
bool HasRoomFor(const Rewrite& rewrite, const DiskState& disk) {
  return rewrite.reads_bytes - std::min(rewrite.reads_bytes, rewrite.frees_bytes) <= disk.free_bytes / 2;
}

// One for each file that deletes something in another, if there is room for it; the files of level 0, which overlap, go
// together.
std::vector<Rewrite> FindRewrites(const FamilyFiles& family, const DiskState& disk) {
  const int last = LastLevel(family);
  std::vector<Rewrite> rewrites;
  const auto add = [&](const KeyRange& range, uint64_t deletions) {
    const Estimate estimate = EstimateRewrite(family, range, deletions);
    // What a file deletes stands in others.
    if (estimate.files < 2 || estimate.busy) return;
    const Rewrite rewrite = {std::string(range.begin), std::string(range.end), false, false,
                             estimate.bytes,           estimate.dead_bytes};
    if (HasRoomFor(rewrite, disk)) rewrites.push_back(rewrite);
  };
  std::optional<KeyRange> newest;
  uint64_t deletions = 0;
  for (const TableFile& file : family.files) {
    if (file.deletions == 0) continue;
    if (file.level == 0) {
      if (!newest) newest = KeyRange{file.smallest, file.largest};
      newest->Include(file);
      deletions += file.deletions;
    } else if (file.level < last) {
      add({file.smallest, file.largest}, file.deletions);
    }
  }
  const size_t deeper = rewrites.size();
  if (newest) add(*newest, deletions);
  // One key is enough to take level 0 one level down. There its deletions are judged file by file.
  if (rewrites.size() > deeper && !family.first_living && rewrites.back().reads_bytes > family.level_bytes) {
    rewrites.back().end = rewrites.back().begin;
    rewrites.back().only_level_0 = true;
  }
  return rewrites;
}

}  // namespace

bool IsTimeToFlush(const BufferedData& buffered, const DiskState& disk) {
  // The reserve counts as room: logs that nearly fill the disk go only with a flush, and no other write may come.
  const uint64_t needed = buffered.memory_bytes + kSlack;
  if (buffered.deletions == 0 || disk.free_bytes < needed - std::min(needed, disk.reserve_bytes)) return false;
  if (buffered.frees < kWorthFlushing) return buffered.waited >= kPatienceMax;
  return buffered.waited >= (disk.is_short ? kPatienceWhenShort : kPatience);
}

uint64_t DeadBytes(const FamilyFiles& family, const DiskState& disk) {
  uint64_t dead = 0;
  for (const Rewrite& rewrite : FindRewrites(family, disk)) dead += rewrite.frees_bytes;
  uint64_t bytes = 0;
  for (const TableFile& file : family.files) bytes += file.bytes;
  return std::min(dead, bytes);
}

uint64_t BytesDeletedBy(const FamilyFiles& family, uint64_t deletions) {
  if (family.files.empty()) return 0;
  KeyRange all{family.files.front().smallest, family.files.front().largest};
  for (const TableFile& file : family.files) all.Include(file);
  return EstimateRewrite(family, all, deletions).dead_bytes;
}

std::optional<Rewrite> FindDeadData(const FamilyFiles& family, const DiskState& disk) {
  const std::vector<Rewrite> rewrites = FindRewrites(family, disk);
  const auto value = [](const Rewrite& of) {
    return static_cast<double>(of.frees_bytes) / static_cast<double>(std::max<uint64_t>(of.reads_bytes, 1));
  };
  const auto best = std::max_element(rewrites.begin(), rewrites.end(),
                                     [&](const Rewrite& a, const Rewrite& b) { return value(a) < value(b); });
  if (best == rewrites.end()) return std::nullopt;
  return *best;
}

bool IsWorthIt(const Rewrite& rewrite, absl::Duration waited, const DiskState& disk) {
  if (!HasRoomFor(rewrite, disk)) return false;
  if (!disk.is_short && waited < kPatience) return false;
  const uint64_t price = disk.is_short ? kPriceWhenShort : kPrice;
  const double rate = disk.is_short ? kBytesPerSecondWhenShort : kBytesPerSecond;
  return rewrite.reads_bytes / price < rewrite.frees_bytes ||
         static_cast<double>(rewrite.reads_bytes) <= absl::ToDoubleSeconds(waited) * rate;
}

absl::Duration WaitUsedBy(const Rewrite& rewrite) {
  if (rewrite.only_level_0) return absl::ZeroDuration();
  const uint64_t written = rewrite.reads_bytes - std::min(rewrite.reads_bytes, rewrite.frees_bytes);
  return absl::Seconds(static_cast<double>(written) / kBytesPerSecond);
}

std::optional<Rewrite> FindSmallNeighbours(const FamilyFiles& family) {
  const int last = LastLevel(family);
  if (last == 0) return std::nullopt;  // RocksDB counts those itself
  std::vector<const TableFile*> files;
  for (const TableFile& file : family.files) {
    if (file.level == last) files.push_back(&file);
  }
  std::sort(files.begin(), files.end(), [](const auto* a, const auto* b) { return a->smallest < b->smallest; });
  for (size_t first = 0; first < files.size(); ++first) {
    uint64_t bytes = 0;
    uint64_t largest = 0;
    size_t end = first;
    for (; end < files.size() && !files[end]->busy && bytes + files[end]->bytes <= family.file_bytes; ++end) {
      bytes += files[end]->bytes;
      largest = std::max(largest, files[end]->bytes);
    }
    const bool many = end - first >= kNeighbours || bytes >= family.file_bytes / 2;
    if (end - first < 2 || !many || largest * 4 > bytes) continue;
    Rewrite merge;
    merge.begin = files[first]->smallest;
    merge.end = files[end - 1]->largest;
    merge.merges = true;
    merge.reads_bytes = bytes;
    return merge;
  }
  return std::nullopt;
}

bool HasRoom(uint64_t free_bytes, uint64_t watermark, uint64_t dead_bytes) {
  return free_bytes >= watermark || (free_bytes >= watermark / 2 && dead_bytes >= watermark - free_bytes);
}

}  // namespace penstock::broker
