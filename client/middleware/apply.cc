#include "client/middleware/apply.h"

#include <algorithm>
#include <atomic>
#include <memory>
#include <set>
#include <utility>

#include "common/cache_headers.h"
#include "common/mutex.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/warnings/log.h"
#include "fmt/format.h"

namespace penstock::enqueue_chain {
namespace {

using Headers = std::map<std::string, std::string>;

constexpr std::string_view kSkipped = "skipped-middleware";

// Records whether middleware has added an option to a task in this process. Thread-safe.
class AddedOption {
 public:
  bool seen() const { return seen_; }

  void MarkSeen() {
    seen_ = true;
    WarnAboutSchedules();
  }

  void AddLackingSchedule(const std::string& name) {
    {
      MutexLock lock(mu_);
      schedules_.insert(name);
    }
    if (seen_) WarnAboutSchedules();
  }

 private:
  void WarnAboutSchedules() {
    std::set<std::string> names;
    {
      MutexLock lock(mu_);
      names.swap(schedules_);
    }
    for (const std::string& name : names) {
      LogWarning("worker", kSkipped, name,
                 fmt::format("periodic task {} bypasses the worker's enqueue middleware, so it lacks the group or "
                             "headers of other tasks; set those in the schedule's task",
                             name));
    }
  }

  std::atomic<bool> seen_ = false;
  Mutex mu_;
  std::set<std::string> schedules_ ABSL_GUARDED_BY(mu_);
};

struct AddedOptions {
  AddedOption group;
  AddedOption headers;
};

AddedOptions& Added() {
  static auto* const options = new AddedOptions;
  return *options;
}

// Excludes trace context and Penstock's own headers.
bool IsApplicationHeader(const Headers::value_type& header) {
  return header.first != "baggage" && !header.first.starts_with("penstock-") && !IsIgnoredByCache(header.first);
}

auto CountApplicationHeaders(const Headers& headers) {
  return std::count_if(headers.begin(), headers.end(), IsApplicationHeader);
}

}  // namespace

absl::Status Apply(Chain chain, NewTask& task) {
  if (chain.empty()) return absl::OkStatus();
  const Headers before = task.options.headers;
  const bool had_group = !task.options.group.empty();
  for (const EnqueueMiddleware& middleware : chain) {
    if (!middleware) return InvalidField("enqueue_middleware", "must not contain an empty function");
    RETURN_IF_ERROR(middleware(task));
  }
  const Headers& after = task.options.headers;
  if (!Added().group.seen() && !had_group && !task.options.group.empty()) Added().group.MarkSeen();
  if (!Added().headers.seen() && CountApplicationHeaders(after) > CountApplicationHeaders(before)) {
    Added().headers.MarkSeen();
  }
  return absl::OkStatus();
}

absl::Status ApplyToAll(Chain chain, std::span<NewTask> tasks) {
  for (size_t i = 0; i < tasks.size(); ++i) {
    if (const absl::Status status = Apply(chain, tasks[i]); !status.ok()) {
      return Annotate(status, fmt::format("tasks[{}]", i));
    }
  }
  return absl::OkStatus();
}

void WarnIfSkipped(const NewTask& task, std::string_view subject, std::string_view message) {
  if ((Added().group.seen() && task.options.group.empty()) ||
      (Added().headers.seen() && task.options.headers.empty())) {
    LogWarning("client", kSkipped, subject, message);
  }
}

void WatchPeriodicTask(const std::string& schedule, const NewTask& task) {
  if (task.options.group.empty()) Added().group.AddLackingSchedule(schedule);
  if (task.options.headers.empty()) Added().headers.AddLackingSchedule(schedule);
}

absl::Status ApplyInHandler(Chain chain, const Parent& parent, NewTask& task) {
  if (!chain.empty()) return Apply(chain, task);
  std::string lost = Added().group.seen() && !parent.group.empty() && task.options.group.empty() ? "group" : "";
  for (const auto& header : parent.headers) {
    if (!task.options.headers.contains(header.first) && IsApplicationHeader(header)) lost = "header " + header.first;
  }
  if (!lost.empty() && IsWarningDue(kSkipped, parent.type)) {
    LogWarning(
        "worker", kSkipped, parent.type,
        fmt::format("a follow-up task or child of {} lacks its parent's {}, because a client's middleware does not "
                    "apply to it; set WorkerOptions::enqueue_middleware, or call IgnoreWarning if none is needed",
                    parent.type, lost));
  }
  return absl::OkStatus();
}

}  // namespace penstock::enqueue_chain
