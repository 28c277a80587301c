#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/str_join.h"
#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/source_view.h"
#include "client/proto_time.h"
#include "common/clock.h"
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

struct SourceListArguments {
  std::string name;
  PageOptions page;
};

struct SeekArguments : CursorArguments {
  bool earliest = false;
  bool latest = false;
  std::optional<Moment> time;
  std::string position;
  std::string group;
  bool cancel = false;
  bool no_wait = false;
};

struct SelectedSource {
  v1::SourceCursor item;
  std::vector<std::string> other_queues = {};  // of the same source's other cursors
};

absl::Status AmbiguousCursor(const std::string& name, const std::vector<std::string>& queues) {
  return absl::InvalidArgumentError(fmt::format("several queues have a cursor named {}; add --queue with one of {}",
                                                name, absl::StrJoin(queues, ", ")));
}

// Teams choose names independently, so a name that several queues use selects no cursor. It does select the source if
// they all belong to one outbox.
absl::StatusOr<v1::SourceCursor> ChooseSource(const std::vector<v1::SourceCursor>& items,
                                              const CursorArguments& arguments) {
  std::vector<std::string> queues;
  for (const v1::SourceCursor& item : items) {
    if (arguments.queue.empty() ? items.size() == 1 : item.queue() == arguments.queue) return item;
    queues.push_back(item.queue());
  }
  if (!arguments.queue.empty()) {
    for (const v1::SourceCursor& item : items) {
      if (item.health().queue() == arguments.queue) return WithoutCursor(item.health());
    }
    v1::SourceCursor unlisted;  // the next call reports whether it is missing or forbidden
    unlisted.set_name(arguments.name);
    unlisted.set_queue(arguments.queue);
    return unlisted;
  }
  if (items.empty()) return absl::NotFoundError(fmt::format("cursor {} not found", arguments.name));
  const v1::Source& first = items.front().health();
  const auto of_first = [&](const v1::SourceCursor& item) { return item.health().queue() == first.queue(); };
  if (first.multi_queue() && std::all_of(items.begin(), items.end(), of_first)) return WithoutCursor(first);
  return AmbiguousCursor(arguments.name, queues);
}

absl::StatusOr<SelectedSource> SelectSource(CommandContext& context, const CursorArguments& arguments) {
  if (arguments.name.empty()) return absl::InvalidArgumentError("NAME must not be empty");
  absl::StatusOr<SourceListing> listing = ListWithHealth(context, arguments.name, {0, ""});
  if (absl::IsUnavailable(listing.status()) && !arguments.queue.empty()) {
    context.Note("the source's health is unavailable");  // the cursor's own partition may still be up
    listing = SourceListing();
  }
  RETURN_IF_ERROR(listing.status());
  SelectedSource selected;
  ASSIGN_OR_RETURN(selected.item, ChooseSource(listing->items, arguments));
  for (const v1::SourceCursor& other : listing->items) {
    const bool is_selected = other.queue() == selected.item.queue() && other.version() == selected.item.version();
    if (!is_selected && other.has_health() && other.health().queue() == selected.item.health().queue()) {
      selected.other_queues.push_back(other.queue());
    }
  }
  return selected;
}

bool IsOnlyHealth(const v1::SourceCursor& item) { return item.has_health() && item.version() == 0; }

template <class Request, class Item>
Request SourceRequest(const Item& item) {
  Request request;
  request.set_name(item.name());
  request.set_queue(item.queue());
  return request;
}

absl::Status ListSourceCursors(CommandContext& context, const SourceListArguments& arguments) {
  ASSIGN_OR_RETURN(const SourceListing listing, ListWithHealth(context, arguments.name, arguments.page));
  ListPrinter list(context, "sources");
  for (const v1::SourceCursor& item : listing.items) list.Add(item, SourceRow(item, context.Now()));
  list.Finish(listing.next_page_token);
  return absl::OkStatus();
}

absl::Status ConfirmCursorChange(CommandContext& context, const CursorArguments& arguments, const std::string& queue) {
  return context.Confirm(
      arguments.yes,
      fmt::format("cursor {} of queue {} will lose its position; its source may repeat or skip messages",
                  arguments.name, queue),
      arguments.name);
}

absl::Status GetSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const SelectedSource selected, SelectSource(context, arguments));
  v1::SourceCursor item = selected.item;
  if (!IsOnlyHealth(item)) {
    ASSIGN_OR_RETURN(const auto response,
                     Call(context, &SourceStub::GetCursor, SourceRequest<v1::GetCursorRequest>(item)));
    item = response.cursor();
    if (selected.item.has_health()) *item.mutable_health() = selected.item.health();
  }
  return PrintMessage(context, item, item.name(), [&] { return SourceFacts(item, context); });
}

