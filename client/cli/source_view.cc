#include "client/cli/source_view.h"

#include <map>
#include <set>
#include <utility>

#include "client/cli/calls.h"
#include "client/cli/output.h"
#include "client/proto_time.h"
#include "common/names.h"
#include "common/units.h"
#include "penstock/v1/source_service.grpc.pb.h"

namespace penstock::cli {
namespace {

using SourcesByName = std::map<std::string, std::vector<v1::Source>>;

absl::StatusOr<SourcesByName> ReadSourceHealth(CommandContext& context, const std::string& name) {
  SourcesByName sources;
  v1::ListSourcesRequest request;
  request.set_name(name);
  const auto add = [&](const v1::Source& source) { sources[source.name()].push_back(source); };
  RETURN_IF_ERROR(WalkPages(context, {0, ""}, &v1::SourceService::Stub::ListSources, request,
                            &v1::ListSourcesResponse::sources, add)
                      .status());
  return sources;
}

absl::StatusOr<SourceListing> ReadSourceCursors(CommandContext& context, const std::string& name,
                                                const PageOptions& page) {
  SourceListing listing;
  v1::ListCursorsRequest request;
  request.set_name(name);
  const auto add = [&](const v1::SourceCursor& cursor) { listing.items.push_back(cursor); };
  ASSIGN_OR_RETURN(listing.next_page_token, WalkPages(context, page, &v1::SourceService::Stub::ListCursors, request,
                                                      &v1::ListCursorsResponse::cursors, add));
  return listing;
}

// The most specific match. An outbox can also have cursors outside its pattern.
const v1::Source* SourceOfQueue(const std::vector<v1::Source>& sources, const std::string& queue) {
  const auto rank = [&](const v1::Source& source) {
    return std::pair(FitsPattern(source.queue(), queue), source.queue().size());
  };
  const v1::Source* best = nullptr;
  for (const v1::Source& source : sources) {
    if (source.queue() == queue) return &source;
    if (source.multi_queue() && (best == nullptr || rank(source) > rank(*best))) best = &source;
  }
  return best;
}

Cell SourceStateCell(const v1::SourceCursor& cursor) {
  const v1::Source& source = cursor.health();
  if (!cursor.has_health()) return {cursor.seek().pending() ? "seek pending" : "-", Style::kDim};
  std::string text = SourceStateText(source.state(), "");
  if (source.state() == v1::SOURCE_STATE_UP && !source.message().empty()) text += ", warning";
  if (!source.gaps().empty()) text += ", gap";
  if (cursor.seek().pending()) text += ", seek pending";
  if (source.state() > v1::SOURCE_STATE_UP || !source.gaps().empty()) return {text, Style::kRed};
  return {text, text == "up" ? Style::kGreen : Style::kYellow};
}

std::string SeekText(const v1::CursorSeek& seek) {
  if (seek.pending()) return "pending: " + MessageJson(seek.target());
  return seek.error().empty() ? "applied: " + seek.description() : "rejected: " + seek.error();
}

}  // namespace

absl::StatusOr<SourceListing> ListWithHealth(CommandContext& context, const std::string& name,
                                             const PageOptions& page) {
  ASSIGN_OR_RETURN(SourceListing listing, ReadSourceCursors(context, name, page));
  ASSIGN_OR_RETURN(SourcesByName sources, ReadSourceHealth(context, name));
  for (v1::SourceCursor& cursor : listing.items) {
    if (const v1::Source* source = SourceOfQueue(sources[cursor.name()], cursor.queue()))
      *cursor.mutable_health() = *source;
  }
  if (!listing.next_page_token.empty()) return listing;
  SourceListing all = listing;
  if (!page.page_token.empty()) {
    ASSIGN_OR_RETURN(all, ReadSourceCursors(context, name, {0, ""}));
  }
  std::set<const v1::Source*> shown;
  for (const v1::SourceCursor& cursor : all.items) shown.insert(SourceOfQueue(sources[cursor.name()], cursor.queue()));
  for (const auto& named : sources) {
    for (const v1::Source& source : named.second) {
      if (!shown.contains(&source)) listing.items.push_back(WithoutCursor(source));
    }
  }
  return listing;
}

v1::SourceCursor WithoutCursor(const v1::Source& source) {
  v1::SourceCursor item;
  item.set_name(source.name());
  item.set_queue(source.queue());
  *item.mutable_health() = source;
  return item;
}

std::string SourceStateText(v1::SourceState state, const std::string& message) {
  return Word(v1::SourceState_Name(state), "SOURCE_STATE_") + (message.empty() ? "" : ": " + Printable(message));
}

Row SourceRow(const v1::SourceCursor& cursor, absl::Time now) {
  const bool stored = cursor.version() != 0;
  return {{{.title = "NAME", .shrink_to = 12}, {cursor.name(), Style::kBold}},
          {{.title = "QUEUE", .shrink_to = 12}, cursor.queue()},
          {{.title = "TASKS", .right = true}, stored ? FormatCount(cursor.task_count()) : "-"},
          {{.title = "UPDATED"}, stored ? Relative(FromProto(cursor.update_time()), now) : "-"},
          {{.title = "STATE"}, SourceStateCell(cursor)},
          {{.title = "POSITION", .shrink_to = 12}, cursor.description()}};
}

std::string SourceFacts(const v1::SourceCursor& cursor, const CommandContext& context) {
  constexpr int kValueColumns = 200;
  const v1::Source& source = cursor.health();
  Facts facts(8);
  facts.Add(cursor.version() == 0 ? "source" : "cursor", Paint(cursor.name(), Style::kBold, context.Color()));
  facts.Add("queue", cursor.queue());
  facts.Add("kind", source.kind());
  if (cursor.has_health()) facts.Add("state", SourceStateText(source.state(), source.message()));
  for (const v1::RelayReport& relay : source.relays()) {
    facts.Add("relay", Printable(relay.instance()) + " is " +
                           SourceStateText(relay.state(), source.relays_size() > 1 ? relay.message() : ""));
  }
  for (const v1::SourceGap& gap : source.gaps()) {
    facts.Add("gap", RelativeAndExact(FromProto(gap.time()), context.Now()) + ": " + Printable(gap.message()));
  }
  if (cursor.version() == 0) return facts.text;
  facts.Add("position", Printable(cursor.description()));
  if (cursor.has_seek()) facts.Add("seek", Printable(SeekText(cursor.seek())));
  facts.Add("tasks", FormatCount(cursor.task_count()));
  facts.Add("updated", RelativeAndExact(FromProto(cursor.update_time()), context.Now()));
  facts.Add("version", std::to_string(cursor.version()));
  facts.Add("value", Cut(Printable(cursor.value()), kValueColumns));
  return facts.text;
}

}  // namespace penstock::cli
