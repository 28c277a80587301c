#include "broker/core/flows/journals.h"

#include <algorithm>

#include "broker/core/flows/journal_entries.h"

namespace penstock::broker::flows {
namespace {

// A step that a library has stored to record a race with a native timer.
bool IsRaceMarker(std::string_view name) {
  return name.starts_with("(lost race ") || name.starts_with("(native timer ") || name.ends_with(" (lost race)");
}

}  // namespace

bool IsRequired(const StepRecord& step) {
  if (IsCase(step) || step.kind() == v1::STEP_KIND_CALLBACK) return false;
  if (step.kind() != v1::STEP_KIND_RUN) return !IsPending(step);
  if (!HasEnded(step)) return step.once_token() != 0;
  if (step.state() == v1::STEP_STATE_COMPLETED) return !IsRaceMarker(step.name());
  return step.state() == v1::STEP_STATE_FAILED && (step.handled() || step.attempts() > 0 || step.failure_token() == 0);
}

std::string_view PreviewOf(std::string_view data) {
  if (data.size() <= kPreviewBytes) return data;
  size_t size = kPreviewBytes;
  while (size > kPreviewBytes - 3 && (static_cast<unsigned char>(data[size]) & 0xC0) == 0x80) --size;
  return data.substr(0, size);
}

absl::StatusOr<ChildPage> ChildPage::Decode(std::string_view key, std::string_view value) {
  ASSIGN_OR_RETURN(const records::ChildPageRecord record, OpenRecord<records::ChildPageRecord>(key, value));
  ChildPage page{{}, record.states(), record.chunks(), {}, true};
  uint64_t id = 0;
  for (const int64_t delta : record.id_deltas()) page.ids.emplace_back(id += static_cast<uint64_t>(delta));
  page.retrying.insert(record.retrying().begin(), record.retrying().end());
  if (page.ids.size() != page.states.size() || (!page.retrying.empty() && *page.retrying.rbegin() >= page.ids.size())) {
    return absl::DataLossError("a page of children is corrupt");
  }
  return page;
}

records::ChildPageRecord ChildPage::Encode() const {
  records::ChildPageRecord record;
  uint64_t previous = 0;
  for (const TaskId id : ids)
    record.add_id_deltas(static_cast<int64_t>(id.value() - std::exchange(previous, id.value())));
  record.set_states(states);
  record.set_chunks(chunks);
  record.mutable_retrying()->Add(retrying.begin(), retrying.end());
  return record;
}

StepRecord* Flow::AddStep(const std::string& name, v1::StepKind kind) {
  StepRecord* step = journal.add_steps();
  step->set_id(NewId());
  step->set_name(name);
  step->set_kind(kind);
  step->set_state(v1::STEP_STATE_PENDING);
  return step;
}

StepRecord* Flow::FindStep(std::string_view name) {
  for (StepRecord& step : *journal.mutable_steps()) {
    if (step.name() == name) return &step;
  }
  return nullptr;
}

StepRecord* Flow::FindStep(uint32_t step_id) {
  for (StepRecord& step : *journal.mutable_steps()) {
    if (step.id() == step_id) return &step;
  }
  return nullptr;
}

const StepRecord* Flow::FindStep(uint32_t step_id) const {
  for (const StepRecord& step : journal.steps()) {
    if (step.id() == step_id) return &step;
  }
  return nullptr;
}

bool Flow::AllStepsEnded() const { return std::all_of(journal.steps().begin(), journal.steps().end(), HasEnded); }

Flow* Journals::Use(TaskId task, Flow* flow) {
  flow->id = task;
  if (!std::exchange(flow->used, true)) used_.push_back(flow);
  return flow;
}

absl::StatusOr<Flow*> Journals::Load(TaskId task) {
  if (const auto cached = flows_.find(task); cached != flows_.end()) return Use(task, &cached->second);
  auto journal = GetRecord<records::JournalRecord>(context_.commit, Family::kTasks, context_.keys.Journal(task));
  if (absl::IsNotFound(journal.status())) return Create(task);
  RETURN_IF_ERROR(journal.status());
  RETURN_IF_ERROR(ReadEntries(context_, task, &*journal));
  Flow* flow = Create(task);
  flow->journal = *std::move(journal);
  flow->stored = true;
  RememberEntries(flow);
  return flow;
}

void Journals::Changed(Flow* flow) {
  flow->changed = true;
  if (const QueueState* queue = context_.state.FindQueue(QueueId(flow->journal.queue_id()))) context_.Promise(*queue);
}

void Journals::PutYoung(const std::string& key, const google::protobuf::MessageLite& record, bool is_new) {
  context_.PutUntil(context_.now.wall, Family::kTasks, key, record.SerializeAsString(), is_new);
}

void Journals::WritePages(Flow* flow) {
  for (auto& [position, page] : flow->pages) {
    const auto [owner, number] = position;
    if (page.ids.empty()) continue;
    if (!page.ended.results().empty()) {
      PutYoung(context_.keys.JournalPart(flow->id, owner, kChunkPart, ChunkNumber(number, page.chunks++)), page.ended,
               true);
    }
    PutYoung(context_.keys.JournalPart(flow->id, owner, kPagePart, number), page.Encode(), !page.stored);
  }
  flow->pages.clear();
}

void Journals::Write(Flow* flow) {
  WritePages(flow);
  const bool keep =
      !flow->journal.discarded() || !flow->journal.garbage().empty() || !flow->journal.forwarded().empty();
  const bool stored = std::exchange(flow->stored, keep);
  if (keep) {
    // If every running step has a deadline, the journal is unlikely to change before the first of them.
    Time next_change = flow->AllStepsEnded() ? context_.now.wall : kNever;
    for (const StepRecord& step : flow->journal.steps()) {
      if (IsRunning(step)) next_change = std::min(next_change, std::max<Time>(step.wake_time(), context_.now.wall));
    }
    context_.PutUntil(next_change, Family::kTasks, context_.keys.Journal(flow->id), WriteEntries(context_, flow),
                      !stored);
  } else if (stored) {
    context_.commit.Delete(Family::kTasks, context_.keys.Journal(flow->id));
  }
}

void Journals::Publish(TaskId task) {
  context_.commit.Settle(Family::kTasks, context_.keys.Journal(task));
  if (const auto cached = flows_.find(task); cached != flows_.end()) Use(task, &cached->second)->published = true;
}

void Journals::Flush() {
  for (Flow* flow : used_) {
    flow->used = false;
    const bool published = std::exchange(flow->published, false);
    if (std::exchange(flow->changed, false)) {
      Write(flow);
      if (published || is_watched_(flow->id)) context_.commit.Settle(Family::kTasks, context_.keys.Journal(flow->id));
    }
    bytes_ -= flow->bytes;
    if (!flow->stored || flow->journal.steps().empty()) {
      flows_.erase(TaskId(flow->id));
      continue;
    }
    const size_t entries = flow->journal.steps().size() + flow->journal.signals().size();
    flow->bytes = sizeof(Flow) + entries * (sizeof(StepRecord) + kInlineValueBytes) +
                  (flow->definition ? flow->definition->bytes : 0);
    for (const auto& [step, join] : flow->joins) flow->bytes += join.array.size();
    bytes_ += flow->bytes;
  }
  used_.clear();
  if (bytes_ <= context_.options.journal_cache_bytes) return;
  absl::erase_if(flows_, [](const auto& entry) { return !entry.second.joining; });
  bytes_ = 0;
  for (const auto& [task, flow] : flows_) bytes_ += flow.bytes;
}

absl::StatusOr<ChildPage> Journals::ReadPage(const Flow& flow, const StepRecord& map, uint32_t index) const {
  const uint32_t number = index / kPageChildren;
  if (const auto changed = flow.pages.find({map.id(), number}); changed != flow.pages.end()) return changed->second;
  if (number * kPageChildren >= map.children()) return ChildPage();
  const std::string key = context_.keys.JournalPart(flow.id, map.id(), kPagePart, number);
  const auto value = context_.commit.Get(Family::kTasks, key);
  if (absl::IsNotFound(value.status())) return absl::DataLossError("a page of children is missing");
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(ChildPage page, ChildPage::Decode(key, *value));
  if (page.ids.size() != std::min(kPageChildren, map.children() - number * kPageChildren)) {
    return absl::DataLossError("a page of children does not match its journal");
  }
  return page;
}

absl::StatusOr<ChildPage*> Journals::ChangePage(Flow* flow, const StepRecord& map, uint32_t index) {
  const std::pair position(map.id(), index / kPageChildren);
  if (const auto changed = flow->pages.find(position); changed != flow->pages.end()) return &changed->second;
  ASSIGN_OR_RETURN(ChildPage page, ReadPage(*flow, map, index));
  Changed(flow);
  return &flow->pages.emplace(position, std::move(page)).first->second;
}

void Journals::SetValue(Flow* flow, std::string_view data, std::string_view content_type, records::ValueRecord* value) {
  if (!content_type.empty()) value->set_content_type(std::string(content_type));
  if (data.size() > kInlineValueBytes) {
    value->set_owner(flow->NewId());
    value->set_size(static_cast<uint32_t>(data.size()));
    value->set_preview(std::string(PreviewOf(data)));
    context_.PutUntil(context_.now.wall, Family::kTasks,
                      context_.keys.JournalPart(flow->id, value->owner(), kValuePart, 0), data, /*is_new=*/true);
  } else if (!data.empty()) {
    value->set_data(std::string(data));
  }
}

absl::StatusOr<std::string> Journals::ReadValue(const Flow& flow, const records::ValueRecord& value) const {
  if (value.owner() == 0) return value.data();
  return ReadLargeValue(flow, value.owner(), 0);
}

absl::StatusOr<std::string> Journals::ReadLargeValue(const Flow& flow, uint32_t owner, uint32_t index) const {
  const std::string key = context_.keys.JournalPart(flow.id, owner, kValuePart, index);
  const auto value = context_.commit.Get(Family::kTasks, key);
  if (absl::IsNotFound(value.status())) return absl::DataLossError("a stored result is missing");
  RETURN_IF_ERROR(value.status());
  ASSIGN_OR_RETURN(const std::string_view data, OpenValue(key, *value));
  return std::string(data);
}

}  // namespace penstock::broker::flows
