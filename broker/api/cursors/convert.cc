#include "broker/api/cursors/convert.h"

#include <memory>
#include <utility>

#include "broker/api/uids/uid.h"

namespace penstock::broker {
namespace {

constexpr size_t kCursorValueBytesMax = 64 << 10;
constexpr size_t kCursorDescriptionBytesMax = 256;
constexpr size_t kSourceLabelBytesMax = 256;
constexpr size_t kSourceMessageBytesMax = 1'024;
constexpr size_t kSeekPositionBytesMax = 16 << 10;

template <class Request>
absl::Status CheckCursorId(const Request& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckPartition(FieldPath("queue"), request.queue(), limits));
  return CheckName(FieldPath("name"), request.name(), limits.name);
}

// The queue of a source may be a pattern.
template <class Request>
absl::Status CheckSourceId(const Request& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSize(FieldPath("queue"), request.queue(), 1, ApiLimits().name));
  return CheckName(FieldPath("name"), request.name(), limits.name);
}

absl::Status CheckSeekTarget(const v1::SeekTarget& target) {
  if (target.earliest() || target.latest()) return absl::OkStatus();
  if (target.has_time()) return CheckTime(FieldPath("target.time"), target.time()).status();
  if (!target.position().empty())
    return CheckSize(FieldPath("target.position"), target.position(), 1, kSeekPositionBytesMax);
  if (!target.group().empty()) return CheckSize(FieldPath("target.group"), target.group(), 1, kSourceLabelBytesMax);
  return BadField(FieldPath("target"), "is required; set earliest, latest, time, position or group");
}

absl::StatusOr<cursors::Seek> ToSeekOutcome(const v1::AdvanceCursorRequest& request) {
  RETURN_IF_ERROR(CheckSize(FieldPath("seek_error"), request.seek_error(), 0, kSourceMessageBytesMax));
  if (request.seek_applied() && !request.seek_error().empty()) {
    return BadField(FieldPath("seek_error"), "cannot be combined with seek_applied");
  }
  if (request.seek_applied() || !request.seek_error().empty()) return cursors::Seek{.error = request.seek_error()};
  return cursors::Seek{.error = "the producer continued without seeking; it is too old, or its source cannot seek"};
}

template <class Request>
absl::StatusOr<cursors::ListCommand> ToCursorList(const Request& request, const std::string& method,
                                                  const ApiLimits& limits) {
  cursors::ListCommand command;
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  if (!request.name().empty()) RETURN_IF_ERROR(CheckName(FieldPath("name"), request.name(), limits.name));
  const std::string& token = request.page_token();
  if (!token.empty() && (token.find(',') == std::string::npos || token.size() > 2 * ApiLimits().name + 1)) {
    return BadField(FieldPath("page_token"), "is invalid; use the next_page_token that " + method + " returned");
  }
  command.name = request.name();
  command.after = token;
  return command;
}

}  // namespace

absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::AdvanceCursorRequest& request, const ApiLimits& limits,
                                                Time now) {
  RETURN_IF_ERROR(CheckCursorId(request, limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("value"), request.value(), 0, kCursorValueBytesMax));
  RETURN_IF_ERROR(CheckSize(FieldPath("description"), request.description(), 0, kCursorDescriptionBytesMax));
  Sized<EnqueueCommand> sized;
  if (!request.tasks().empty()) {
    ASSIGN_OR_RETURN(sized, ConvertMany(request.tasks(), limits, now));
  }
  cursors::Cursor next = {request.queue(), request.name(), request.expected_version(), request.value(),
                          request.description()};
  ASSIGN_OR_RETURN(next.seek, ToSeekOutcome(request));
  if (!request.uids().empty() && request.uids_size() != request.tasks_size()) {
    return BadField(FieldPath("uids"), "must be empty, or have one entry for each task");
  }
  for (const std::string& uid : request.uids()) {
    next.uids.push_back(uids::ParseUid(uid));
    sized.bytes += sizeof(std::string) + next.uids.back().size();
  }
  sized.command.cursor = std::make_shared<const cursors::Cursor>(std::move(next));
  sized.bytes += sizeof(cursors::Cursor) + request.value().size();
  return sized;
}

absl::StatusOr<cursors::CursorCommand> ToCommand(const v1::GetCursorRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckCursorId(request, limits));
  return cursors::CursorCommand{Ticket(), cursors::Verb::kGet, request.queue(), request.name()};
}

