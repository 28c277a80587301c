#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "penstock/v1/source_service.grpc.pb.h"

namespace penstock::cli {
namespace {

using SourceStub = v1::SourceService::Stub;

struct CursorArguments {
  std::string name;
  std::string queue;
  std::string value;
  bool yes = false;
};

Row CursorRow(const v1::SourceCursor& cursor, absl::Time now) {
  return {{{.title = "NAME", .shrink_to = 12}, {cursor.name(), Style::kBold}},
          {{.title = "QUEUE", .shrink_to = 12}, cursor.queue()},
          {{.title = "TASKS", .right = true}, FormatCount(cursor.task_count())},
          {{.title = "UPDATED"}, Relative(FromProto(cursor.update_time()), now)},
          {{.title = "POSITION", .shrink_to = 12}, cursor.description()}};
}

// Teams choose names independently, so a name that several queues use selects none of them.
absl::StatusOr<std::string> QueueOfCursor(CommandContext& context, const CursorArguments& arguments) {
  if (!arguments.queue.empty()) return arguments.queue;
  v1::ListCursorsRequest request;
  request.set_name(arguments.name);
  ASSIGN_OR_RETURN(const v1::ListCursorsResponse page, Call(context, &SourceStub::ListCursors, request));
  std::vector<std::string> queues;
  for (const v1::SourceCursor& cursor : page.cursors()) queues.push_back(cursor.queue());
  if (queues.empty()) return absl::NotFoundError(fmt::format("cursor {} not found", arguments.name));
  if (queues.size() == 1) return queues.front();
  return absl::InvalidArgumentError(fmt::format("several queues have a cursor named {}; add --queue with one of {}",
                                                arguments.name, absl::StrJoin(queues, ", ")));
}

template <class Request>
absl::StatusOr<Request> CursorRequest(CommandContext& context, const CursorArguments& arguments) {
  Request request;
  request.set_name(arguments.name);
  ASSIGN_OR_RETURN(*request.mutable_queue(), QueueOfCursor(context, arguments));
  return request;
}

absl::Status ConfirmCursorChange(CommandContext& context, const CursorArguments& arguments, const std::string& queue) {
  return context.Confirm(
      arguments.yes,
      fmt::format("cursor {} of queue {} will lose its position; its source may repeat or skip messages",
                  arguments.name, queue),
      arguments.name);
}

absl::Status GetSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const auto request, CursorRequest<v1::GetCursorRequest>(context, arguments));
  ASSIGN_OR_RETURN(const auto response, Call(context, &SourceStub::GetCursor, request));
  const v1::SourceCursor& cursor = response.cursor();
  return PrintMessage(context, cursor, cursor.name(), [&] {
    constexpr int kValueColumns = 200;
    Facts facts(8);
    facts.Add("cursor", Paint(cursor.name(), Style::kBold, context.Color()));
    facts.Add("queue", cursor.queue());
    facts.Add("position", Printable(cursor.description()));
    facts.Add("tasks", FormatCount(cursor.task_count()));
    facts.Add("updated", RelativeAndExact(FromProto(cursor.update_time()), context.Now()));
    facts.Add("version", std::to_string(cursor.version()));
    facts.Add("value", Cut(Printable(cursor.value()), kValueColumns));
    return facts.text;
  });
}

absl::Status ResetSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(auto request, CursorRequest<v1::ResetCursorRequest>(context, arguments));
  request.set_value(arguments.value);
  RETURN_IF_ERROR(ConfirmCursorChange(context, arguments, request.queue()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &SourceStub::ResetCursor, request));
  return PrintMessage(context, response, request.name(),
                      [&] { return fmt::format("cursor {} reset\n", request.name()); });
}

absl::Status DeleteSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const auto request, CursorRequest<v1::DeleteCursorRequest>(context, arguments));
  RETURN_IF_ERROR(ConfirmCursorChange(context, arguments, request.queue()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &SourceStub::DeleteCursor, request));
  return PrintMessage(context, response, request.name(),
                      [&] { return fmt::format("cursor {} deleted\n", request.name()); });
}

void AddCursorId(CLI::App& command, CursorArguments* arguments) {
  AddText(command, "NAME", &arguments->name, "NAME", "Cursor name")->required();
  AddText(command, "--queue", &arguments->queue, "QUEUE", "Choose the queue if several have a cursor with this name");
}

}  // namespace

void AddSourceCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("source", "Inspect, reset and delete source cursors",
                                           "penstock source list\npenstock source get orders");
  auto [list, listed] =
      group.AddList("List source cursors and their positions", "penstock source list", "source cursors",
                    &SourceStub::ListCursors, &v1::ListCursorsResponse::cursors, CursorRow);
  AddField(list, &listed, "--name NAME", "name", "List only the cursors with this name");

  auto [get, shown] = group.Add("get", "Show a cursor and its value", "penstock source get orders", GetSourceCursor);
  AddCursorId(get, &shown);

  auto [reset, cleared] = group.Add("reset", "Clear a cursor, so that its source restarts at the configured position",
                                    "penstock source reset orders --yes", ResetSourceCursor);
  AddCursorId(reset, &cleared);
  AddText(reset, "--value", &cleared.value, "VALUE", "Store this value instead, in the producer's own format");
  reset.add_flag("--yes", cleared.yes, "Skip the confirmation prompt");

  auto [remove, removed] = group.Add("delete", "Delete the cursor of a source that is no longer used",
                                     "penstock source delete shop --queue mail --yes", DeleteSourceCursor);
  AddCursorId(remove, &removed);
  remove.add_flag("--yes", removed.yes, "Skip the confirmation prompt");
}

}  // namespace penstock::cli
