#ifndef PENSTOCK_TESTS_LANGUAGES_DRIVER_JSON_H_
#define PENSTOCK_TESTS_LANGUAGES_DRIVER_JSON_H_

// The library's structs to and from the JSON that tests/languages/README.md describes.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "client/client.h"
#include "nlohmann/json.hpp"
#include "worker/task_context.h"

namespace penstock::languages {

using Json = nlohmann::json;

// What is not there stays as it is. They throw for what is no request of the kit's.
NewTask ToNewTask(const Json& spec);
FileSource ToFileSource(const Json& source);
std::vector<NewTask> ToNewTasks(const Json& specs);
TaskChange ToTaskChange(const Json& change);
TaskFilter ToTaskFilter(const Json& filter);
SubscribeOptions ToSubscribeOptions(const Json& request);
QueueSettings ToQueueSettings(const Json& settings);
QueuePart ToQueuePart(const Json& part);
ScheduleTimes ToScheduleTimes(const Json& times);
NewSchedule ToNewSchedule(const Json& schedule);
ScheduleChange ToScheduleChange(const Json& schedule);
NewThrottle ToNewThrottle(const Json& throttle);
ThrottleChange ToThrottleChange(const Json& throttle);
BulkJobSpec ToBulkJobSpec(const Json& spec);
absl::Duration ToDuration(const Json& request, const char* field, absl::Duration otherwise);
std::string ToBytes(const Json& from, const char* field);
// Of "payload" or "json", in bytes. False: there is neither.
bool ToContent(const Json& from, const char* field, std::string* bytes, std::string* content_type);

Json ToJson(const absl::Status& error);
Json ToJson(const EnqueueResult& result);
Json ToJson(const File& file);
Json ToJson(const DeleteTaskResult& result);
Json ToJson(const FetchResult& fetched);
Json ToJson(const SpoolStatus& status);
Json ToJson(const TaskInfo& task);
Json ToJson(const TaskLog& log);
Json ToJson(const TaskPage& page);
Json ToJson(const TaskExplanation& explanation);
Json ToJson(const FinishedTask& task);
Json ToJson(const QueueInfo& queue);
Json ToJson(const ScheduleInfo& schedule);
Json ToJson(const ThrottleInfo& throttle);
Json ToJson(const BulkJobInfo& job);
Json ToJson(const WorkflowInfo& workflow);
// What a handler sees of its task.
Json ToJson(const TaskContext& context, std::string_view payload);
Json ToJson(absl::Time time);

}  // namespace penstock::languages

#endif  // PENSTOCK_TESTS_LANGUAGES_DRIVER_JSON_H_
