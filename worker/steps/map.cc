#include "worker/steps/map.h"

#include <zlib.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/steps/step_call.h"
#include "worker/task_context.h"

namespace penstock {
namespace steps {
namespace {

constexpr int kPageTasksMax = 1'000;
constexpr size_t kPageBytesMax = 2 << 20;
constexpr size_t kTaskOverheadBytes = 16;  // its tag, length and fingerprint

size_t PageBytesMax(const Connection& connection) {
  return std::min(kPageBytesMax, connection.message_bytes_max() / 2);
}

// The items of a map. Its first page is read before the replay gate: an error in it stores nothing, so a replay has to
// get that error again while the stored steps that followed are uncalled.
class ItemReader {
 public:
  ItemReader(const TaskSource& next, Connection& connection) : next_(next), connection_(connection) {}

  // Reads up to the item that makes ReadItems send a page.
  absl::Status ReadFirstPage() {
    size_t bytes = 0;
    while (ahead_.size() <= kPageTasksMax && (ahead_.size() < 2 || bytes <= PageBytesMax(connection_))) {
      ASSIGN_OR_RETURN(std::optional<NewTask> task, Read());
      if (!ahead_.emplace_back(std::move(task))) break;
      bytes += ahead_.back()->payload.size();
    }
    return absl::OkStatus();
  }

  absl::StatusOr<std::optional<NewTask>> Next() {
    if (ahead_.empty()) return Read();
    std::optional<NewTask> task = std::move(ahead_.front());
    ahead_.pop_front();
    return task;
  }

 private:
  absl::StatusOr<std::optional<NewTask>> Read() {
    RETURN_IF_ERROR(connection_.CheckCancelled());
    return next_();
  }

  const TaskSource& next_;
  Connection& connection_;
  std::deque<std::optional<NewTask>> ahead_;
};

// Compares the items with the stored ones, and sends the children that the step lacks until a queue is full.
absl::Status ReadItems(StepCall& call, ItemReader& items, MapOptions options) {
  Connection& connection = call.journal().connection;
  const uint32_t children = call.step().children();
  const uint32_t stored_fingerprint = call.step().fingerprint();
  const uint32_t first_missing = call.step().next_offset();
  const bool sealed = call.step().sealed();
  bool sending = IsPending(call.step()) || (!HasEnded(call.step()) && !sealed);
  const auto stop_at_changed_items = [&] {
    return connection.StopIf(
        Stop::kMismatch, call.name(),
        absl::FailedPreconditionError("the items have changed since an earlier run; load them in a step, or restore "
                                      "them; `penstock workflow retry --from` starts the map again"));
  };
  const size_t page_bytes_max = PageBytesMax(connection);
  v1::ApplyStepRequest::Map page;
  size_t page_bytes = 0;
  uint32_t count = 0;
  uint32_t fingerprint = 0;
  const auto send_page = [&] {
    page.set_offset(count - static_cast<uint32_t>(page.tasks_size()));
    page.set_max_failures(options.max_failures);
    page_bytes = 0;
    v1::ApplyStepRequest request;
    request.mutable_map()->Swap(&page);
    return call.Apply(request);
  };
  for (;; ++count) {
    if (!sealed && count == children) call.EnterBody();
    if (!sealed && count >= children && !sending) return absl::OkStatus();
    ASSIGN_OR_RETURN(std::optional<NewTask> task, items.Next());
    if (!task) break;
    fingerprint = static_cast<uint32_t>(
        crc32_z(fingerprint, reinterpret_cast<const Bytef*>(task->payload.data()), task->payload.size()));
    if ((count + 1 == children && fingerprint != stored_fingerprint) || (sealed && count == children)) {
      return stop_at_changed_items();
    }
    if (!sending || count < first_missing) continue;
    const size_t payload_bytes = task->payload.size();  // middleware may shrink it
    v1::TaskSpec spec;
    if (const absl::Status status = FillChild(*std::move(task), connection, &spec); !status.ok()) {
      return call.StopIfInvalid(Annotate(status, fmt::format("item {}", count)));
    }
    const size_t bytes = std::max(spec.ByteSizeLong(), payload_bytes) + kTaskOverheadBytes;
    if (page.tasks_size() == kPageTasksMax || (page_bytes > 0 && page_bytes + bytes > page_bytes_max)) {
      RETURN_IF_ERROR(send_page());
      sending = call.step().state() == v1::STEP_STATE_RUNNING && call.step().next_offset() >= count;
      if (!sending) continue;
      if (count >= children) call.EnterBody();
    }
    page_bytes += bytes;
    *page.add_tasks() = std::move(spec);
    page.add_fingerprints(fingerprint);
  }
  if (count < children) return stop_at_changed_items();
  call.EnterBody();
  if (!sending) return absl::OkStatus();
  page.set_last(true);
  return send_page();
}

absl::StatusOr<StepValue> TakeChildResult(const std::string& step, v1::StepChild& child) {
  if (child.state() == v1::STEP_STATE_COMPLETED) return TakeChildValue(step, child.mutable_result());
  return ChildFailedStatus(step, child.task_id(), child.error());
}

absl::StatusOr<v1::ReadStepResultsResponse> ReadPage(Journal& journal, const std::string& step, uint32_t offset) {
  const ThreadScope scope(journal);  // no other outcome overtakes the results
  return journal.connection.ReadChildren(step, offset);
}

}  // namespace
}  // namespace steps

absl::StatusOr<MapResults> TaskContext::Map(const std::string& name, const TaskSource& next, MapOptions options) {
  ASSIGN_OR_RETURN(steps::Journal* const journal, OpenJournal());
  steps::StepCall call(*journal, name, {v1::STEP_KIND_MAP}, step_stop_.token);
  steps::ItemReader items(next, journal->connection);
  RETURN_IF_ERROR(call.Begin([&] { return items.ReadFirstPage(); }));
  v1::Step& step = call.step();
  absl::Cleanup on_source_error = [&] {
    MutexLock lock(journal->mu);
    if (step.state() == v1::STEP_STATE_RUNNING) journal->abandoned_map = name;
  };
  RETURN_IF_ERROR(steps::ReadItems(call, items, options));
  std::move(on_source_error).Cancel();
  RETURN_IF_ERROR(call.AwaitSuccess());
  MapResults results(*journal, name, step.children(), step.failed(), StopOnDecodeError(name));
  for (v1::StepChild& child : *step.mutable_results()) results.values_.push_back(steps::TakeChildResult(name, child));
  return results;
}

absl::Status MapResults::ForEachValue(const std::function<absl::Status(absl::StatusOr<StepValue>)>& visit) const {
  const auto visit_or_stop = [&](absl::StatusOr<StepValue> value) {
    if (steps::StopOf(value.status()).reason != steps::Stop::kNone) return journal_->connection.Halt(value.status());
    return visit(std::move(value));
  };
  if (values_.size() == size_) {
    for (const absl::StatusOr<StepValue>& value : values_) RETURN_IF_ERROR(visit_or_stop(value));
    return absl::OkStatus();
  }
  uint32_t offset = 0;
  do {
    ASSIGN_OR_RETURN(v1::ReadStepResultsResponse page, steps::ReadPage(*journal_, step_, offset));
    for (v1::StepChild& child : *page.mutable_children())
      RETURN_IF_ERROR(visit_or_stop(steps::TakeChildResult(step_, child)));
    offset = page.next_offset();
  } while (offset != 0);
  return absl::OkStatus();
}

}  // namespace penstock
