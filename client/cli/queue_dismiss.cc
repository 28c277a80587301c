// penstock queue dismiss

#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/output.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

absl::Status DismissWarning(CommandContext& context, const v1::DismissWarningRequest& request) {
  ASSIGN_OR_RETURN(const v1::DismissWarningResponse response, Call(context, &AdminStub::DismissWarning, request));
  return PrintMessage(context, response.queue(), request.queue(), [&] {
    return fmt::format("queue {}: warning {} is {}\n", request.queue(), request.code(),
                       request.ignore() ? "ignored from now on" : "dismissed until it occurs again");
  });
}

}  // namespace

void AddQueueDismissCommand(const CommandGroup& group) {
  const auto command = group.Add("dismiss", "Dismiss a queue's warning, or ignore it if the behavior is intended",
                                 "penstock queue dismiss orders changed-output-replay\n"
                                 "penstock queue dismiss orders changed-output-replay --ignore",
                                 DismissWarning);
  v1::DismissWarningRequest* const request = &command.arguments;
  AddText(command.app, "QUEUE", request->mutable_queue(), "QUEUE", "Queue name")->required();
  AddText(command.app, "CODE", request->mutable_code(), "CODE", "Warning code")->required();
  command.app.add_flag_callback(
      "--ignore", [request] { request->set_ignore(true); }, "Stop raising this warning; omit the flag to undo that");
}

}  // namespace penstock::cli
