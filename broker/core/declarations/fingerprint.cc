#include "broker/core/declarations/fingerprint.h"

#include <map>
#include <string>

#include "common/coding.h"
#include "common/name_hash.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::declarations {

uint64_t Fingerprint(const ScheduleDefinition& schedule) {
  const ScheduleTimes& times = schedule.times;
  const ScheduledTask& task = schedule.task;
  std::string bytes;
  for (const int64_t number : {times.interval, times.start, times.end}) PutSigned(&bytes, number);
  for (const auto* text :
       {&times.cron, &times.time_zone, &task.queue, &task.type, &task.key, &task.group, &task.labels}) {
    PutBytes(&bytes, *text);
  }
  v1::TaskSpec spec;
  if (!spec.ParseFromString(task.spec)) return NameHash(bytes + task.spec);
  PutBytes(&bytes, spec.payload());
  for (const v1::WorkflowStep& step : spec.workflow().steps()) {
    PutBytes(&bytes, step.name());
    PutBytes(&bytes, step.task().payload());
  }
  for (const auto& [name, value] : std::map<std::string, std::string>(spec.headers().begin(), spec.headers().end())) {
    if (name == "traceparent" || name == "tracestate") continue;
    PutBytes(&bytes, name);
    PutBytes(&bytes, value);
  }
  return NameHash(bytes);
}

}  // namespace penstock::broker::declarations
