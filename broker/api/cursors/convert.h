#ifndef PENSTOCK_BROKER_API_CURSORS_CONVERT_H_
#define PENSTOCK_BROKER_API_CURSORS_CONVERT_H_

// Validates the requests of SourceService and converts them to commands.

#include "broker/api/tasks/convert.h"
#include "penstock/v1/source_service.pb.h"

namespace penstock::broker {

absl::StatusOr<Sized<EnqueueCommand>> ToCommand(const v1::AdvanceCursorRequest& request, const ApiLimits& limits,
                                                Time now);
absl::StatusOr<cursors::CursorCommand> ToCommand(const v1::GetCursorRequest& request, const ApiLimits& limits);
absl::StatusOr<Sized<cursors::CursorCommand>> ToCommand(const v1::ResetCursorRequest& request, const ApiLimits& limits,
                                                        Time now);
absl::StatusOr<cursors::CursorCommand> ToCommand(const v1::DeleteCursorRequest& request, const ApiLimits& limits);
absl::StatusOr<cursors::ListCommand> ToCommand(const v1::ListCursorsRequest& request, const ApiLimits& limits);
absl::StatusOr<Sized<cursors::CursorCommand>> ToCommand(const v1::SeekCursorRequest& request, const ApiLimits& limits,
                                                        Time now);

// `reporter` is the caller's principal. The queue of a multi-queue source is left empty.
absl::StatusOr<cursors::SourceCommand> ToReportCommand(const v1::ReportSourceRequest& request, const ApiLimits& limits,
                                                       const std::string& reporter);
absl::StatusOr<cursors::ListCommand> ToCommand(const v1::ListSourcesRequest& request, const ApiLimits& limits);
absl::StatusOr<cursors::SourceCommand> ToCommand(const v1::AcknowledgeGapsRequest& request, const ApiLimits& limits);
absl::StatusOr<cursors::SourceCommand> ToCommand(const v1::DeleteSourceRequest& request, const ApiLimits& limits);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_CURSORS_CONVERT_H_