absl::Status ResetSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const SelectedSource selected, SelectSource(context, arguments));
  if (IsOnlyHealth(selected.item)) {
    if (!selected.other_queues.empty()) return AmbiguousCursor(arguments.name, selected.other_queues);
    return absl::NotFoundError(fmt::format("source {} has no cursor", arguments.name));
  }
  auto request = SourceRequest<v1::ResetCursorRequest>(selected.item);
  request.set_value(arguments.value);
  RETURN_IF_ERROR(ConfirmCursorChange(context, arguments, request.queue()));
  ASSIGN_OR_RETURN(const auto response, Call(context, &SourceStub::ResetCursor, request));
  return PrintMessage(context, response, request.name(),
                      [&] { return fmt::format("cursor {} reset\n", request.name()); });
}

absl::Status DeleteSourceCursor(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const SelectedSource selected, SelectSource(context, arguments));
  const v1::SourceCursor& item = selected.item;
  const bool only_health = IsOnlyHealth(item);
  if (only_health) {
    RETURN_IF_ERROR(
        context.Confirm(arguments.yes, fmt::format("source {} will no longer be monitored", item.name()), item.name()));
  } else {
    RETURN_IF_ERROR(ConfirmCursorChange(context, arguments, item.queue()));
    RETURN_IF_ERROR(Call(context, &SourceStub::DeleteCursor, SourceRequest<v1::DeleteCursorRequest>(item)).status());
  }
  if (only_health || (item.has_health() && selected.other_queues.empty())) {
    RETURN_IF_ERROR(
        Call(context, &SourceStub::DeleteSource, SourceRequest<v1::DeleteSourceRequest>(item.health())).status());
  }
  if (!selected.other_queues.empty()) {
    context.Note("cursors remain for these queues; delete each with --queue: " +
                 absl::StrJoin(selected.other_queues, ", "));
  }
  return PrintMessage(context, v1::DeleteCursorResponse(), item.name(),
                      [&] { return fmt::format("{} {} deleted\n", only_health ? "source" : "cursor", item.name()); });
}

absl::Status AcknowledgeSourceGaps(CommandContext& context, const CursorArguments& arguments) {
  ASSIGN_OR_RETURN(const SelectedSource selected, SelectSource(context, arguments));
  if (!selected.item.has_health())
    return absl::NotFoundError(fmt::format("no relay has reported source {}", arguments.name));
  const v1::Source& source = selected.item.health();
  std::string text = source.gaps().empty() ? fmt::format("source {} has no gaps\n", source.name()) : "";
  auto request = SourceRequest<v1::AcknowledgeGapsRequest>(source);
  for (const v1::SourceGap& gap : source.gaps()) {
    request.set_last_number(gap.number());  // a gap that is not printed stays
    text += fmt::format("gap acknowledged: {}\n", Printable(gap.message()));
  }
  if (!source.gaps().empty()) RETURN_IF_ERROR(Call(context, &SourceStub::AcknowledgeGaps, request).status());
  return PrintMessage(context, v1::AcknowledgeGapsResponse(), source.name(), [&] { return text; });
}

absl::StatusOr<v1::SeekCursorRequest> ToSeekRequest(const SeekArguments& arguments, absl::Time now) {
  const auto given = {arguments.earliest,          arguments.latest,         arguments.time.has_value(),
                      !arguments.position.empty(), !arguments.group.empty(), arguments.cancel};
  if (std::count(given.begin(), given.end(), true) != 1) {
    return absl::InvalidArgumentError(
        "specify exactly one of --earliest, --latest, --time, --position, --group and --cancel");
  }
  v1::SeekCursorRequest request;
  request.set_name(arguments.name);
  request.set_cancel(arguments.cancel);
  if (arguments.earliest) request.mutable_target()->set_earliest(true);
  if (arguments.latest) request.mutable_target()->set_latest(true);
  if (arguments.time) SetProto(arguments.time->At(now), request.mutable_target()->mutable_time());
  if (!arguments.position.empty()) request.mutable_target()->set_position(arguments.position);
  if (!arguments.group.empty()) request.mutable_target()->set_group(arguments.group);
  return request;
}

absl::Status AwaitSeek(CommandContext& context, const v1::SourceCursor& item, uint64_t version) {
  const absl::Duration deadline = ElapsedNow() + context.globals.timeout.value_or(absl::Minutes(1));
  for (; ElapsedNow() < deadline; absl::SleepFor(absl::Milliseconds(100))) {
    const auto response = Call(context, &SourceStub::GetCursor, SourceRequest<v1::GetCursorRequest>(item));
    RETURN_IF_ERROR(Annotate(response.status(), "the seek was stored, but its outcome is unknown"));
    const v1::CursorSeek& seek = response->cursor().seek();
    if (seek.version() != version) return absl::FailedPreconditionError("another seek or a reset replaced the seek");
    if (seek.pending()) continue;
    if (!seek.error().empty())
      return absl::FailedPreconditionError("the seek was rejected, and the position is unchanged: " +
                                           Printable(seek.error()));
    return PrintMessage(context, seek, item.name(),
                        [&] { return fmt::format("seek applied: {}\n", Printable(seek.description())); });
  }
  return absl::DeadlineExceededError(
      fmt::format("the seek is still pending, and a relay may apply it later; check `penstock source get {0}`, or "
                  "withdraw it with `penstock source seek {0} --cancel`",
                  item.name()));
}

