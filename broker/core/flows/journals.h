#ifndef PENSTOCK_BROKER_CORE_FLOWS_JOURNALS_H_
#define PENSTOCK_BROKER_CORE_FLOWS_JOURNALS_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/node_hash_map.h"
#include "broker/core/flows/graph.h"
#include "broker/core/state/core_context.h"
#include "penstock/internal/v1/journal.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker::flows {

// The kinds of Keys::JournalPart. Pages sort first, so the cleanup cancels children before it deletes results.
inline constexpr char kPagePart = 'A';    // a ChildPageRecord, by page
inline constexpr char kChunkPart = 'C';   // a ResultChunkRecord, by ChunkNumber
inline constexpr char kSignalPart = 'G';  // a JournalRecord.Signal, by id
inline constexpr char kStepPart = 'S';    // a StepRecord, by position
inline constexpr char kValuePart = 'V';   // raw data, by the child's index, or 0
inline uint32_t ChunkNumber(uint32_t page, uint32_t chunk) { return page << 22 | chunk; }
// A larger value has its own key, so that it is written only once.
inline constexpr size_t kInlineValueBytes = 512;
inline constexpr size_t kPreviewBytes = 200;
// The start of a value, without splitting a UTF-8 character.
std::string_view PreviewOf(std::string_view data);

// The error type of a step whose data or child was lost to corruption.
inline constexpr std::string_view kDataLossError = "data loss";

// ParentLink::index of a deferred task, which can be redriven without its parent.
inline constexpr uint32_t kDeferredIndex = kMaxChildren;

using records::StepRecord;
inline bool IsPending(const StepRecord& step) { return step.state() == v1::STEP_STATE_PENDING; }
inline bool IsRunning(const StepRecord& step) { return step.state() == v1::STEP_STATE_RUNNING; }
inline bool HasEnded(const StepRecord& step) { return step.state() >= v1::STEP_STATE_COMPLETED; }
inline bool IsMap(const StepRecord& step) { return step.kind() == v1::STEP_KIND_MAP; }
inline bool IsCase(const StepRecord& step) { return step.select_id() != 0; }
inline bool IsSignalWait(const StepRecord& step) { return IsRunning(step) && step.kind() == v1::STEP_KIND_SIGNAL; }
inline bool IsDeferred(const StepRecord& step) { return step.kind() == v1::STEP_KIND_DEFER; }
inline bool IsRegistered(const StepRecord& step) { return IsDeferred(step) && step.state() == v1::STEP_STATE_SKIPPED; }
// A `run` step of which only the origin is stored.
inline bool IsPlaceholder(const StepRecord& step) {
  return step.kind() == v1::STEP_KIND_RUN && step.start_time() == 0 && step.has_after_sequence();
}
inline bool HasOneChild(const StepRecord& step) { return step.kind() == v1::STEP_KIND_CALL || IsDeferred(step); }
inline uint32_t IndexOfOnlyChild(const StepRecord& step) { return IsDeferred(step) ? kDeferredIndex : 0; }
inline uint32_t UnfinishedChildren(const StepRecord& map) { return map.children() - map.completed() - map.failed(); }
// A running fan-out that will fail. The failures before a retry do not count, because those children run again.
inline bool IsDoomed(const StepRecord& map) {
  return map.broken() ||
         (!map.cancelling() && map.next_offset() == map.children() && map.failed() > map.max_failures());
}

// Whether a replay of a durable handler must call the step. It also holds between runs, before failures are forgotten.
bool IsRequired(const StepRecord& step);

// A decoded ChildPageRecord.
struct ChildPage {
  std::vector<TaskId> ids;
  std::string states;
  uint32_t chunks = 0;
  records::ResultChunkRecord ended;  // in this batch
  bool stored = false;
  std::set<uint32_t> retrying = {};  // positions in this page

  static absl::StatusOr<ChildPage> Decode(std::string_view key, std::string_view value);
  records::ChildPageRecord Encode() const;
};

// What a workflow's task says. It cannot change once the workflow has steps.
struct Definition {
  v1::TaskSpec spec;  // without the payload, unless it is a graph
  std::optional<Graph> graph;
  uint8_t depth = 0;
  uint32_t precedence = 0;  // with which it was enqueued
  size_t bytes = 0;         // in memory, about
};

