#ifndef PENSTOCK_CLIENT_CLI_BULK_RUN_H_
#define PENSTOCK_CLIENT_CLI_BULK_RUN_H_

#include <string>

#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "penstock/v1/bulk_service.pb.h"

namespace penstock::cli {

// With `detach` prints the job's id and returns; otherwise shows on a terminal how far it is until it has
// ended, then prints it. The job is the broker's: it goes on if this command is interrupted.
absl::StatusOr<int> ReportBulkJob(CommandContext& context, const v1::BulkJob& job, bool detach);

// The same for one that was started before.
absl::StatusOr<int> WaitForBulkJob(CommandContext& context, const std::string& id);

// Waits without printing the job. It is an error if the job fails or is stopped.
absl::StatusOr<v1::BulkJob> WaitUntilDone(CommandContext& context, const v1::BulkJob& started);

// Print to stderr what a job or a redrive has skipped or changed as a side effect.
void NoteBulkWarnings(CommandContext& context, const v1::BulkJob& job);
void NoteCompensated(CommandContext& context, const google::protobuf::RepeatedPtrField<std::string>& workflows);

// "333 cancelled, 2 skipped; 335 tasks fitted, 1,000 seen".
std::string BulkCounts(const v1::BulkJob& job);
// Of a dry run, as in " (7 retryable, 3 dead)"; empty if no task has matched.
std::string StatesSuffix(const v1::BulkJob& job);
// Why a redrive has left tasks alone, as in " (2 superseded, 1 expired)"; empty if both are 0.
std::string ObsoleteSuffix(uint64_t superseded, uint64_t expired);
// "running".
std::string BulkStateWord(v1::BulkJobState state);
// "b00063f4e1a2b3c running: " and the counts, as a line.
std::string BulkLine(const v1::BulkJob& job);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_BULK_RUN_H_
