#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/estimate_text.h"
#include "client/cli/task_view.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

Cell PausedCell(const v1::HeldKey& key, absl::Time now) {
  if (!key.has_pause()) return "-";
  return {(key.pause().cooled() ? "cooldown " : "") + EndText(key.pause(), now), Style::kYellow};
}

Row KeyRow(const v1::HeldKey& key, absl::Time now) {
  return {{{.title = "KEY", .shrink_to = 12}, {key.key(), Style::kBold}},
          {{.title = "HELD BY"}, key.task_id()},
          {{.title = "STATE"}, {StateWord(key.state()), StyleOf(key.state())}},
          {{.title = "DUE"}, Relative(FromProto(key.run_time()), now)},
          {{.title = "WAITING", .right = true}, FormatCount(key.waiting())},
          {{.title = "TIME TO DRAIN"}, key.has_drained_in() ? EstimateText(key.drained_in()) : "-"},
          {{.title = "PAUSED"}, PausedCell(key, now)}};
}

absl::Status ReleaseKey(CommandContext& context, const v1::ReleaseKeyRequest& request) {
  ASSIGN_OR_RETURN(const v1::ReleaseKeyResponse response, Call(context, &AdminStub::ReleaseKey, request));
  return PrintMessage(context, response, request.key(), [&] {
    return fmt::format("key {} released; its next task can run\n", Printable(request.key()));
  });
}

}  // namespace

void AddKeyCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("key", "List and release FIFO keys",
                                           "penstock key list orders\npenstock key release orders customer-42");
  auto [list, listed] = group.AddList("List held keys and the number of tasks waiting for each",
                                      "penstock key list orders\npenstock key list orders -o json", "keys",
                                      &AdminStub::ListKeys, &v1::ListKeysResponse::keys, KeyRow);
  AddField(list, &listed, "QUEUE", "queue", "Queue name")->required();

  auto [release, released] =
      group.Add("release", "Release a key so that its next task can run; the task that holds it must not be running",
                "penstock key release orders customer-42", ReleaseKey);
  AddField(release, &released, "QUEUE", "queue", "Queue name")->required();
  AddField(release, &released, "KEY", "key", "FIFO key")->required();
}

}  // namespace penstock::cli
