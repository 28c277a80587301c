// task list, workflow list and dead list.

#include <algorithm>
#include <array>
#include <map>
#include <optional>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/dead_letters.h"
#include "client/cli/task_filter_options.h"
#include "client/cli/task_view.h"
#include "client/cli/workflow/releases.h"
#include "client/proto_time.h"
#include "common/status_details.h"
#include "common/units.h"

namespace penstock::cli {
namespace {

struct ListArguments {
  TaskFilterOptions filter;  // without a queue: all queues
  PageOptions page;
  bool newest = false;
  bool show_last_error = false;
  bool dead_letters = false;
  std::string things = "tasks";  // what there is none of, if so
};

bool MayHave(const v1::QueueStats& stats, int state) {
  switch (state) {
    case v1::TASK_STATE_DEAD:
      return stats.dead() > 0;
    case v1::TASK_STATE_AVAILABLE:
      return stats.available() > 0;
    case v1::TASK_STATE_SCHEDULED:
      return stats.scheduled() > 0;
    case v1::TASK_STATE_RETRYABLE:
      return stats.retryable() > 0;
    case v1::TASK_STATE_BLOCKED:
      return stats.blocked() > 0;
    default:
      return true;
  }
}

// The queues to look into.
absl::StatusOr<std::vector<std::string>> QueuesOf(CommandContext& context, const v1::TaskFilter& filter,
                                                  bool dead_letters) {
  if (!filter.queue().empty()) return std::vector<std::string>{filter.queue()};
  std::vector<std::string> queues;
  const auto look = [&](const v1::Queue& queue) {
    if (!filter.worker().empty() && queue.stats().running() == 0) return;
    const auto may_have = [&](int state) { return MayHave(queue.stats(), state); };
    if ((dead_letters && !queue.dead_letter_sources().empty()) || filter.states().empty() ||
        std::any_of(filter.states().begin(), filter.states().end(), may_have)) {
      queues.push_back(queue.name());
    }
  };
  RETURN_IF_ERROR(WalkPages(context, {.limit = 0, .page_token = {}}, &AdminStub::ListQueues, {},
                            &v1::ListQueuesResponse::queues, look)
                      .status());
  return queues;
}

// On a narrow terminal, the less informative columns make room for the error.
void AddLastErrorColumn(const v1::Task& task, Row* row) {
  constexpr int kErrorWidthMax = 120;
  for (ColumnCell& entry : *row) {
    const std::string& title = entry.column.title;
    if (title == "STATE" || title == "ATTEMPT" || title == "CREATED") entry.column.optional = 2;
  }
  const std::string error = Cut(ErrorLine(task.last_error()), kErrorWidthMax);
  row->push_back({{.title = "LAST ERROR", .shrink_to = 24}, error.empty() ? "-" : error});
}

// Visits the tasks of the request, followed by the dead letters that `dead list` adds.
template <class Request, class Response, class Visit>
absl::StatusOr<std::string> WalkTasks(CommandContext& context, const ListArguments& arguments, const PageOptions& page,
                                      Method<TaskStub, Request, Response> method, const Request& request, Visit visit) {
  if (!arguments.dead_letters) return WalkPages(context, page, method, request, &Response::tasks, visit);
  const bool follow = !arguments.filter.filter.queue().empty();
  ASSIGN_OR_RETURN(const std::vector<v1::TaskFilter> more, DeadLetterFilters(context, request.filter(), follow));
  return WalkFilters(context, page, method, request, more, visit);
}

absl::Status ListNewest(CommandContext& context, const ListArguments& arguments) {
  RETURN_IF_ERROR(CheckEmptyOption(context, arguments.filter, /*is_job=*/false));
  v1::SearchTasksRequest request;
  *request.mutable_filter() = MakeFilter(arguments.filter, context.Now());
  ListPrinter list(context, arguments.things);
  bool found = false;
  const auto add = [&](const v1::Task& task) {
    found = true;
    Row row = TaskRow(task, context.Now());
    if (request.filter().workflows() && !arguments.newest && !arguments.show_last_error) {
      std::erase_if(row, [](const ColumnCell& entry) {
        return entry.column.title == "ATTEMPT" || entry.column.title == "WORKER";
      });
      return list.Add(task, row);
    }
    std::erase_if(row, [](const ColumnCell& entry) { return entry.column.title == "DURATION"; });
    row.push_back({{.title = "RUN TIME", .right = true, .optional = 1},
                   task.has_run_duration() ? penstock::FormatDuration(FromProto(task.run_duration())) : "-"});
    row.push_back({{.title = "PAYLOAD", .shrink_to = 16}, PayloadPreview(task)});
    if (arguments.show_last_error) AddLastErrorColumn(task, &row);
    list.Add(task, row);
  };
  ASSIGN_OR_RETURN(const std::string token,
                   WalkTasks(context, arguments, arguments.page, &TaskStub::SearchTasks, request, add));
  list.Finish(token);
  const auto& states = request.filter().states();
  const bool includes_completed =
      states.empty() || std::count(states.begin(), states.end(), v1::TASK_STATE_COMPLETED) > 0;
  if (!found && request.filter().search_payloads() && includes_completed) {
    context.Note("payloads of completed tasks are searched only if the queue keeps input (--keep-input)");
  }
  return absl::OkStatus();
}

absl::Status ListWorkflowsAndReleases(CommandContext& context, const ListArguments& arguments) {
  RETURN_IF_ERROR(ListNewest(context, arguments));
  return PrintReleaseSummary(context, arguments.filter.filter);
}

using TasksByQueue = std::map<std::string, std::vector<v1::Task>>;

// The tasks of all queues from one search, as ListTasks would show them. Nullopt: there are more than `limit`.
absl::StatusOr<std::optional<TasksByQueue>> SearchAllQueues(CommandContext& context, const v1::TaskFilter& filter,
                                                            size_t limit) {
  v1::SearchTasksRequest request;
  *request.mutable_filter() = filter;
  TasksByQueue found;
  const auto add = [&found](v1::Task task) {
    task.clear_payload_size();
    task.clear_payload_preview();
    task.clear_run_duration();
    task.clear_last_error();
    found[task.spec().queue()].push_back(std::move(task));
  };
  ASSIGN_OR_RETURN(const std::string token,
                   WalkPages(context, {.limit = static_cast<int>(limit), .page_token = {}}, &TaskStub::SearchTasks,
                             request, &v1::SearchTasksResponse::tasks, add));
  if (!token.empty()) return std::nullopt;
  // Waiting tasks come first, oldest first. The others stay newest first.
  const auto place = [](const v1::Task& task) {
    constexpr std::array kLater = {v1::TASK_STATE_COMPLETED, v1::TASK_STATE_CANCELLED, v1::TASK_STATE_DEAD,
                                   v1::TASK_STATE_RUNNING};
    const auto state = kLater.end() - std::ranges::find(kLater, task.state());
    return std::pair(state, state == 0 ? std::string_view(task.task_id()) : std::string_view());
  };
  for (auto& [queue, tasks] : found) std::ranges::stable_sort(tasks, {}, place);
  return found;
}

absl::Status ListTasks(CommandContext& context, const ListArguments& arguments) {
  const v1::TaskFilter& given = arguments.filter.filter;
  const bool group_in_all_queues = !given.group().empty() && given.queue().empty() && !arguments.dead_letters;
  if (arguments.newest || given.workflows() || !given.text().empty() || group_in_all_queues)
    return ListNewest(context, arguments);
  RETURN_IF_ERROR(CheckEmptyOption(context, arguments.filter, /*is_job=*/false));
  v1::ListTasksRequest request;
  *request.mutable_filter() = MakeFilter(arguments.filter, context.Now());  // the same for all pages
  request.set_include_last_error(arguments.show_last_error && context.globals.format == Format::kTable);
  const bool one_queue = !request.filter().queue().empty();
  PageOptions page = arguments.page;
  if (!one_queue && !page.page_token.empty()) {
    return absl::InvalidArgumentError("--page-token requires --queue, because each token belongs to one queue");
  }
  ASSIGN_OR_RETURN(const std::vector<std::string> queues, QueuesOf(context, request.filter(), arguments.dead_letters));
  ListPrinter list(context, arguments.things);
  std::string token;
  int listed = 0;
  bool more = false;
  size_t without_input = 0;  // queues
  const auto add = [&](const v1::Task& task) {
    Row row = TaskRow(task, context.Now());
    if (arguments.show_last_error) AddLastErrorColumn(task, &row);
    list.Add(task, row);
    ++listed;
  };
  // Many queues with few tasks each are faster to search than to list one by one.
  constexpr size_t kQueuesBeforeSearch = 128;
  constexpr size_t kTasksPerCall = 8;
  const bool may_search = !arguments.dead_letters && given.where().empty();
  std::optional<TasksByQueue> searched;
  size_t visited = 0;
  for (const std::string& queue : queues) {
    if (arguments.page.limit > 0 && (page.limit = arguments.page.limit - listed) == 0) {
      more = true;
      break;
    }
    if (visited++ == kQueuesBeforeSearch && may_search) {
      request.mutable_filter()->clear_queue();
      ASSIGN_OR_RETURN(searched, SearchAllQueues(context, request.filter(), kTasksPerCall * queues.size()));
    }
    if (searched) {
      const std::vector<v1::Task>& tasks = (*searched)[queue];
      const size_t count = page.limit > 0 ? std::min<size_t>(tasks.size(), page.limit) : tasks.size();
      std::for_each_n(tasks.begin(), count, add);
      more = more || count < tasks.size();
      continue;
    }
    request.mutable_filter()->set_queue(queue);
    const auto next = WalkTasks(context, arguments, page, &TaskStub::ListTasks, request, add);
    // A queue that keeps no input refuses the filter. That is an error only if all queues do.
    if (FieldOf(next.status()) == "filter.states" && ++without_input < queues.size()) continue;
    RETURN_IF_ERROR(next.status());
    token = *next;
    more = more || !token.empty();
  }
  // A token goes on within one queue only.
  list.Finish(one_queue ? token : "");
  if (without_input > 0) context.Note("skipped " + CountOf(without_input, "queue") + " without --keep-input");
  if (more && !one_queue)
    context.Note("there are more " + arguments.things +
                 "; use --limit 0 to show all, or --queue to page through one queue");
  return absl::OkStatus();
}

void AddAnyStateOption(CLI::App& list, TaskFilterOptions* out) {
  AddStateOption(list, out,
                 {v1::TASK_STATE_SCHEDULED, v1::TASK_STATE_AVAILABLE, v1::TASK_STATE_RUNNING, v1::TASK_STATE_RETRYABLE,
                  v1::TASK_STATE_BLOCKED, v1::TASK_STATE_COMPLETED, v1::TASK_STATE_CANCELLED, v1::TASK_STATE_DEAD});
}

}  // namespace

void AddTaskListCommand(const CommandGroup& group) {
  auto [list, arguments] =
      group.Add("list", "List tasks in one queue or in all queues",
                "penstock task list --queue mail --state running\n"
                "penstock task list --unique-key order-2001\n"
                "penstock task list --group acme\n"
                "penstock task list --worker mailer@host7\n"
                "penstock task list --queue mail --state dead,retryable --error timeout --created-after 2h\n"
                "penstock task list --queue mail --where 'payload.customer == 42 && payload.plan != \"free\"'\n"
                "penstock task list --queue mail --state retryable --limit 0 -o name | xargs penstock task retry",
                ListTasks);
  AddAnyStateOption(list, &arguments.filter);
  AddTaskFilterOptions(list, &arguments.filter);
  list.add_flag("--newest", arguments.newest, "List the newest tasks first, with run time and payload preview");
  AddPageOptions(list, &arguments.page);
}

void AddWorkflowListCommand(const CommandGroup& group) {
  auto [list, arguments] =
      group.Add("list", "List graphs and tasks with durable steps, newest first, and the releases that have work",
                "penstock workflow list\npenstock workflow list --type nightly-import --state blocked,dead\n"
                "penstock workflow list --stopped --release v41",
                ListWorkflowsAndReleases);
  arguments.things = "workflows";
  arguments.filter.filter.set_workflows(true);
  AddAnyStateOption(list, &arguments.filter);
  AddTaskFilterOptions(list, &arguments.filter);
  list.remove_option(list.get_option("--workflows"));
  AddPageOptions(list, &arguments.page);
}

void AddDeadListCommand(const CommandGroup& group) {
  auto [list, arguments] = group.Add("list", "List dead and dead-lettered tasks in one queue or in all queues",
                                     "penstock dead list\npenstock dead list --queue mail --type mail.send", ListTasks);
  arguments.things = "dead tasks";
  arguments.show_last_error = true;
  arguments.dead_letters = true;
  arguments.filter.filter.add_states(v1::TASK_STATE_DEAD);
  AddTaskFilterOptions(list, &arguments.filter);
  list.remove_option(list.get_option("--worker"));
  list.add_flag("--newest", arguments.newest, "List the newest tasks first, with run time and payload preview");
  AddPageOptions(list, &arguments.page);
}

}  // namespace penstock::cli
