#include <map>

#include "absl/strings/str_join.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/cli/status_screen.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::cli {
namespace {

std::string StateOf(const v1::Worker& worker) {
  if (!worker.connected()) return "disconnected";
  if (worker.pull()) return "polling";
  if (worker.draining()) return "draining";
  return worker.retiring() ? "retiring" : "connected";
}

Row WorkerRow(const v1::Worker& worker, absl::Time now) {
  const int stuck = worker.stuck_task_ids_size();
  // In an order of their own: a map's has none.
  const std::map<std::string, std::string> labels(worker.labels().begin(), worker.labels().end());
  return {
      {{.title = "NAME", .shrink_to = 12}, {worker.name(), Style::kBold}},
      {{.title = "ID"}, worker.worker_id()},
      {{.title = "RELEASE", .shrink_to = 10, .hide_dashes = true}, worker.release().empty() ? "-" : worker.release()},
      {{.title = "STATE"},
       {StateOf(worker), worker.connected() && !worker.draining() ? Style::kPlain : Style::kYellow}},
      {{.title = "SLOTS", .right = true}, fmt::format("{}/{}", worker.started() + stuck, worker.concurrency())},
      {{.title = "STUCK", .right = true}, {std::to_string(stuck), stuck > 0 ? Style::kYellow : Style::kDim}},
      {{.title = "LAST SEEN", .right = true}, penstock::FormatDuration(FromProto(worker.silence())) + " ago"},
      {{.title = "CONNECTED", .right = true, .optional = 1}, Relative(FromProto(worker.connect_time()), now)},
      {{.title = "HOST:PID", .shrink_to = 10, .optional = 1},
       worker.pull() ? "-" : fmt::format("{}:{}", worker.host(), worker.pid())},
      {{.title = "QUEUES", .shrink_to = 10}, absl::StrJoin(worker.queues(), ",")},
      {{.title = "TYPES", .shrink_to = 10}, WorkerTypesText(worker)},
      {{.title = "LABELS", .shrink_to = 10, .optional = 1}, absl::StrJoin(labels, ",", absl::PairFormatter("="))},
      {{.title = "VERSION", .optional = 1}, worker.version()}};
}

}  // namespace

void AddWorkerCommands(const CommandGroup& root) {
  const CommandGroup group = root.AddGroup("worker", "List and drain workers",
                                           "penstock worker list\npenstock task list --worker mailer@host7    # its "
                                           "running tasks\npenstock worker drain mailer@host7");
  group.AddList("List connected workers, and disconnected workers within their grace period",
                "penstock worker list\npenstock task list --worker mailer@host7    # its running tasks", "workers",
                &AdminStub::ListWorkers, &v1::ListWorkersResponse::workers, WorkerRow);
  group.AddForEach("drain", "Shut down workers gracefully after their running tasks finish",
                   "penstock worker drain mailer@host7\npenstock worker drain w12 w13", "WORKER",
                   "Worker ID or unique worker name", &AdminStub::DrainWorker, [](const auto& request, const auto&) {
                     return fmt::format("worker {} is draining and will exit when its running tasks finish",
                                        request.worker());
                   });
}

}  // namespace penstock::cli
