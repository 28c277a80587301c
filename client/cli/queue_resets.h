#ifndef PENSTOCK_CLIENT_CLI_QUEUE_RESETS_H_
#define PENSTOCK_CLIENT_CLI_QUEUE_RESETS_H_

// Shows the settings that were chosen for a queue, and resets them. A setting has the name of its option.

#include <string>

#include "CLI/CLI.hpp"
#include "absl/status/statusor.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::cli {

// Adds its paths to the update mask with the prefix "settings.", which the paths of other options lack.
void AddResetOption(CLI::App& command, v1::UpdateQueueRequest* out);

// The mask to send. InvalidArgument if the options both set and reset something.
absl::StatusOr<google::protobuf::FieldMask> SettingsMaskOf(const v1::UpdateQueueRequest& given);

std::string ChosenSettingsText(const v1::Queue& queue);

}  // namespace penstock::cli

#endif  // PENSTOCK_CLIENT_CLI_QUEUE_RESETS_H_
