#ifndef PENSTOCK_CLIENT_CLI_FILES_ATTACH_H_
#define PENSTOCK_CLIENT_CLI_FILES_ATTACH_H_

// The option --attach, which gives a new task its input files.

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "CLI/CLI.hpp"
#include "absl/status/statusor.h"
#include "client/cli/context.h"
#include "client/client.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::cli {

using Attachments = std::map<std::string, FileSource>;

void AddAttachOption(CLI::App& command, std::vector<std::string>* out);

// Parses the values of --attach, and checks that their files can be read. `payload` is the positional argument.
// `stdin_taken`: another argument reads standard input.
absl::StatusOr<Attachments> ParseAttachments(const CommandContext& context, const std::vector<std::string>& values,
                                             const std::string& payload, bool stdin_taken);

// Uploads the files, if any, and enqueues the task with them.
absl::StatusOr<v1::EnqueueResponse> EnqueueWithFiles(CommandContext& context, v1::EnqueueRequest* request,
                                                     Attachments files);

// A client for transfers, which continue through a restart of the broker. Fails at once if there is no broker now.
absl::StatusOr<std::unique_ptr<Client>> ConnectForTransfer(CommandContext& context);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_FILES_ATTACH_H_
