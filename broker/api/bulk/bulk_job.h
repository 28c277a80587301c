#ifndef PENSTOCK_BROKER_API_BULK_BULK_JOB_H_
#define PENSTOCK_BROKER_API_BULK_BULK_JOB_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/api/bulk/key_order.h"
#include "broker/api/bulk/task_selection.h"
#include "broker/api/erasure/convert.h"
#include "broker/api/page_token.h"
#include "broker/api/tasks/task_filter.h"
#include "broker/core/command.h"
#include "broker/storage/records.h"
#include "common/access/policy.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::broker {

struct BulkInquiry;
enum class BulkFate : uint8_t;

// One bulk job as its keeper (bulk_core.h) has it.
//
// A job looks for a page of tasks that fit, keeps which these are with the place of the next page (one record, so that
// a restart knows which tasks may have been changed without having been counted), changes them, and looks on.
struct BulkJob {
  using Done = std::function<void(absl::StatusOr<v1::BulkJob>)>;

  enum class Step : uint8_t {
    kNew,       // its first record is on its way
    kCheck,     // back after a restart: what has become of the pending tasks?
    kChecking,  // somebody else goes on, as in all that end in -ing
    kLook,      // for the next page
    kLooking,
    kKeep,  // the record
    kKeeping,
    kChange,  // the pending tasks
    kEnding,  // its last record is on its way
    kEnded,
    kParked,  // the broker stops: the record holds what is left to do
  };

  v1::BulkJob view;
  RequestId request;
  std::shared_ptr<const TaskFilter> filter;
  std::optional<Grant> grant;  // of the caller who started a rerun, a move or an erasure
  Step step = Step::kNew;
  PageToken next;
  bool at_end = false;
  std::deque<TaskId> pending;                    // not yet posted, or refused
  std::shared_ptr<BulkInquiry> inquiry;          // kCheck: what was answered of them, before something was full
  std::map<TaskId, std::string> pending_queues;  // of the pending tasks, if the filter has no queue
  size_t in_flight = 0;
  KeyOrder key_order;
  size_t batch_max = SIZE_MAX;  // follows how many tasks of a batch were tried

  // A job on a selection takes its pages from there instead of from a walk.
  std::optional<uint64_t> selection_hash;
  std::shared_ptr<const TaskSelection> selection;
  TaskId selection_cursor;
  std::optional<Time> count_time;  // when the dry run started that made the selection
  bool page_is_new = false;        // kCheck: none of the pending tasks has been counted or changed
  // What a dry run with keep_selection has matched. It is not stored.
  std::shared_ptr<TaskSelection> counted;

  bool held = false;     // the engine went away under it: nothing more until it is read again
  bool paused = false;   // something was full: not at once again
  bool blocked = false;  // the mailbox is full
  bool stop = false;     // it shall end where it is
  absl::Status failure;  // why it cannot go on
  v1::BulkJobState ending = v1::BULK_JOB_STATE_UNSPECIFIED;
  Time end_time = 0;           // with `ending`
  absl::Duration kept;         // when its record was stored last; elapsed time
  double allowance = 1;        // tasks that its rate lets it change now
  absl::Duration allowed;      // until when `allowance` was filled up
  std::vector<Done> starting;  // who waits for its first record
  std::vector<Done> stopping;  // who waits for its end

  double rate() const { return view.spec().dry_run() && erases() ? 0 : view.spec().rate(); }
  bool LimitReached() const { return view.spec().limit() != 0 && view.matched() >= view.spec().limit(); }
  bool moves() const { return view.spec().action() == v1::BULK_ACTION_MOVE && !view.spec().dry_run(); }
  bool reruns() const { return view.spec().action() == v1::BULK_ACTION_RERUN && !view.spec().dry_run(); }
  // Also true for a dry run, which asks the core about each task to count the related ones.
  bool erases() const { return erasure::Erases(view.spec()); }
  bool spans_queues() const { return view.spec().filter().queue().empty(); }
  // Whether this job acts on the other one's queues.
  bool Covers(const BulkJob& other) const {
    return spans_queues() || view.spec().filter().queue() == other.view.spec().filter().queue();
  }
  // Whether a move covers every task that can be ahead of another in its FIFO key.
  bool MovesWholeKeys() const;
  bool over() const { return step == Step::kEnded; }
  // Tasks of its next page: so many as it can change in about a second, so that what it does was read just before.
  uint32_t PageSize() const;
  // Fills up the allowance.
  void Allow(absl::Duration now);

  // Makes the next page of the selection pending.
  void TakeSelectedPage();
  // Counts a matching task, unless a dry run has met it before.
  void CountMatch(TaskId task, v1::TaskState state);
  // Counts a task that fits the filter, but that the job leaves alone. Other fates are ignored.
  void CountLeft(BulkFate fate);
  // Excludes the tasks that have finished since the dry run at `time` counted them.
  void SetCountTime(Time time);
  // Reports a matching task that an erasure cannot delete.
  void CountRunning();
  // Warns of completed tasks that a deletion will miss.
  void WarnOfUnreachedTasks();
  // These add to the view, unless it already has the entry.
  void Warn(const std::string& message);
  void ListCompensated(TaskId workflow);

  records::BulkJobRecord ToRecord() const;
  // Stores the job, and its selection for as long as it runs.
  PutRecordsCommand ToCommand() const;
};

// Follows the job's id in the id of the record that holds its selection.
inline constexpr char kSelectionSuffix[] = "/selection";

// InvalidArgument: its filter is not valid any more; the view is there nevertheless. DataLoss: it is broken.
absl::StatusOr<std::shared_ptr<BulkJob>> FromRecord(const records::BulkJobRecord& record, const ApiLimits& limits);
// A job's own times are partition time; this is how they are shown.
void ToWallTime(Span offset, v1::BulkJob* job);

// Whether the action includes tasks that run, fail or wake up during the job.
bool FollowsMoves(v1::BulkAction action);
// Whether the job has something to do about a task that fits its filter.
bool IsToChange(const v1::BulkJobSpec& spec, const v1::Task& task);

// What has become of a task that was pending when the broker went down.
enum class BulkFate : uint8_t {
  kToChange,
  kChanged,
  kSkipped,
  kRunning,       // and so skipped by an erasure
  kAskedToStop,   // changed by a cancellation, but not finished yet
  kNotDue,        // and so left waiting by a retry
  kWithoutInput,  // and so skipped by a rerun
};
// Why the job leaves a task alone although it fits the filter; none if it does not.
std::optional<BulkFate> ReasonToLeave(const v1::BulkJobSpec& spec, bool leaves_not_due, const v1::Task& task);
// `task`: null: there is none any more.
BulkFate FateOf(const v1::BulkJobSpec& spec, const v1::Task* task, bool fits, bool leaves_not_due = false);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_BULK_BULK_JOB_H_
