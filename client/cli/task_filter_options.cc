#include "client/cli/task_filter_options.h"

#include "absl/algorithm/container.h"
#include "absl/strings/str_join.h"
#include "client/cli/deletion.h"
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
      "Filter by state (repeatable or comma-separated)")
      ->delimiter(',');
}

void AddTaskFilterOptions(CLI::App& command, TaskFilterOptions* out) {
  const auto add = [&](const char* name, const char* field, const char* help) {
    return AddField(command, &out->filter, name, field, help)->each([out, name](const std::string& value) {
      if (value.empty()) out->empty_option = name;
    });
  };
  AddField(command, &out->filter, "-q,--queue QUEUE", "queue", "Filter by queue");
  add("--type TYPE", "type", "Filter by task type");
  add("--tag TAG", "tag", "Filter by tag");
  add("--unique-key KEY", "unique_key", "Filter by unique key")->check(RejectEmpty);
  add("--key KEY", "key", "Filter by FIFO key");
  add("--group GROUP", "group", "Filter by group");
  add("--parent WORKFLOW", "parent", "Match the direct children of this workflow")->check(RejectEmpty);
  add("--dead-letter-source QUEUE", "dead_letter_source",
      "Match tasks that were dead-lettered from this queue; '*' means any")
      ->check(RejectEmpty);
  add("--workflows", "workflows", "Match only graphs and tasks with durable steps");
  add("--release RELEASE", "release", "Match workflows that are pinned to this release")->check(RejectEmpty);
  add("--worker NAME", "worker", "Match the tasks that this worker is running")->check(RejectEmpty);
  add("--stopped", "stopped", "Match only workflows that their code cannot continue");
  AddMoment(command, "--created-after", &out->created_after,
            "Match tasks enqueued at or after this time; a duration such as 2h means that long ago");
  AddMoment(command, "--created-before", &out->created_before, "Match tasks enqueued before this time");
  add("--error TEXT", "error", "Match tasks whose last error type or message contains this text");
  add("--search TEXT", "text", "Only tasks with this text in their ID, type, tags, keys, group, payload or last error")
      ->check(RejectEmpty);
  command
      .add_flag("--skip-payloads", out->skip_payloads,
                "Exclude payloads from --search, so that it works without the read-payloads permission")
      ->needs("--search");
  add("--where CONDITION", "where",
      "Match tasks whose JSON payload satisfies this condition, for example 'payload.customer == 42' "
      "(docs/operations/bulk.md)");
}

v1::TaskFilter MakeFilter(const TaskFilterOptions& options, absl::Time now) {
  v1::TaskFilter filter = options.filter;
  filter.set_search_payloads(!filter.text().empty() && !options.skip_payloads);
  if (options.created_after) SetProto(options.created_after->At(now), filter.mutable_start_create_time());
  if (options.created_before) SetProto(options.created_before->At(now), filter.mutable_end_create_time());
  return filter;
}

absl::Status CheckEmptyOption(CommandContext& context, const TaskFilterOptions& options, bool is_job) {
  if (options.empty_option.empty()) return absl::OkStatus();
  const std::string name = options.empty_option.substr(0, options.empty_option.find(' '));
  if (is_job) return absl::InvalidArgumentError(name + ": must not be empty; omit it to match every task");
  context.Note("warning: " + name + " is empty, so it matches every task");
  return absl::OkStatus();
}

std::string Describe(const v1::TaskFilter& filter) {
  std::vector<std::string> parts;
  if (absl::c_equal(filter.states(), DeletableStates())) {
    parts.emplace_back("waiting or finished");
  } else if (!filter.states().empty()) {
    parts.push_back(absl::StrJoin(filter.states(), " or ", AppendWord));
  }
  if (filter.workflows()) parts.emplace_back("workflows");
  if (filter.stopped()) parts.emplace_back("stopped");
  const auto add = [&](std::string_view what, const std::string& value) {
    if (!value.empty()) parts.push_back(fmt::format("{} {}", what, Printable(value)));
  };
  const auto add_time = [&](std::string_view what, bool is_set, const google::protobuf::Timestamp& time) {
    if (is_set) add(what, absl::FormatTime("%Y-%m-%dT%H:%M:%E*SZ", FromProto(time), absl::UTCTimeZone()));
  };
  add("of type", filter.type());
  add("with tag", filter.tag());
  add("with unique key", filter.unique_key());
  add("with key", filter.key());
  add("in group", filter.group());
  add("children of", filter.parent());
  add("running on worker", filter.worker());
  add("pinned to release", filter.release());
  add("dead-lettered from", filter.dead_letter_source() == "*" ? "any queue" : filter.dead_letter_source());
  add_time("created since", filter.has_start_create_time(), filter.start_create_time());
  add_time("created before", filter.has_end_create_time(), filter.end_create_time());
  add("with error", filter.error());
  add("containing", filter.text());
  add("where", filter.where());
  return parts.empty() ? "all" : absl::StrJoin(parts, ", ");
}

}  // namespace penstock::cli
