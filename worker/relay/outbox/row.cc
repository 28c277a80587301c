#include "worker/relay/outbox/row.h"

#include <algorithm>
#include <set>
#include <utility>

#include "client/task_spec.h"
#include "common/json/reader.h"
#include "common/json/syntax.h"
#include "common/names.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"

namespace penstock::relay::outbox {
namespace {

// A NewTask has one file for each name, so it would drop the others.
bool RepeatsFileName(const v1::TaskSpec& spec) {
  std::set<std::string_view> names;
  for (const v1::TaskFile& file : spec.files()) {
    if (!names.insert(file.name()).second) return true;
  }
  return std::any_of(spec.workflow().steps().begin(), spec.workflow().steps().end(),
                     [](const v1::WorkflowStep& step) { return RepeatsFileName(step.task()); });
}

absl::StatusOr<NewTask> TaskFromOptions(const std::string& options) {
  if (options.empty()) return NewTask();
  if (!IsUtf8(options)) return InvalidField("options", "must be UTF-8");
  v1::TaskSpec spec;
  RETURN_IF_ERROR(Annotate(api_json::ReadMessage(options, &spec), "options"));
  if (!spec.queue().empty() || !spec.type().empty() || !spec.payload().empty()) {
    return InvalidField("options", "must not contain queue, type or payload; use the columns");
  }
  if (spec.has_parent()) return InvalidField("options.parent", "is set by the broker; omit it");
  if (spec.has_cache()) return InvalidField("options.cache", "is not supported in an outbox; use unique_key");
  if (spec.tags_size() > 15) return InvalidField("options.tags", "must be at most 15, because the uid is added");
  if (RepeatsFileName(spec)) return InvalidField("options.files", "must have distinct names");
  return ToNewTask(std::move(spec));
}

// Protobuf cannot tell an empty content type from an absent one.
bool NamesContentType(std::string_view options) {
  options = api_json::Trim(options);
  if (!options.starts_with('{') || !api_json::IsValid(options)) return false;
  const api_json::Object members = api_json::SplitObject(options);
  return members.contains("contentType") || members.contains("content_type");
}

}  // namespace

std::string FifoKeyOf(std::string_view options) {
  options = api_json::Trim(options);
  if (!options.starts_with('{') || !api_json::IsValid(options)) return "";
  const api_json::Object members = api_json::SplitObject(options);
  const auto key = members.find("key");
  if (key == members.end()) return "";
  v1::TaskSpec spec;
  return api_json::ReadMessage("{\"key\":" + std::string(key->second) + "}", &spec).ok() ? spec.key() : "";
}

absl::StatusOr<NewTask> RowConverter::ToTask(const Row& row) {
  if (row.too_large) return InvalidField("payload", "the row is larger than the source's max_row_size");
  if (const std::string problem = ProblemOfName(row.queue); !problem.empty()) return InvalidField("queue", problem);
  if (row.key.uid.empty() || row.key.uid.size() > 64) return InvalidField("uid", "must have 1 to 64 bytes");
  if (!IsUtf8(row.tag)) return InvalidField("uid", "must be UTF-8");
  if (row.options != options_) {
    options_ = row.options;
    parsed_ = TaskFromOptions(options_);
  }
  RETURN_IF_ERROR(parsed_.status());
  NewTask task = *parsed_;
  task.queue = row.queue;
  task.type = row.type;
  task.payload = row.payload;
  EnqueueOptions& options = task.options;
  if (options.content_type.empty() && !task.payload.empty() && !NamesContentType(row.options)) {
    options.content_type = "application/json";
  }
  options.delay = std::max(options.delay - row.age, absl::ZeroDuration());
  options.tags.push_back(row.tag);
  return task;
}

}  // namespace penstock::relay::outbox
