// queue watch.

#include <utility>

#include "absl/time/clock.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/task_view.h"
#include "client/proto_time.h"
#include "common/clock.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

// Between two attempts to reach a broker that has gone away.
constexpr absl::Duration kPause = absl::Milliseconds(500);

// Prints tasks of a queue as they finish, until --timeout has passed or somebody interrupts it. A broker that goes away
// is waited for; what was missed is told on standard error.
class QueueWatch {
 public:
  QueueWatch(CommandContext& context, const v1::SubscribeTasksRequest& request)
      : context_(context), request_(request) {}

  absl::StatusOr<int> Run() {
    const absl::Duration deadline = context_.WaitDeadline();
    ASSIGN_OR_RETURN(Connection * broker, context_.Broker());
    while (true) {
      const absl::Status status = broker->Read(&TaskStub::SubscribeTasks, request_, deadline,
                                               [this](const v1::SubscribeTasksResponse& response) { Take(response); });
      if (ElapsedNow() >= deadline) return kExitOk;
      // A broker that never answered may be somewhere else; one that has gone away comes back.
      if (!heard_ || ExitCodeOf(status) != kExitUnavailable) return status.ok() ? absl::StatusOr<int>(kExitOk) : status;
      if (!std::exchange(away_, true))
        context_.Note("-- disconnected from the broker; tasks that finish in the meantime will not be shown");
      absl::SleepFor(kPause);
    }
  }

 private:
  void Take(const v1::SubscribeTasksResponse& response) {
    heard_ = true;
    if (std::exchange(away_, false)) context_.Note("-- reconnected to the broker");
    for (const v1::TaskEvent& event : response.events()) {
      PrintEvent(context_, event, event.task_id(), [&] { return Line(event); });
    }
    context_.console.out.flush();
    if (response.missed() > 0) {
      context_.Note(fmt::format("-- {} more finished but were not shown because the output could not keep up",
                                FormatCount(response.missed())));
    }
  }

  std::string Line(const v1::TaskEvent& event) const {
    std::string how = Paint(fmt::format("{:<9}", StateWord(event.state())), StyleOf(event.state()), context_.Color());
    if (event.state() == v1::TASK_STATE_DEAD) how += " (" + ReasonWord(event.dead_reason()) + ")";
    return fmt::format("{}  {}  {}  attempt {}  {}\n",
                       absl::FormatTime("%H:%M:%E3S", FromProto(event.time()), absl::LocalTimeZone()), event.task_id(),
                       Printable(event.type()), event.attempt(), how);
  }

  CommandContext& context_;
  const v1::SubscribeTasksRequest& request_;
  bool heard_ = false;
  bool away_ = false;
};

absl::StatusOr<int> WatchQueue(CommandContext& context, const v1::SubscribeTasksRequest& request) {
  return QueueWatch(context, request).Run();
}

}  // namespace

void AddQueueWatchCommand(const CommandGroup& group) {
  auto [watch, watched] =
      group.Add("watch", "Print tasks as they finish, until --timeout or Ctrl-C",
                "penstock queue watch mail\npenstock queue watch mail --state dead -o jsonl", WatchQueue);
  AddField(watch, &watched, "QUEUE", "queue", "Queue name")->required();
  AddField(watch, &watched, "--type TYPE", "type", "Filter by task type");
  const auto add_state = [request = &watched](int word) {
    constexpr v1::TaskState kEnds[] = {v1::TASK_STATE_COMPLETED, v1::TASK_STATE_CANCELLED, v1::TASK_STATE_DEAD};
    request->add_states(kEnds[word]);
  };
  AddWord(watch, "--state", "completed|cancelled|dead", add_state, "Filter by final state");
}

}  // namespace penstock::cli
