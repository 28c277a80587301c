#include "client/cli/bench/bench_result.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"

namespace penstock::cli {
namespace {

struct BenchArguments {
  BenchOptions options;
  const CLI::App* command = nullptr;

  bool Has(const char* option) const {
    const CLI::Option* const found = command->get_option_no_throw(option);
    return found != nullptr && found->count() > 0;
  }
};

absl::Status Check(const BenchArguments& arguments) {
  if (arguments.Has("--callers") && arguments.Has("--in-flight")) {
    return absl::InvalidArgumentError("--callers: each has one call in flight; leave --in-flight out");
  }
  // What is of no use without another one.
  constexpr const char* kPairs[][2] = {
      {"--keyed", "--keys"}, {"--skewed", "--groups"}, {"--backoff", "--failing"}, {"--run-time", "--slow"}};
  for (const auto& [option, other] : kPairs) {
    if (arguments.Has(option) && !arguments.Has(other)) {
      return absl::InvalidArgumentError(fmt::format("{}: give {}, too", option, other));
    }
  }
  return absl::OkStatus();
}

absl::Status Bench(CommandContext& context, const BenchArguments& arguments) {
  // Now, not after all the work.
  if (context.globals.format == Format::kName) return absl::InvalidArgumentError(kHasNoName);
  RETURN_IF_ERROR(Check(arguments));
  BenchOptions options = arguments.options;
  if (options.scenario == Scenario::kIdle) options.tasks = 0;
  if (options.scenario == Scenario::kLatency) {
    options.tasks =
        std::max<uint64_t>(1, static_cast<uint64_t>(absl::ToDoubleSeconds(options.duration) * options.rate));
  }
  ASSIGN_OR_RETURN(const BenchResult result, RunBench(context, options));
  return PrintObject(context, RenderJson(result), "", [&] { return RenderText(result); });
}

void AddProducing(CLI::App& command, BenchOptions* out) {
  if (out->scenario == Scenario::kLatency) {
    AddReal(command, "--rate", &out->rate, 0.1, 1e6,
            "Tasks a second, whether the broker keeps up or not; latencies count from when a task was due")
        ->default_str("200");
    AddDuration(command, "--duration", &out->duration, "How long", absl::Milliseconds(100))->default_str("10s");
  } else {
    AddNumber(command, "--tasks", &out->tasks, 1, 1'000'000'000, "How many")->default_str("200000");
    AddNumber(command, "--batch", &out->batch, 1, 10'000, "Tasks of a call, stored all or none")->default_str("1");
    AddNumber(command, "--in-flight", &out->in_flight, 1, 1'000'000,
              "Tasks that may wait for their acknowledgement, over all producers; 1: one at a time")
        ->default_str("4096");
    AddNumber(command, "--callers", &out->callers, 1, 10'000,
              "Instead: threads that call and wait, over all producers");
  }
  if (out->scenario == Scenario::kFill) {
    AddDuration(command, "--delay", &out->delay, "All are due this long after the beginning", absl::Seconds(1));
  }
  AddNumber(command, "--keys", &out->keys, 1, 100'000'000,
            "The tasks take turns with so many FIFO keys, each of which runs one task at a time");
  AddNumber(command, "--keyed", &out->keyed, 1, 100, "With --keys: so many of 100 tasks have one")->default_str("100");
  AddNumber(command, "--groups", &out->groups, 1, 100'000'000, "And with so many groups, which share the queue");
  command.add_flag("--skewed", out->skewed,
                   "With --groups: the second has half as many tasks as the first, the third a third, and so on");
  AddNumber(command, "--priorities", &out->priorities, 1, 10, "And with so many priorities")->default_str("1");
  AddSize(command, "--payload", &out->payload_bytes, "Of a task", 8, 16 << 20)->default_str("256B");
  AddNumber(command, "--producers", &out->producers, 1, 1'000, "Connections that enqueue")->default_str("1");
}

void AddScenario(const CommandGroup& bench, Scenario scenario, const std::string& help, const std::string& examples) {
  auto [command, arguments] = bench.Add(ToString(scenario), help, examples, Bench);
  arguments.command = &command;
  BenchOptions* const out = &arguments.options;
  out->scenario = scenario;
  if (scenario == Scenario::kIdle) {
    AddDuration(command, "--duration", &out->duration, "How long", absl::Milliseconds(100))->default_str("10s");
  } else {
    AddProducing(command, out);
  }
  if (out->HasWorkers() && scenario != Scenario::kIdle) {
    AddNumber(command, "--failing", &out->failing, 1, 100, "So many of 100 tasks fail once; none with a FIFO key");
    AddDuration(command, "--backoff", &out->backoff, "Until they run again", absl::Milliseconds(1))->default_str("1s");
    AddNumber(command, "--slow", &out->slow, 1, 100, "So many of 100 tasks take their time");
    AddDuration(command, "--run-time", &out->run_time, "How much", absl::Microseconds(1))->default_str("50ms");
  }
  if (out->HasWorkers()) {
    AddNumber(command, "--workers", &out->workers, 1, 1'000, "Connections that take tasks")->default_str("1");
    AddNumber(command, "--slots", &out->slots, 1, 1'000, "Tasks that a worker runs at once")->default_str("64");
  }
  // A worker takes from 1,000 queues at most.
  AddNumber(command, "--queues", &out->queues, 1, out->HasWorkers() ? 1'000 : 100'000,
            "Spread the tasks over so many queues, whose names are numbered")
      ->default_str("1");
  command.add_flag("--relaxed", out->relaxed, "Acknowledge before fsync, which follows within 100 ms");
  AddDuration(command, "--retention", &out->retention,
              "How long results are kept, also after the benchmark; the broker's default otherwise");
  AddText(command, "--queue", &out->queue, "QUEUE", "The queue, which is made and deleted")->default_str(out->queue);
  command.add_flag("--force", out->force, "If the queue exists, delete it with everything in it");
  AddText(command, "--fsync-dir", &out->fsync_dir, "DIR",
          "Measure fdatasync there; name a folder on the data folder's disk")
      ->default_str("$TMPDIR or /tmp");
}

}  // namespace

void AddBenchCommands(const CommandGroup& root) {
  const CommandGroup bench =
      root.AddGroup("bench",
                    "Measures a broker, which it loads to the full (not one that others rely on): tasks a second, "
                    "latencies, its CPU time a task",
                    "penstock bench enqueue\n"
                    "penstock bench latency --rate 1000 --duration 30s");
  AddScenario(bench, Scenario::kEnqueue, "How fast tasks are stored",
              "penstock bench enqueue\n"
              "penstock bench enqueue --batch 100 --payload 4KiB\n"
              "penstock bench enqueue --callers 64   64 threads of one process, a task at a time each");
  AddScenario(bench, Scenario::kDrain, "How fast a backlog is worked off by handlers that do nothing",
              "penstock bench drain --tasks 1000000");
  AddScenario(bench, Scenario::kBoth, "Enqueuing and working at the same time",
              "penstock bench both\n"
              "penstock bench both --producers 32 --in-flight 32 --workers 32 --slots 1");
  AddScenario(bench, Scenario::kFill, "As enqueue, and leaves the queue as it is: a backlog to look at",
              "penstock bench fill --tasks 10000000 --batch 100\n"
              "penstock bench fill --tasks 1000000 --delay 1h --queues 100");
  AddScenario(bench, Scenario::kIdle, "What connected workers cost while there is nothing to do",
              "penstock bench idle --workers 1000 --slots 1");
  AddScenario(bench, Scenario::kLatency, "From enqueue to the handler's start, at a rate",
              "penstock bench latency\n"
              "penstock bench latency --rate 5000 --duration 1m -o json");
}

}  // namespace penstock::cli
