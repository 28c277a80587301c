#include "client/cli/task_filter_options.h"

#include "absl/strings/str_join.h"
#include "client/cli/output.h"
#include "client/cli/task_view.h"
#include "client/proto_time.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

void AppendWord(std::string* text, int state) { *text += StateWord(static_cast<v1::TaskState>(state)); }

}  // namespace

void AddStateOption(CLI::App& command, TaskFilterOptions* out, const std::vector<v1::TaskState>& states) {
  AddWords(
      command, "--state", absl::StrJoin(states, "|", AppendWord),
      [out, states](int word) { out->filter.add_states(states[static_cast<size_t>(word)]); },
      "Only tasks in this state; several with commas, or the option several times")
      ->delimiter(',');
}

void AddTaskFilterOptions(CLI::App& command, TaskFilterOptions* out) {
  const auto add = [&](const char* name, const char* field, const char* help) {
    AddField(command, &out->filter, name, field, help);
  };
  add("-q,--queue QUEUE", "queue", "Only tasks of this queue");
  add("--type TYPE", "type", "Only tasks of this type");
  add("--tag TAG", "tag", "Only tasks with this tag (finished ones only with their input kept)");
  add("--key KEY", "key", "Only tasks with this FIFO key");
  add("--group GROUP", "group", "Only tasks of this group");
  AddMoment(command, "--created-after", &out->created_after,
            "Only tasks enqueued then or later; a time, or how long ago: 2h");
  AddMoment(command, "--created-before", &out->created_before, "Only tasks enqueued before then");
  add("--error TEXT", "error", "Only tasks with this text in the type or message of the last attempt's error");
  add("--where CONDITION", "where",
      "Only tasks whose payload is JSON and fits, for instance 'payload.customer == 42' (docs/operations/bulk.md)");
}

v1::TaskFilter MakeFilter(const TaskFilterOptions& options, absl::Time now) {
  v1::TaskFilter filter = options.filter;
  if (options.created_after) SetProto(options.created_after->At(now), filter.mutable_start_create_time());
  if (options.created_before) SetProto(options.created_before->At(now), filter.mutable_end_create_time());
  return filter;
}

std::string Describe(const v1::TaskFilter& filter) {
  std::vector<std::string> parts;
  if (!filter.states().empty()) parts.push_back(absl::StrJoin(filter.states(), " or ", AppendWord));
  const auto add = [&](std::string_view what, const std::string& value) {
    if (!value.empty()) parts.push_back(fmt::format("{} {}", what, Printable(value)));
  };
  const auto add_time = [&](std::string_view what, bool is_set, const google::protobuf::Timestamp& time) {
    if (is_set) add(what, absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", FromProto(time), absl::UTCTimeZone()));
  };
  add("of type", filter.type());
  add("with tag", filter.tag());
  add("with key", filter.key());
  add("of group", filter.group());
  add_time("created from", filter.has_start_create_time(), filter.start_create_time());
  add_time("created before", filter.has_end_create_time(), filter.end_create_time());
  add("with error", filter.error());
  add("where", filter.where());
  return parts.empty() ? "all" : absl::StrJoin(parts, ", ");
}

}  // namespace penstock::cli