absl::Status SeekSourceCursor(CommandContext& context, const SeekArguments& arguments) {
  ASSIGN_OR_RETURN(v1::SeekCursorRequest request, ToSeekRequest(arguments, context.Now()));
  const absl::StatusOr<SelectedSource> selected = SelectSource(context, arguments);
  if (absl::IsNotFound(selected.status())) {
    return absl::NotFoundError(
        fmt::format("source {} not found; add --queue if it has not started yet", arguments.name));
  }
  RETURN_IF_ERROR(selected.status());
  const v1::SourceCursor& item = selected->item;
  request.set_queue(item.queue());
  if (!arguments.cancel) {
    if (item.health().multi_queue() || item.health().kind() == "amqp") {
      return absl::FailedPreconditionError(
          fmt::format("{} sources cannot seek, because relaying removes their messages", item.health().kind()));
    }
    RETURN_IF_ERROR(ConfirmCursorChange(context, arguments, item.queue()));
  }
  ASSIGN_OR_RETURN(const auto response, Call(context, &SourceStub::SeekCursor, request));
  if (arguments.cancel || arguments.no_wait) {
    return PrintMessage(context, response, item.name(),
                        [&] { return arguments.cancel ? "seek cancelled\n" : "seek pending\n"; });
  }
  if (item.health().relays().empty())
    context.Note("no relay is reporting this source; waiting for one to apply the seek");
  return AwaitSeek(context, item, response.version());
}

void AddCursorId(CLI::App& command, CursorArguments* arguments) {
  AddText(command, "NAME", &arguments->name, "NAME", "Cursor name")->required();
  AddText(command, "--queue", &arguments->queue, "QUEUE", "Choose the queue if several have a cursor with this name");
}

void AddSeekCommand(const CommandGroup& group) {
  auto [seek, sought] = group.Add(
      "seek", "Move a Kafka or Redis stream source to another position",
      "penstock source seek orders --time 2h\npenstock source seek orders --queue orders --group billing --no-wait",
      SeekSourceCursor);
  AddCursorId(seek, &sought);
  seek.add_flag("--earliest", sought.earliest, "Continue at the oldest retained message");
  seek.add_flag("--latest", sought.latest, "Skip all existing messages");
  AddMoment(seek, "--time", &sought.time, "Continue at this time, or this long ago");
  AddText(seek, "--position", &sought.position, "POSITION", "Continue at these Kafka offsets or this Redis entry id");
  AddText(seek, "--group", &sought.group, "NAME", "Continue at the offsets of this Kafka consumer group");
  seek.add_flag("--cancel", sought.cancel, "Withdraw the pending seek");
  seek.add_flag("--no-wait", sought.no_wait, "Do not wait for a relay to apply or reject the seek");
  seek.add_flag("--yes", sought.yes, "Skip the confirmation prompt");
}

}  // namespace

void AddSourceCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("source", "Inspect sources, and move or delete their cursors",
                                           "penstock source list\npenstock source get orders");
  auto [list, listed] =
      group.Add("list", "List sources with their health and positions", "penstock source list", ListSourceCursors);
  AddPageOptions(list, &listed.page);
  AddText(list, "--name", &listed.name, "NAME", "List only the sources with this name");

  auto [get, shown] =
      group.Add("get", "Show a source's health, gaps and cursor", "penstock source get orders", GetSourceCursor);
  AddCursorId(get, &shown);

  auto [ack, acknowledged] =
      group.Add("ack", "Acknowledge a source's gaps", "penstock source ack orders", AcknowledgeSourceGaps);
  AddCursorId(ack, &acknowledged);

  AddSeekCommand(group);

  auto [reset, cleared] = group.Add("reset", "Clear a cursor, so that its source restarts at the configured position",
                                    "penstock source reset orders --yes", ResetSourceCursor);
  AddCursorId(reset, &cleared);
  AddText(reset, "--value", &cleared.value, "VALUE", "Store this value instead, in the producer's own format");
  reset.add_flag("--yes", cleared.yes, "Skip the confirmation prompt");

  auto [remove, removed] = group.Add("delete", "Delete the cursor and health of a source that is no longer used",
                                     "penstock source delete shop --queue mail --yes", DeleteSourceCursor);
  AddCursorId(remove, &removed);
  remove.add_flag("--yes", removed.yes, "Skip the confirmation prompt");
}

}  // namespace penstock::cli
