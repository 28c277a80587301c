#include "broker/api/search/block_window.h"

#include <algorithm>

#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker::search {
namespace {

constexpr size_t kSeekCost = 32;

// Scans backward, and raises the window's first block if it stops early. `block_of` gets a key without its partition.
absl::Status ScanBlocks(
    const StoreReader& store, Family family, const std::string& begin, const std::string& end,
    uint64_t (*block_of)(std::string_view key),
    absl::FunctionRef<absl::Status(std::string_view key, std::string_view value, BlockParts& parts)> visit,
    size_t scan_cost, BlockWindow* window) {
  window->cost += kSeekCost;
  const size_t cost_max = window->cost + scan_cost;
  uint64_t previous = 0;
  absl::Status status;
  RETURN_IF_ERROR(store.ScanBackward(family, begin, end, [&](std::string_view key, std::string_view value) {
    const uint64_t block = block_of(key.substr(1));
    if (window->cost >= cost_max && block != previous) {
      window->first = block + 1;
      return false;
    }
    previous = block;
    window->cost += CostOfValue(value.size());
    status = SkipUnreadable(visit(key, value, window->blocks[block]));
    return status.ok();
  }));
  return status;
}

absl::Status AddRecord(std::string_view key, std::string_view value, BlockParts& parts) {
  Decoder decoder(key.substr(1));
  const TaskId task(decoder.Big64());
  if (decoder.rest() != "R") return absl::OkStatus();
  ASSIGN_OR_RETURN(const records::TaskRecord record, OpenRecord<records::TaskRecord>(key, value));
  parts.records.push_back({task, static_cast<State>(record.state()), QueueId(record.queue_id()),
                           LaneId(record.lane_id()), record.create_time(), TypeId(record.type_id()), record.fifo(),
                           record.lane_name()});
  return absl::OkStatus();
}

absl::Status AddFinishes(std::string_view key, std::string_view value, BlockParts& parts) {
  ASSIGN_OR_RETURN(parts.finishes, OpenValue(key, value));
  return absl::OkStatus();
}

absl::Status AddBlock(std::string_view key, std::string_view value, BlockParts& parts) {
  ASSIGN_OR_RETURN(const std::string_view body, OpenValue(key, value));
  ASSIGN_OR_RETURN(parts.block, TaskBlock::Parse(std::string(body)));
  return absl::OkStatus();
}

}  // namespace

absl::Status SkipUnreadable(const absl::Status& status) {
  if (absl::IsDataLoss(status))
    LogFor("api").error("search skipped corrupt data error=\"{}\"", ToStd(status.message()));
  return absl::IsDataLoss(status) || absl::IsNotFound(status) ? absl::OkStatus() : status;
}

absl::StatusOr<BlockWindow> ReadBlockWindow(const TaskReader& reader, const RecentBlocksReply& core,
                                            const BlockRange& range, Sources sources, size_t scan_cost) {
  const Keys& keys = reader.keys();
  const uint64_t last = range.last;
  BlockWindow window = {std::max(core.first, range.first)};
  const auto is_inside = [&](uint64_t block) { return window.first <= block && block <= last; };
  for (const TaskSnapshot& task : core.running) {
    if (is_inside(task.task.block())) window.blocks[task.task.block()].running.push_back(&task);
  }
  for (auto& [id, parts] : window.blocks) std::ranges::sort(parts.running, std::greater(), &TaskSnapshot::task);
  for (const RecentBlocksReply::Block& block : core.blocks) {
    if (!is_inside(block.id)) continue;
    BlockParts& parts = window.blocks[block.id];
    parts.finished = &block.finished;
    if (sources.history) parts.finishes = block.finishes;
  }
  if (sources.history) {
    RETURN_IF_ERROR(ScanBlocks(
        reader.store(), Family::kIndex, keys.Finishes(BlockId(window.first)), keys.Finishes(BlockId(last + 1)),
        [](std::string_view key) { return Decoder(key.substr(1)).Big64(); }, AddFinishes, scan_cost, &window));
  }
  if (sources.records) {
    RETURN_IF_ERROR(ScanBlocks(
        reader.store(), Family::kTasks, keys.TaskRecord(TaskId(keys.partition(), window.first, 0)),
        keys.TaskRecord(TaskId(keys.partition(), last, TaskId::kSlotsMax - 1)) + '\0',
        [](std::string_view key) { return TaskId(Decoder(key).Big64()).block(); }, AddRecord, scan_cost, &window));
  }
  if (sources.blocks && !range.scan) {
    for (uint64_t id = window.first; id <= last; ++id) {
      BlockParts& parts = window.blocks[id];
      parts.unread = parts.finishes.empty();  // otherwise it is deleted, or the core has named it
    }
  } else if (sources.blocks) {
    const std::string begin = keys.Block(BlockId(window.first));
    const std::string end = keys.Block(BlockId(last + 1));
    // A backward scan reads the neighbors of an empty range. Every restart leaves such a range.
    bool has_blocks = !range.may_be_empty;
    const auto note = [&has_blocks](std::string_view, std::string_view) { return !(has_blocks = true); };
    if (!has_blocks) RETURN_IF_ERROR(reader.store().Scan(Family::kBlocks, begin, end, note));
    if (has_blocks) {
      RETURN_IF_ERROR(ScanBlocks(
          reader.store(), Family::kBlocks, begin, end, [](std::string_view key) { return Decoder(key).Big64(); },
          AddBlock, scan_cost, &window));
    }
  }
  window.blocks.erase(window.blocks.upper_bound(window.first), window.blocks.end());
  return window;
}

}  // namespace penstock::broker::search
