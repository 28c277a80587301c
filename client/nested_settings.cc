#include "client/nested_settings.h"

#include <algorithm>

#include "client/task_spec.h"
#include "common/status.h"

namespace penstock {

absl::StatusOr<QueueSettings> KeepUnsetRetryFields(QueueClient& queues, const std::string& name, QueueSettings change) {
  if (!change.retry_policy) return change;
  TaskRetryPolicy& policy = *change.retry_policy;
  v1::RetryPolicy given;
  RETURN_IF_ERROR(FillRetryPolicy(policy, &given));
  if (given.ByteSizeLong() == 0 && !policy.backoff) return change;
  ASSIGN_OR_RETURN(const QueueInfo queue, queues.Get(name));
  const TaskRetryPolicy stored = queue.settings.retry_policy.value_or(TaskRetryPolicy());
  // Stored fields give way where the broker would reject the combination.
  if (policy.backoff_multiplier == 0 && (!policy.backoff || policy.backoff == stored.backoff)) {
    policy.backoff = stored.backoff;
    policy.backoff_multiplier = stored.backoff_multiplier;
  }
  if (policy.max_attempts == 0) policy.max_attempts = stored.max_attempts;
  if (policy.initial_backoff == absl::ZeroDuration()) policy.initial_backoff = stored.initial_backoff;
  if (policy.max_backoff == absl::ZeroDuration()) {
    policy.max_backoff = std::max(stored.max_backoff, policy.initial_backoff);
  }
  if (!policy.backoff_jitter) policy.backoff_jitter = stored.backoff_jitter;
  return change;
}

absl::StatusOr<QueueSettings> KeepUnsetEventFields(QueueClient& queues, const std::string& name, QueueSettings change) {
  if (!change.events) return change;
  EventSettings& events = *change.events;
  if (events.queue.empty() && events.states.empty() && !events.include_result) return change;
  ASSIGN_OR_RETURN(const QueueInfo queue, queues.Get(name));
  const EventSettings stored = queue.settings.events.value_or(EventSettings());
  if (events.queue.empty()) events.queue = stored.queue;
  if (events.states.empty()) events.states = stored.states;
  events.include_result = events.include_result || stored.include_result;
  return change;
}

}  // namespace penstock
