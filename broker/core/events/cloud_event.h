#ifndef PENSTOCK_BROKER_CORE_EVENTS_CLOUD_EVENT_H_
#define PENSTOCK_BROKER_CORE_EVENTS_CLOUD_EVENT_H_

// The payload of an event task: a CloudEvent 1.0 in JSON. docs/guides/events.md lists its fields.

#include <cstdint>
#include <string>
#include <string_view>

#include "broker/model/types.h"

namespace penstock::v1 {
class TaskSpec;
}  // namespace penstock::v1

namespace penstock::broker::events {

inline constexpr std::string_view kContentType = "application/cloudevents+json";

// How a task ended in its queue.
struct TaskEnd {
  TaskId task;
  State state = State::kCompleted;
  DeadReason reason = DeadReason::kNone;
  std::string_view type = {};
  uint32_t attempts = 0;
  std::string_view result = {};
  std::string_view content_type = {};
  std::string_view dead_letter_queue = {};  // the task has moved there instead of staying dead
};

struct CloudEvent {
  std::string id;
  Time wall_time = 0;
  std::string_view queue;
  TaskEnd end;
  const v1::TaskSpec* spec = nullptr;  // of the finished task; null if it cannot be read
  bool include_result = false;
  std::string error_type;
  std::string error_message;
  std::string_view cancel_reason;
};

// The type of both the CloudEvent and its task. REQUIRES: IsFinal(state).
std::string_view EventType(State state);
bool IsEventType(std::string_view type);

std::string ToJson(const CloudEvent& event);

}  // namespace penstock::broker::events

#endif  // PENSTOCK_BROKER_CORE_EVENTS_CLOUD_EVENT_H_
