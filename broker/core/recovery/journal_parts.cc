#include "broker/core/recovery/journal_parts.h"

#include <algorithm>
#include <bitset>

#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

struct PartReader {
  const CoreContext& context;
  TaskId task;
  uint32_t owner;
  JournalParts* parts;

  // Returns the value in its envelope, and appends its key to `parts`.
  absl::StatusOr<std::string> Read(char kind, uint32_t number, std::string_view what) const {
    const std::string& key = parts->keys.emplace_back(context.keys.JournalPart(task, owner, kind, number));
    auto value = context.commit.Get(Family::kTasks, key);
    if (absl::IsNotFound(value.status())) return absl::DataLossError(fmt::format("{} is missing", what));
    if (value.ok()) RETURN_IF_ERROR(OpenValue(key, *value).status());
    return value;
  }

  // Returns the slots of the page that have a result or an error.
  absl::StatusOr<std::bitset<kPageChildren>> ReadResults(uint32_t page, uint32_t chunks) const {
    std::bitset<kPageChildren> slots;
    for (uint32_t i = 0; i < chunks; ++i) {
      ASSIGN_OR_RETURN(const std::string value, Read(kChunkPart, ChunkNumber(page, i), "a chunk of results"));
      ASSIGN_OR_RETURN(const auto chunk, OpenRecord<records::ResultChunkRecord>(parts->keys.back(), value));
      for (const auto& result : chunk.results()) {
        slots.set(result.index() % kPageChildren);
        if (result.large()) RETURN_IF_ERROR(Read(kValuePart, result.index(), "a stored value").status());
      }
    }
    return slots;
  }
};

}  // namespace

absl::Status FindParts(const CoreContext& context, TaskId task, const records::ValueRecord& value,
                       JournalParts* parts) {
  if (value.owner() == 0) return absl::OkStatus();
  return PartReader{context, task, value.owner(), parts}.Read(kValuePart, 0, "a stored value").status();
}

absl::Status FindParts(const CoreContext& context, TaskId task, const StepRecord& step, JournalParts* parts) {
  if (HasOneChild(step) && IsRunning(step))
    parts->unfinished.push_back({TaskId(step.task_id()), IndexOfOnlyChild(step)});
  const PartReader reader{context, task, step.id(), parts};
  uint32_t completed = 0;
  uint32_t failed = 0;
  for (uint32_t first = 0; first < step.children(); first += kPageChildren) {
    ASSIGN_OR_RETURN(const std::string value, reader.Read(kPagePart, first / kPageChildren, "a page of children"));
    ASSIGN_OR_RETURN(const ChildPage page, ChildPage::Decode(parts->keys.back(), value));
    if (page.ids.size() != std::min(kPageChildren, step.children() - first)) {
      return absl::DataLossError(fmt::format("it counts {} children, but its pages disagree", step.children()));
    }
    ASSIGN_OR_RETURN(const auto has_result, reader.ReadResults(first / kPageChildren, page.chunks));
    for (uint32_t slot = 0; slot < page.ids.size(); ++slot) {
      if (page.states[slot] == v1::STEP_STATE_RUNNING) {
        parts->unfinished.push_back({page.ids[slot], first + slot});
        continue;
      }
      if (!has_result[slot]) return absl::DataLossError(fmt::format("the result of child {} is missing", first + slot));
      ++(page.states[slot] == v1::STEP_STATE_COMPLETED ? completed : failed);
    }
  }
  if (completed != step.completed() || failed != step.failed()) {
    return absl::DataLossError(fmt::format("it counts {} completed and {} failed children, but has {} and {}",
                                           step.completed(), step.failed(), completed, failed));
  }
  RETURN_IF_ERROR(FindParts(context, task, step.tasks(), parts));
  return FindParts(context, task, step.value(), parts);
}

}  // namespace penstock::broker::flows
