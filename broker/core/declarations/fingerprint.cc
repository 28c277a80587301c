#include "broker/core/declarations/fingerprint.h"

#include <map>
#include <string>

#include "common/coding.h"
#include "common/name_hash.h"
#include "google/protobuf/util/message_differencer.h"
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

bool AreEquivalent(const ScheduleDefinition& a, const ScheduleDefinition& b) {
  if (a.times != b.times || a.start_within != b.start_within || a.catch_up != b.catch_up || a.overlap != b.overlap ||
      a.note != b.note) {
    return false;
  }
  v1::TaskSpec first;
  v1::TaskSpec second;
  return first.ParseFromString(a.task.spec) && second.ParseFromString(b.task.spec) &&
         google::protobuf::util::MessageDifferencer::Equals(first, second);
}

}  // namespace penstock::broker::declarations