// The first results of a completed fan-out, as an unclosed JSON array.
struct Join {
  std::string array = "[";
  uint32_t count = 0;
};

// Why a dead workflow can be retried only from a named step.
struct Compensation {
  TaskId workflow = {};  // empty: there is no such reason
  std::string refusal = {};
};

// A workflow in memory.
struct Flow {
  TaskId id;
  records::JournalRecord journal;
  std::unique_ptr<const Definition> definition;              // loaded by Env::Define
  std::map<std::pair<uint32_t, uint32_t>, ChildPage> pages;  // changed in this batch, by step id and number
  bool finishing = false;                                    // its children have ended, and it is ending now
  std::string summary;                                       // if it completed in this batch
  std::string retained_values;                               // likewise
  std::map<uint32_t, Join> joins;                            // of large fan-outs, by step id
  bool joining = false;                    // a join continues in a later batch, so this must stay in memory
  const StepRecord* retry_from = nullptr;  // during RetryWorkflow
  // While it is dead: the result of searching it and its descendants, which each of its dead children needs.
  std::optional<Compensation> compensation;
  // The timeouts of the run with this token, once it has stored a step.
  FencingToken timed_run;
  Span run_timeout = 0;
  Time life_end = kNever;

  // For Journals:
  bool stored = false;
  bool used = false;
  bool changed = false;
  bool published = false;
  size_t bytes = 0;
  std::vector<size_t> step_digests;  // of the steps that have their own keys, as stored

  uint32_t NewId() {
    journal.set_last_id(journal.last_id() + 1);
    return journal.last_id();
  }
  // Appends a pending step.
  StepRecord* AddStep(const std::string& name, v1::StepKind kind);
  StepRecord* FindStep(std::string_view name);
  StepRecord* FindStep(uint32_t step_id);
  const StepRecord* FindStep(uint32_t step_id) const;
  bool AllStepsEnded() const;
};

// Whether the workflow is ending because of its own life timeout, or that of an ancestor.
inline bool HasTimedOut(const Flow& flow) {
  const records::JournalRecord::Ending& ending = flow.journal.ending();
  return ending.ancestor_timed_out() || static_cast<DeadReason>(ending.dead_reason()) == DeadReason::kTimedOut;
}

// A write-back cache of journals: each is written at most once per batch. Pointers stay valid until Flush.
class Journals {
 public:
  explicit Journals(CoreContext& context) : context_(context) {}

  // Returns an empty journal if none is stored.
  absl::StatusOr<Flow*> Load(TaskId task);
  // The same without reading, for a task that is known to have none.
  Flow* Create(TaskId task) { return Use(task, &flows_[task]); }
  void Changed(Flow* flow);
  void Flush();
  // Makes the journal readable outside the core once this batch is committed. That of a watched task always is.
  void Publish(TaskId task);
  void set_is_watched(std::function<bool(TaskId)> is_watched) { is_watched_ = std::move(is_watched); }
  // Writes the changed pages ahead of Flush, which invalidates pointers to them.
  void WritePages(Flow* flow);

  // The page of the child with this index, or of the next child.
  absl::StatusOr<ChildPage*> ChangePage(Flow* flow, const StepRecord& map, uint32_t index);
  absl::StatusOr<ChildPage> ReadPage(const Flow& flow, const StepRecord& map, uint32_t index) const;

  void SetValue(Flow* flow, std::string_view data, std::string_view content_type, records::ValueRecord* value);
  absl::StatusOr<std::string> ReadValue(const Flow& flow, const records::ValueRecord& value) const;
  absl::StatusOr<std::string> ReadLargeValue(const Flow& flow, uint32_t owner, uint32_t index) const;

 private:
  Flow* Use(TaskId task, Flow* flow);
  void Write(Flow* flow);
  void PutYoung(const std::string& key, const google::protobuf::MessageLite& record, bool is_new);

  CoreContext& context_;
  absl::node_hash_map<TaskId, Flow> flows_;
  std::vector<Flow*> used_;  // in this batch
  size_t bytes_ = 0;
  std::function<bool(TaskId)> is_watched_ = [](TaskId) { return false; };
};

}  // namespace penstock::broker::flows

#endif  // PENSTOCK_BROKER_CORE_FLOWS_JOURNALS_H_