absl::StatusOr<Sized<cursors::CursorCommand>> ToCommand(const v1::ResetCursorRequest& request, const ApiLimits& limits,
                                                        Time) {
  RETURN_IF_ERROR(CheckCursorId(request, limits));
  RETURN_IF_ERROR(CheckSize(FieldPath("value"), request.value(), 0, kCursorValueBytesMax));
  Sized<cursors::CursorCommand> sized;
  sized.command = {Ticket(), cursors::Verb::kReset, request.queue(), request.name(), request.value()};
  sized.bytes = sizeof(cursors::CursorCommand) + request.value().size();
  return sized;
}

absl::StatusOr<cursors::CursorCommand> ToCommand(const v1::DeleteCursorRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckCursorId(request, limits));
  return cursors::CursorCommand{Ticket(), cursors::Verb::kDelete, request.queue(), request.name()};
}

absl::StatusOr<cursors::ListCommand> ToCommand(const v1::ListCursorsRequest& request, const ApiLimits& limits) {
  return ToCursorList(request, "ListCursors", limits);
}

absl::StatusOr<Sized<cursors::CursorCommand>> ToCommand(const v1::SeekCursorRequest& request, const ApiLimits& limits,
                                                        Time) {
  RETURN_IF_ERROR(CheckCursorId(request, limits));
  Sized<cursors::CursorCommand> sized;
  sized.command = {Ticket(), cursors::Verb::kCancelSeek, request.queue(), request.name()};
  if (!request.cancel()) {
    RETURN_IF_ERROR(CheckSeekTarget(request.target()));
    v1::SeekTarget target = request.target();
    target.DiscardUnknownFields();
    sized.command.verb = cursors::Verb::kSeek;
    sized.command.value = target.SerializeAsString();
  } else if (request.has_target()) {
    return BadField(FieldPath("target"), "cannot be combined with cancel");
  }
  sized.bytes = sizeof(cursors::CursorCommand) + sized.command.value.size();
  return sized;
}

absl::StatusOr<cursors::SourceCommand> ToReportCommand(const v1::ReportSourceRequest& request, const ApiLimits& limits,
                                                       const std::string& reporter) {
  if (!request.queue().empty()) RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckName(FieldPath("name"), request.name(), limits.name));
  RETURN_IF_ERROR(CheckName(FieldPath("kind"), request.kind(), limits.name));
  const v1::RelayReport& relay = request.relay();
  RETURN_IF_ERROR(CheckSize(FieldPath("relay.instance"), relay.instance(), 1, kSourceLabelBytesMax));
  RETURN_IF_ERROR(CheckNumber(FieldPath("relay.state"), relay.state(), v1::SOURCE_STATE_STARTING, v1::SourceState_MAX));
  RETURN_IF_ERROR(CheckSize(FieldPath("relay.message"), relay.message(), 0, kSourceMessageBytesMax));
  RETURN_IF_ERROR(CheckCount(FieldPath("gaps"), static_cast<size_t>(request.gaps_size()), cursors::kGapsMax));
  auto report = std::make_shared<cursors::SourceReport>();
  for (int i = 0; i < request.gaps_size(); ++i) {
    RETURN_IF_ERROR(CheckSize(FieldPath("gaps", i), request.gaps(i), 1, kSourceMessageBytesMax));
    report->gaps.push_back(request.gaps(i));
  }
  report->kind = request.kind();
  report->multi_queue = request.queue().empty();
  report->reporter = reporter;
  report->relay = {relay.instance(), static_cast<cursors::SourceState>(relay.state()), relay.message()};
  report->stopping = request.stopping();
  return cursors::SourceCommand{Ticket(),         cursors::SourceVerb::kReport, request.queue(), request.name(), 0,
                                std::move(report)};
}

absl::StatusOr<cursors::ListCommand> ToCommand(const v1::ListSourcesRequest& request, const ApiLimits& limits) {
  ASSIGN_OR_RETURN(cursors::ListCommand command, ToCursorList(request, "ListSources", limits));
  command.sources = true;
  return command;
}

absl::StatusOr<cursors::SourceCommand> ToCommand(const v1::AcknowledgeGapsRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSourceId(request, limits));
  return cursors::SourceCommand{Ticket(), cursors::SourceVerb::kAcknowledge, request.queue(), request.name(),
                                request.last_number()};
}

absl::StatusOr<cursors::SourceCommand> ToCommand(const v1::DeleteSourceRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckSourceId(request, limits));
  return cursors::SourceCommand{Ticket(), cursors::SourceVerb::kDelete, request.queue(), request.name()};
}

}  // namespace penstock::broker
