#include "client/cli/spool_command.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/spool/spool.h"
#include "common/status_details.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

ClientOptions SpoolClientOptions(const CommandContext& context, const SpoolFlags& flags) {
  ClientOptions options = context.MakeClientOptions();
  options.spool_dir = flags.directory;
  options.spool_max_bytes = flags.max_bytes.value_or(options.spool_max_bytes);
  options.spool_timeout = flags.timeout.value_or(std::min(options.spool_timeout, options.timeout));
  return options;
}

absl::StatusOr<std::unique_ptr<spool::Spool>> OpenSpool(CommandContext& context, const ClientOptions& options) {
  if (options.spool_timeout > absl::Minutes(1)) return InvalidField("--spool-timeout", "must be at most 1m");
  ASSIGN_OR_RETURN(Connection * connection, context.Broker());
  const auto report = [&context](const absl::Status& error) { context.Error(error); };
  return spool::Spool::Open(options, connection->route(), report);
}

// A misspelled directory must not look like an empty spool.
absl::Status CheckIsSpool(const std::string& directory) {
  ASSIGN_OR_RETURN(const auto age, spool::FileAge(spool::Path(directory) / spool::kTemporaryDirectory));
  // A cleanup job may have removed the empty subdirectories.
  ASSIGN_OR_RETURN(const SpoolStatus status, spool::ReadStatus(directory));
  if (!directory.empty() && (age || status.pending + status.failed > 0)) return absl::OkStatus();
  return absl::InvalidArgumentError(fmt::format("'{}' is not a spool directory; check the path", directory));
}

absl::Status PrintSpoolStatus(CommandContext& context, const std::string& directory, const SpoolStatus& status) {
  const std::string json = fmt::format(R"({{"pending":{},"pending_bytes":{},"failed":{}}})", status.pending,
                                       status.pending_bytes, status.failed);
  return PrintObject(context, json, directory, [&] {
    return fmt::format("{} pending ({}), {} failed\n", FormatCount(status.pending), FormatSize(status.pending_bytes),
                       FormatCount(status.failed));
  });
}

absl::Status ShowSpool(CommandContext& context, const SpoolFlags& flags) {
  RETURN_IF_ERROR(CheckIsSpool(flags.directory));
  ASSIGN_OR_RETURN(const SpoolStatus status, spool::ReadStatus(flags.directory));
  return PrintSpoolStatus(context, flags.directory, status);
}

absl::StatusOr<int> FlushSpool(CommandContext& context, const SpoolFlags& flags) {
  RETURN_IF_ERROR(CheckIsSpool(flags.directory));
  ASSIGN_OR_RETURN(const auto opened, OpenSpool(context, SpoolClientOptions(context, flags)));
  ASSIGN_OR_RETURN(const SpoolStatus status, opened->Flush(context.globals.timeout.value_or(absl::Minutes(1))));
  RETURN_IF_ERROR(PrintSpoolStatus(context, flags.directory, status));
  return status.failed == 0 ? kExitOk : kExitPartial;
}

}  // namespace

absl::StatusOr<v1::EnqueueManyResponse> SendOrSpool(CommandContext& context, const SpoolFlags& flags,
                                                    v1::EnqueueManyRequest request) {
  const ClientOptions options = SpoolClientOptions(context, flags);
  ASSIGN_OR_RETURN(const auto opened, OpenSpool(context, options));
  const absl::StatusOr<bool> emptied = opened->Deliver(options.spool_timeout);
  if (!emptied.ok()) context.Error(emptied.status());
  ASSIGN_OR_RETURN(spool::Spool::Response response, opened->Enqueue(std::move(request)));
  if (response) return *std::move(response);
  context.Note(fmt::format("spooled; deliver it with: penstock spool flush {}", Printable(flags.directory)));
  // Scripts read task IDs from the table and name formats, so these stay empty.
  if (context.globals.format != Format::kName) {
    RETURN_IF_ERROR(PrintObject(context, R"({"spooled":true})", "", [] { return std::string(); }));
  }
  return v1::EnqueueManyResponse();
}

void AddSpoolCommands(const CommandGroup& root) {
  const CommandGroup group =
      root.AddGroup("spool", "Inspect and deliver a producer's local spool",
                    "penstock spool status /var/spool/shop\npenstock spool flush /var/spool/shop");
  auto [show, shown] = group.Add("status", "Count the pending and failed files, without contacting a broker",
                                 "penstock spool status /var/spool/shop -o json", ShowSpool);
  AddText(show, "DIR", &shown.directory, "DIR", "Spool directory")->required();
  auto [flush, flushed] = group.Add("flush", "Deliver the pending files in order, for up to --timeout (default 1m)",
                                    "penstock spool flush /var/spool/shop --timeout 10m", FlushSpool);
  AddText(flush, "DIR", &flushed.directory, "DIR", "Spool directory")->required();
}

}  // namespace penstock::cli
