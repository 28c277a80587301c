#include "client/fake_queues.h"

#include "client/messages.h"
#include "client/task_spec.h"
#include "common/clock.h"
#include "common/names.h"
#include "common/spec_update.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"
#include "google/protobuf/util/field_mask_util.h"

namespace penstock {
namespace {

constexpr absl::Duration kDay = absl::Hours(24);
constexpr TaskRetryPolicy kDefaultFakePolicy = {20, BackoffKind::kExponential, absl::Seconds(1), 2, absl::Hours(1), 1};

QueueInfo NewQueue(const std::string& name) {
  QueueInfo info;
  info.name = name;
  // Those of a broker without configuration.
  info.settings = {.durability = Durability::kSync,
                   .retry_policy = kDefaultFakePolicy,
                   .run_timeout = absl::Minutes(30),
                   .result_retention = kDay,
                   .dead_retention = 30 * kDay,
                   .max_waiting = 0,
                   .max_waiting_bytes = 0,
                   .overflow_policy = OverflowPolicy::kReject,
                   .dead_key_policy = DeadKeyPolicy::kRelease,
                   .group_weights = std::map<std::string, double>(),
                   .keep_input = false,
                   .max_crashes = 3,
                   .late_threshold = absl::Minutes(1)};
  info.create_time = WallNow();
  return info;
}

absl::Status CheckSpan(const std::string& name, const std::optional<absl::Duration>& span, absl::Duration least,
                       absl::Duration most) {
  if (!span || (*span >= least && *span <= most)) return absl::OkStatus();
  return InvalidField("queue.settings." + name,
                      fmt::format("must be {} to {}", penstock::FormatDuration(least), penstock::FormatDuration(most)));
}

// Completes the retry policy and the weights in `given`, which a broker merges into the stored ones.
absl::Status MergeNestedSettings(const v1::QueueSettings& stored, v1::QueueSettings* given) {
  v1::RetryPolicy policy = stored.retry_policy();
  if (given->retry_policy().ByteSizeLong() == 0) {
    RETURN_IF_ERROR(FillRetryPolicy(kDefaultFakePolicy, given->mutable_retry_policy()));
  }
  spec_update::MergeRetryPolicy(given->retry_policy(), &policy);
  if (policy.backoff() == v1::BACKOFF_EXPONENTIAL && policy.multiplier() == 0) {
    policy.set_multiplier(kDefaultFakePolicy.backoff_multiplier);
  }
  *given->mutable_retry_policy() = policy;
  if (!given->group_weights().empty()) {
    given->mutable_group_weights()->insert(stored.group_weights().begin(), stored.group_weights().end());
  }
  return absl::OkStatus();
}

void ReplaceQueueFields(const v1::Queue& from, const google::protobuf::FieldMask& mask, v1::Queue* out) {
  google::protobuf::util::FieldMaskUtil::MergeOptions replace;
  replace.set_replace_message_fields(true);
  replace.set_replace_repeated_fields(true);
  google::protobuf::util::FieldMaskUtil::MergeMessageTo(from, mask, replace, out);
}

absl::Status ResetToDefaults(const std::vector<std::string>& paths, v1::Queue* queue) {
  constexpr std::string_view kWeight = "group_weights.";
  google::protobuf::FieldMask mask;
  for (const std::string& path : paths) {
    if (path.starts_with(kWeight)) {
      queue->mutable_settings()->mutable_group_weights()->erase(path.substr(kWeight.size()));
    } else if (google::protobuf::util::FieldMaskUtil::IsValidPath<v1::QueueSettings>(path)) {
      mask.add_paths("settings." + path);
    } else {
      return InvalidField("update_mask", fmt::format("unknown setting 'settings.{}'", path));
    }
  }
  ASSIGN_OR_RETURN(const v1::UpdateQueueRequest defaults, ToRequest("", NewQueue("").settings));
  ReplaceQueueFields(defaults.queue(), mask, queue);
  return absl::OkStatus();
}

// Refuses what a broker would.
absl::Status Apply(const QueueSettings& change, QueueSettings* settings) {
  RETURN_IF_ERROR(CheckSpan("run_timeout", change.run_timeout, absl::Milliseconds(1), 30 * kDay));
  RETURN_IF_ERROR(CheckSpan("result_retention", change.result_retention, absl::ZeroDuration(), 365 * kDay));
  RETURN_IF_ERROR(CheckSpan("dead_retention", change.dead_retention, absl::ZeroDuration(), 3'650 * kDay));
  RETURN_IF_ERROR(CheckSpan("late_threshold", change.late_threshold, absl::ZeroDuration(), 365 * kDay));
  RETURN_IF_ERROR(CheckSpan("max_retention", change.max_retention, absl::ZeroDuration(), 365 * kDay));
  if (change.cancelled_retention != kAsCompleted) {
    RETURN_IF_ERROR(CheckSpan("cancelled_retention", change.cancelled_retention, absl::ZeroDuration(), 365 * kDay));
  }
  ASSIGN_OR_RETURN(v1::UpdateQueueRequest request, ToRequest("", change));
  for (const auto& [group, weight] : change.group_weights.value_or(std::map<std::string, double>())) {
    if (weight >= 0.001 && weight <= 1'000) continue;
    return InvalidField("queue.settings.group_weights",
                        fmt::format("must be 0.001 to 1000 for group {}, got {}", group, weight));
  }
  ASSIGN_OR_RETURN(v1::UpdateQueueRequest changed, ToRequest("", *settings));
  RETURN_IF_ERROR(ResetToDefaults(change.reset, changed.mutable_queue()));
  RETURN_IF_ERROR(MergeNestedSettings(changed.queue().settings(), request.mutable_queue()->mutable_settings()));
  ReplaceQueueFields(request.queue(), request.update_mask(), changed.mutable_queue());
  const v1::QueueSettings& all = changed.queue().settings();
  if (all.max_crashes() > 100) return InvalidField("queue.settings.max_crashes", "must be 1 to 100");
  if (change.overflow_policy == OverflowPolicy::kDropOldest && all.max_waiting() == 0 && all.max_waiting_bytes() == 0) {
    return InvalidField("queue.settings.overflow_policy",
                        "has no effect without a limit; also set max_waiting or max_waiting_bytes, or omit it");
  }
  *settings = ToSettings(all);
  return absl::OkStatus();
}

}  // namespace

absl::StatusOr<FakeQueues::Kept*> FakeQueues::FindLocked(const std::string& name) {
  const auto found = queues_.find(name);
  if (found == queues_.end()) return absl::NotFoundError("queue " + name + " not found");
  return &found->second;
}

absl::Status FakeQueues::Admit(const std::string& name) {
  MutexLock lock(mu_);
  const Kept& kept = queues_.try_emplace(name, Kept{NewQueue(name), {}}).first->second;
  if (!kept.info.draining) return absl::OkStatus();
  return absl::FailedPreconditionError("queue " + name + " is draining and does not accept new tasks");
}

void FakeQueues::Hold(const std::string& queue, const HeldKey& key) {
  MutexLock lock(mu_);
  queues_.try_emplace(queue, Kept{NewQueue(queue), {}}).first->second.keys.insert_or_assign(key.key, key);
}

absl::StatusOr<QueueInfo> FakeQueues::Create(const std::string& name, const QueueSettings& settings) {
  if (const std::string problem = ProblemOfName(name); !problem.empty()) return InvalidField("queue.name", problem);
  QueueInfo info = NewQueue(name);
  RETURN_IF_ERROR(Apply(settings, &info.settings));
  MutexLock lock(mu_);
  if (queues_.try_emplace(name, Kept{info, {}}).second) return info;
  return absl::AlreadyExistsError("queue " + name + " already exists");
}

absl::StatusOr<QueueInfo> FakeQueues::Update(const std::string& name, const QueueSettings& settings) {
  {
    MutexLock lock(mu_);
    ASSIGN_OR_RETURN(Kept * kept, FindLocked(name));
    RETURN_IF_ERROR(Apply(settings, &kept->info.settings));
  }
  return Get(name);
}

std::vector<TaskId> FakeQueues::TasksOf(const std::string& name, std::vector<TaskState> states) const {
  return find_({.queue = name, .states = std::move(states)}).value_or(std::vector<TaskId>());
}

void FakeQueues::Count(QueueInfo* info) const {
  const auto count = [&](TaskState state) { return TasksOf(info->name, {state}).size(); };
  info->scheduled = count(TaskState::kScheduled);
  info->available = count(TaskState::kAvailable);
  info->running = count(TaskState::kRunning);
  info->retryable = count(TaskState::kRetryable);
  info->dead = info->dead_total = count(TaskState::kDead);
  info->completed_total = count(TaskState::kCompleted);
  info->cancelled_total = count(TaskState::kCancelled);
  info->enqueued_total = TasksOf(info->name, {}).size();
}

absl::StatusOr<QueueInfo> FakeQueues::Get(const std::string& name) {
  QueueInfo info;
  {
    MutexLock lock(mu_);
    ASSIGN_OR_RETURN(const Kept* kept, FindLocked(name));
    info = kept->info;
  }
  Count(&info);
  return info;
}

absl::StatusOr<std::vector<QueueInfo>> FakeQueues::List() {
  std::vector<QueueInfo> all;
  {
    MutexLock lock(mu_);
    for (const auto& [name, kept] : queues_) all.push_back(kept.info);
  }
  for (QueueInfo& info : all) Count(&info);
  return all;
}

absl::Status FakeQueues::Pause(const std::string& name, const QueuePart& part, absl::Duration duration) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(Kept * kept, FindLocked(name));
  QueueInfo& info = kept->info;
  std::erase_if(info.pauses, [&](const QueuePause& pause) { return pause.part == part; });
  info.pauses.push_back({.part = part});
  if (duration != absl::InfiniteDuration()) info.pauses.back().end_time = WallNow() + duration;
  if (part == QueuePart()) info.paused = true;
  return absl::OkStatus();
}

absl::Status FakeQueues::Drain(const std::string& name) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(Kept * kept, FindLocked(name));
  kept->info.draining = true;
  return absl::OkStatus();
}

absl::Status FakeQueues::Resume(const std::string& name, const QueuePart& part) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(Kept * kept, FindLocked(name));
  std::erase_if(kept->info.pauses, [&](const QueuePause& pause) { return pause.part == part; });
  if (part == QueuePart()) kept->info.paused = kept->info.draining = false;
  return absl::OkStatus();
}

absl::StatusOr<uint64_t> FakeQueues::Purge(const std::string& name) {
  RETURN_IF_ERROR(Get(name).status());
  const auto tasks = TasksOf(name, {TaskState::kScheduled, TaskState::kAvailable, TaskState::kRetryable});
  for (TaskId task : tasks) forget_(task);
  return tasks.size();
}

absl::Status FakeQueues::Delete(const std::string& name, bool force) {
  ASSIGN_OR_RETURN(const QueueInfo info, Get(name));
  if (!force && info.waiting() + info.dead > 0) {
    return absl::FailedPreconditionError(fmt::format(
        "queue {} has {} waiting and {} dead tasks; set force to delete them too", name, info.waiting(), info.dead));
  }
  for (TaskId task : TasksOf(name, {})) forget_(task);
  MutexLock lock(mu_);
  queues_.erase(name);
  return absl::OkStatus();
}

absl::StatusOr<HeldKeyPage> FakeQueues::ListKeys(const std::string& queue, int page_size,
                                                 const std::string& page_token) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const Kept* kept, FindLocked(queue));
  HeldKeyPage page;
  for (auto key = kept->keys.upper_bound(page_token); key != kept->keys.end(); ++key) {
    if (static_cast<int>(page.keys.size()) == page_size) {
      page.next_page_token = page.keys.back().key;
      break;
    }
    page.keys.push_back(key->second);
  }
  return page;
}

absl::Status FakeQueues::ReleaseKey(const std::string& queue, const std::string& key) {
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(Kept * kept, FindLocked(queue));
  const auto held = kept->keys.find(key);
  if (held == kept->keys.end()) return absl::NotFoundError("no task holds this key");
  if (held->second.state == TaskState::kRunning) {
    return absl::FailedPreconditionError("task " + held->second.task.ToString() + " holds this key and is running");
  }
  kept->keys.erase(held);
  return absl::OkStatus();
}

}  // namespace penstock
