#include "broker/api/cursors/convert.h"

#include <memory>
#include <utility>

namespace penstock::broker {
namespace {

constexpr size_t kCursorValueBytesMax = 64 << 10;
constexpr size_t kCursorDescriptionBytesMax = 256;

template <class Request>
absl::Status CheckCursorId(const Request& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), request.queue(), limits.name));
  RETURN_IF_ERROR(CheckPartition(FieldPath("queue"), request.queue(), limits));
  return CheckName(FieldPath("name"), request.name(), limits.name);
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
  sized.command.cursor = std::make_shared<const cursors::Cursor>(cursors::Cursor{
      request.queue(), request.name(), request.expected_version(), request.value(), request.description()});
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
  cursors::ListCommand command;
  ASSIGN_OR_RETURN(command.limit, ToPageSize(request.page_size(), limits));
  if (!request.name().empty()) RETURN_IF_ERROR(CheckName(FieldPath("name"), request.name(), limits.name));
  const std::string& token = request.page_token();
  if (!token.empty() && (token.find(',') == std::string::npos || token.size() > 2 * ApiLimits().name + 1)) {
    return BadField(FieldPath("page_token"), "is invalid; use the next_page_token that ListCursors returned");
  }
  command.name = request.name();
  command.after = token;
  return command;
}

}  // namespace penstock::broker
