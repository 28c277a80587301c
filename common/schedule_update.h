#ifndef PENSTOCK_COMMON_SCHEDULE_UPDATE_H_
#define PENSTOCK_COMMON_SCHEDULE_UPDATE_H_

// Merges an update into a stored schedule, as UpdateScheduleRequest.update_mask describes it.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/algorithm/container.h"
#include "absl/status/status.h"
#include "common/spec_update.h"
#include "common/status_details.h"
#include "penstock/v1/schedule_service.pb.h"

namespace penstock::schedule_update {

inline absl::Status CheckMask(const google::protobuf::FieldMask& mask) {
  for (const std::string& path : mask.paths()) {
    const std::string_view root = spec_update::FieldOfPath(path);
    const std::string_view below = std::string_view(path).substr(path == root ? root.size() : root.size() + 1);
    const std::string_view field = spec_update::FieldOfPath(below);
    const bool is_entry = root == "task" && spec_update::IsMap(field) && below.size() > field.size() + 1;
    const bool has_parts = field == "retry_policy" || field == "unique_key";
    const bool exists = (root == "task" || root == "times") && !path.ends_with('.') &&
                        absl::c_count(below, '.') <= (has_parts ? 1 : 0) &&
                        google::protobuf::util::FieldMaskUtil::IsValidPath<v1::UpdateScheduleRequest>(path);
    if (!is_entry && !exists) {
      return InvalidField("update_mask",
                          "unknown path; expected times, task or one of their fields, such as "
                          "times.end_time, task.priority or task.headers.NAME");
    }
  }
  return absl::OkStatus();
}

// The fields of the message `root` that a mask changes.
class Paths {
 public:
  Paths(const google::protobuf::FieldMask& mask, const std::string& root, const google::protobuf::Message& given) {
    for (const std::string& path : mask.paths()) {
      if (path == root) merges_ = true;
      if (path.starts_with(root + ".")) Add(path.substr(root.size() + 1));
    }
    is_named_ = merges_ || !fields_.paths().empty();
    if (merges_) AddSetFields("", given);
  }

  bool is_named() const { return is_named_; }
  bool merges() const { return merges_; }
  const google::protobuf::FieldMask& fields() const { return fields_; }
  bool Has(const std::string& path) const { return absl::c_linear_search(fields_.paths(), path); }
  void Add(const std::string& path) { fields_.add_paths(path); }

 private:
  void AddSetFields(const std::string& prefix, const google::protobuf::Message& given) {
    std::vector<const google::protobuf::FieldDescriptor*> set;
    given.GetReflection()->ListFields(given, &set);
    for (const google::protobuf::FieldDescriptor* field : set) {
      const std::string name(field->name());
      if (name == "retry_policy" || name == "unique_key") {
        AddSetFields(name + ".", given.GetReflection()->GetMessage(given, field));
      } else {
        Add(prefix + name);
      }
    }
  }

  google::protobuf::FieldMask fields_;
  bool merges_ = false;
  bool is_named_ = false;
};

inline v1::ScheduleTimes MergeTimes(const v1::ScheduleTimes& given, const Paths& paths, v1::ScheduleTimes times) {
  if (paths.Has("cron")) times.clear_cron();
  if (paths.Has("interval")) times.clear_interval();
  if (paths.Has("cron") && given.has_cron()) times.set_cron(given.cron());
  if (paths.Has("interval") && given.has_interval()) {
    *times.mutable_interval() = given.interval();
    times.clear_time_zone();
  }
  if (paths.Has("time_zone")) times.set_time_zone(given.time_zone());
  if (paths.Has("start_time")) times.clear_start_time();
  if (paths.Has("start_time") && given.has_start_time()) *times.mutable_start_time() = given.start_time();
  if (paths.Has("end_time")) times.clear_end_time();
  if (paths.Has("end_time") && given.has_end_time()) *times.mutable_end_time() = given.end_time();
  return times;
}

inline v1::TaskSpec MergeTask(const v1::TaskSpec& given, Paths paths, v1::TaskSpec task) {
  if (paths.merges() && (!given.type().empty() || given.has_workflow())) {
    for (const char* part : {"type", "workflow", "payload", "content_type"}) paths.Add(part);
  }
  if (paths.Has("type") && !given.type().empty()) task.clear_workflow();
  if (paths.Has("workflow") && given.has_workflow()) {
    task.clear_type();
    task.clear_worker_labels();
    task.clear_run_timeout();
    task.clear_retry_policy();
  }
  if (task.has_unique_key() && (paths.Has("unique_key.window") || paths.Has("unique_key.scope"))) {
    if (given.unique_key().has_window()) task.mutable_unique_key()->clear_scope();
    if (given.unique_key().scope() != v1::UNIQUE_SCOPE_UNSPECIFIED) task.mutable_unique_key()->clear_window();
  }
  spec_update::Apply(given, paths.fields(), &task);
  const bool removes_key = paths.Has("unique_key.key") && given.unique_key().key().empty();
  if (removes_key || task.unique_key().ByteSizeLong() == 0) task.clear_unique_key();
  return task;
}

// Returns the request without a mask that has the same effect on `stored`. REQUIRES: the mask is valid.
inline v1::UpdateScheduleRequest Merge(v1::UpdateScheduleRequest request, const v1::Schedule& stored) {
  const Paths times(request.update_mask(), "times", request.times());
  const Paths task(request.update_mask(), "task", request.task());
  if (times.is_named()) {
    v1::ScheduleTimes merged = MergeTimes(request.times(), times, stored.times());
    request.clear_times();
    if (!times.fields().paths().empty()) *request.mutable_times() = std::move(merged);
  }
  if (task.is_named()) {
    v1::TaskSpec merged = MergeTask(request.task(), task, stored.task());
    request.clear_task();
    if (!task.fields().paths().empty()) *request.mutable_task() = std::move(merged);
  }
  request.clear_update_mask();
  return request;
}

}  // namespace penstock::schedule_update

#endif  // PENSTOCK_COMMON_SCHEDULE_UPDATE_H_
