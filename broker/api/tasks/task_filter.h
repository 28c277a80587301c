#ifndef PENSTOCK_BROKER_API_TASKS_TASK_FILTER_H_
#define PENSTOCK_BROKER_API_TASKS_TASK_FILTER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "broker/api/api_limits.h"
#include "broker/api/fields.h"
#include "broker/api/tasks/task_reader.h"
#include "broker/api/tasks/where.h"
#include "broker/model/types.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker {

// Lists and filters use the unique key that a moved or dead-lettered task had.
void ShowFormerUniqueKey(v1::Task* task);

// Which tasks are meant: a penstock.v1.TaskFilter whose fields have been checked. Lists and bulk jobs share it; who
// goes through the tasks is task_walk.h. Immutable; any thread.
class TaskFilter {
 public:
  // A task is untouched until it has a lease or a record.
  enum class Scope : uint8_t { kAll, kUntouched, kTouched };

  // InvalidArgument names the field below `at`.
  static absl::StatusOr<TaskFilter> Make(const FieldPath& at, const v1::TaskFilter& filter, const ApiLimits& limits);
  // Like Make, but the queue is optional.
  static absl::StatusOr<TaskFilter> MakeForAnyQueue(const FieldPath& at, const v1::TaskFilter& filter,
                                                    const ApiLimits& limits);

  const v1::TaskFilter& fields() const { return fields_; }
  const std::string& queue() const { return fields_.queue(); }
  const std::string& type() const { return fields_.type(); }
  const std::string& unique_key() const { return fields_.unique_key(); }
  // NameHash of the FIFO key and of the group; 0: all.
  uint64_t key() const { return key_; }
  uint64_t group() const { return group_; }
  // Tells one filter from another, always alike.
  uint64_t hash() const { return hash_; }

  // Whether the state is asked for.
  bool Wants(v1::TaskState state) const;
  // Whether a task in this state can fit.
  bool MayFit(v1::TaskState state) const;
  // Whether it looks at what completed and cancelled tasks only have if their input is kept.
  bool NeedsInput() const { return where_ || (identifiers_need_input_ && !identifiers_.empty()); }
  // Quick tests of the identifiers, which save reading most tasks that do not match.
  bool MayFit(const FinishedTask& task) const;
  bool MayFitSpec(std::string_view serialized) const;
  // Whether the request has no conditions besides the queue, the states and the create time.
  bool is_coarse() const { return is_coarse_; }
  // Whether a task that no worker ever had can fit.
  bool MayFitUntouched() const {
    return scope_ != Scope::kTouched && !fields_.stopped() && error_.empty() && fields_.dead_letter_source().empty() &&
           fields_.release().empty() && fields_.worker().empty();
  }
  bool FitsCreateTime(Time time) const { return time >= start_create_time_ && time < end_create_time_; }
  Time start_create_time() const { return start_create_time_; }
  // What has to be read of a task for Fits.
  TaskParts parts() const { return {.payload = where_.has_value() || (!text_.empty() && fields_.search_payloads())}; }
  // Looks at what costs least first. `task` was read with parts(); `reader` reads what else it takes.
  absl::StatusOr<bool> Fits(const v1::Task& task, TaskReader* reader) const;
  // The part of Fits that depends only on the task's ID, spec and create time.
  bool FitsInput(const v1::Task& task) const;
  // False if FitsInput accepts every task.
  bool TestsInput() const;
  // Whether a waiting or dead task can fit, judged without its block. `input_fits`: false if FitsInput has rejected the
  // task as it was enqueued.
  absl::StatusOr<bool> MayFitRecord(TaskId task, bool input_fits, const TaskReader& reader) const;

  // Only tasks that have been as they are since this partition time: for whoever changes what fits, and must not meet
  // again what failed a second time. Counts for retryable and dead tasks.
  void set_settled_by(Time time) { settled_by_ = ended_by_ = time; }
  // Excludes tasks that finished after this partition time.
  void set_ended_by(Time time) { ended_by_ = time; }
  // For a retry: a blocked task then matches only if it is stopped, and has not stopped again after settled_by.
  void set_blocked_needs_stop() { blocked_needs_stop_ = true; }
  // Excludes tasks that were enqueued after this partition time.
  void set_created_by(Time time) { created_by_ = time; }
  // A finished task then matches a tag, FIFO key, group or parent only if its input was kept, as before format 6.
  void set_identifiers_need_input() { identifiers_need_input_ = true; }
  // Only a walk supports kUntouched, and only a search kTouched.
  void set_scope(Scope scope) { scope_ = scope; }
  bool only_untouched() const { return scope_ == Scope::kUntouched; }
  // Whether the tasks that fit are shown with their last error.
  bool shows_last_error() const { return shows_last_error_; }
  void set_shows_last_error(bool shows) { shows_last_error_ = shows; }

 private:
  TaskFilter() = default;
  absl::StatusOr<bool> FitsLastAttempt(const v1::Task& task, TaskReader* reader) const;
  bool FitsFields(const v1::Task& task) const;
  bool FitsError(const std::optional<records::AttemptRecord>& last) const;
  bool InputContainsText(const v1::Task& task) const;
  absl::StatusOr<bool> ErrorContainsText(TaskId task, const TaskReader& reader) const;

  v1::TaskFilter fields_;
  Time start_create_time_ = INT64_MIN;
  Time end_create_time_ = INT64_MAX;
  std::string error_;  // in small letters
  std::string text_;   // lowercase
  std::string json_text_;
  std::vector<std::string> identifiers_;  // required values, each after its length as in a serialized TaskSpec
  std::optional<Where> where_;
  uint64_t key_ = 0;
  uint64_t group_ = 0;
  uint64_t hash_ = 0;
  std::optional<Time> settled_by_;
  std::optional<Time> ended_by_;
  std::optional<Time> created_by_;
  Scope scope_ = Scope::kAll;
  bool is_coarse_ = false;
  bool shows_last_error_ = false;
  bool identifiers_need_input_ = false;
  bool blocked_needs_stop_ = false;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_TASKS_TASK_FILTER_H_
