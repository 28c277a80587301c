// Runs single tasks through the core beside many idle neighbors, while callgrind counts instructions; see idle_cost.py.

#include <valgrind/callgrind.h>

#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "broker/core/broker_core.h"
#include "broker/storage/memory_store.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr int kNeighbors = 3'000;
constexpr int kWarmUpTasks = 400;
constexpr int kTasks = 200;
constexpr Time kStart = 1'800'000'000 * kSecond;

void Check(const absl::Status& status) {
  if (status.ok()) return;
  fmt::print(stderr, "{}\n", status.ToString());
  std::abort();
}

class Bench {
 public:
  Effects Step(Command command) {
    CoreBatch batch = core_->Step(absl::MakeSpan(&command, 1), {kStart + ++steps_, 0});
    if (batch.sequence != 0) {
      CALLGRIND_TOGGLE_COLLECT;
      Check(store_.Commit(batch.writes, /*sync=*/true));
      CALLGRIND_TOGGLE_COLLECT;
      core_->Committed();
    }
    for (const Reply& reply : batch.effects.replies) Check(reply.status);
    return std::move(batch.effects);
  }
  Ticket NewTicket() { return Ticket(++tickets_); }

  void Connect(const std::string& host, std::vector<std::string> queues, uint32_t credit, HandledType type = {"t", 0}) {
    OpenSessionCommand hello;
    hello.stream = NewTicket();
    hello.labels["host"] = hello.worker_name = hello.session_id = host;
    hello.queues = std::move(queues);
    hello.types = {std::move(type)};
    Step(hello);
    SessionInput input;
    input.stream = hello.stream;
    input.credit = credit;
    Step(input);
  }

  Effects Enqueue(std::string_view queue) {
    EnqueueCommand command;
    command.ticket = NewTicket();
    NewTask& task = command.tasks.emplace_back();
    task.queue = queue;
    task.type = task.spec = "t";
    return Step(std::move(command));
  }

  void RunTask() {
    const Effects effects = Enqueue("busy");
    const SessionMessage& message = effects.session_messages.at(0);
    SessionInput input;
    input.stream = message.stream;
    input.credit = 1;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = message.deliveries.at(0).task;
    outcome.token = message.deliveries.at(0).token;
    Step(std::move(input));
  }

 private:
  MemoryStore store_;
  std::unique_ptr<BrokerCore> core_ = BrokerCore::Recover(CoreOptions(), store_, {kStart, 0}).value();
  Span steps_ = 0;
  uint64_t tickets_ = 0;
};

using Name = const std::string&;
using AddNeighbor = void (*)(Bench&, Name);

std::map<std::string, AddNeighbor> Scenarios() {
  return {
      {"alone", [](Bench&, Name) {}},
      {"own_queues", [](Bench& bench, Name name) { bench.Connect(name, {name}, 1); }},
      {"own_types",
       [](Bench& bench, Name name) {
         bench.Connect(name, {"busy"}, 1, {name, 0});
       }},
      {"own_labels", [](Bench& bench, Name name) { bench.Connect(name, {"busy"}, 1); }},
      {"own_labels_without_credit", [](Bench& bench, Name name) { bench.Connect(name, {"busy"}, 0); }},
      {"own_and_shared_queues",
       [](Bench& bench, Name name) {
         bench.Connect(name, {"busy", name}, 1);
       }},
      {"backlogs_without_workers", [](Bench& bench, Name name) { bench.Enqueue(name); }},
      {"backlogs_without_credit",
       [](Bench& bench, Name name) {
         bench.Connect(name, {name}, 0);
         bench.Enqueue(name);
       }},
      {"backlogs_at_type_limit",
       [](Bench& bench, Name name) {
         bench.Connect(name, {name}, 1, {"t", 1});
         bench.Enqueue(name);
       }},
      {"throttled_backlogs",
       [](Bench& bench, Name name) {
         if (name == "n0") {
           auto change = std::make_shared<ThrottleChange>();
           change->per = ThrottlePer::kQueue;
           change->max_running = 1;
           bench.Step(ThrottleCommand{bench.NewTicket(), ThrottleVerb::kCreate, "limit", change});
         }
         bench.Connect(name, {name}, 2);
         bench.Enqueue(name);
         bench.Enqueue(name);
       }},
      {"paused_backlogs",
       [](Bench& bench, Name name) {
         bench.Enqueue(name);
         bench.Step(QueueCommand{bench.NewTicket(), QueueVerb::kPause, name, {}});
         bench.Connect(name, {name}, 1);
       }},
      {"polls",
       [](Bench& bench, Name name) {
         pull::PollCommand poll;
         poll.ticket = bench.NewTicket();
         poll.poller.queues = {name};
         poll.wait = kMinute;
         bench.Step(poll);
       }},
      {"event_subscribers",
       [](Bench& bench, Name name) {
         bench.Enqueue(name);
         bench.Step(SubscribeCommand{bench.NewTicket(), name, ""});
       }},
  };
}

void Run(AddNeighbor add_neighbor) {
  Bench bench;
  bench.Connect("active", {"busy"}, 1);
  const TaskId waiting = std::get<EnqueueReply>(bench.Enqueue("waiting").replies.at(0).value).results.at(0).task;
  for (int i = 0; i < kNeighbors; ++i) add_neighbor(bench, "n" + std::to_string(i));
  for (int i = 0; i < kWarmUpTasks + kTasks; ++i) {
    if (i == kWarmUpTasks) CALLGRIND_START_INSTRUMENTATION;
    bench.RunTask();
    if (i % 10 != 0) continue;
    bench.Step(GetTaskCommand{bench.NewTicket(), waiting});
    bench.Step(QueueCommand{bench.NewTicket(), QueueVerb::kGet, "waiting", {}});
    bench.Step(TakeStatsCommand{bench.NewTicket()});
    bench.Step(SampleQueuesCommand{bench.NewTicket()});
  }
  CALLGRIND_STOP_INSTRUMENTATION;
  fmt::print("tasks {}\n", kTasks);
}

}  // namespace
}  // namespace penstock::broker

// Runs the named scenario, or lists all of them.
int main(int argc, char** argv) {
  for (const auto& [name, add_neighbor] : penstock::broker::Scenarios()) {
    if (argc == 1) std::puts(name.c_str());
    if (argc == 2 && name == argv[1]) penstock::broker::Run(add_neighbor);
  }
}
