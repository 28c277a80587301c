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
    return absl::InvalidArgumentError(
        "use either --callers or --in-flight, not both; each caller has one request in flight");
  }
  // What is of no use without another one.
  constexpr const char* kPairs[][2] = {
      {"--keyed", "--keys"}, {"--skewed", "--groups"}, {"--backoff", "--failing"}, {"--run-time", "--slow"}};
  for (const auto& [option, other] : kPairs) {
    if (arguments.Has(option) && !arguments.Has(other)) {
      return absl::InvalidArgumentError(fmt::format("{} requires {}", option, other));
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
            "Enqueue this many tasks per second even if the broker falls behind; latency is measured from each task's "
            "planned time")
        ->default_str("200");
    AddDuration(command, "--duration", &out->duration, "Run for this long", absl::Milliseconds(100))
        ->default_str("10s");
  } else {
    AddNumber(command, "--tasks", &out->tasks, 1, 1'000'000'000, "Enqueue this many tasks")->default_str("200000");
    AddNumber(command, "--batch", &out->batch, 1, 10'000, "Enqueue this many tasks in each atomic batch")
        ->default_str("1");
    AddNumber(command, "--in-flight", &out->in_flight, 1, 1'000'000,
              "Allow this many unacknowledged tasks across all producers")
        ->default_str("4096");
    AddNumber(command, "--callers", &out->callers, 1, 10'000,
              "Use this many blocking threads across all producers, instead of --in-flight");
  }
  if (out->scenario == Scenario::kFill) {
    AddDuration(command, "--delay", &out->delay, "Make all tasks due this long after the benchmark starts",
                absl::Seconds(1));
  }
  AddNumber(command, "--keys", &out->keys, 1, 100'000'000, "Spread the tasks over this many FIFO keys");
  AddNumber(command, "--keyed", &out->keyed, 1, 100, "Give this percentage of tasks a FIFO key (requires --keys)")
      ->default_str("100");
  AddNumber(command, "--groups", &out->groups, 1, 100'000'000, "Spread the tasks over this many groups");
  command.add_flag("--skewed", out->skewed, "Give the Nth group 1/N as many tasks as the first (requires --groups)");
  AddNumber(command, "--priorities", &out->priorities, 1, 10, "Spread the tasks over this many priorities")
      ->default_str("1");
  AddSize(command, "--payload", &out->payload_bytes, "Set the payload size", 8, 16 << 20)->default_str("256B");
  AddNumber(command, "--producers", &out->producers, 1, 1'000, "Open this many producer connections")->default_str("1");
}

void AddScenario(const CommandGroup& bench, Scenario scenario, const std::string& help, const std::string& examples) {
  auto [command, arguments] = bench.Add(ToString(scenario), help, examples, Bench);
  arguments.command = &command;
  BenchOptions* const out = &arguments.options;
  out->scenario = scenario;
  if (scenario == Scenario::kIdle) {
    AddDuration(command, "--duration", &out->duration, "Run for this long", absl::Milliseconds(100))
        ->default_str("10s");
  } else {
    AddProducing(command, out);
  }
  if (out->HasWorkers() && scenario != Scenario::kIdle) {
    AddNumber(command, "--failing", &out->failing, 1, 100,
              "Fail this percentage of tasks once, except tasks with a FIFO key");
    AddDuration(command, "--backoff", &out->backoff, "Retry failed tasks after this long", absl::Milliseconds(1))
        ->default_str("1s");
    AddNumber(command, "--slow", &out->slow, 1, 100, "Make this percentage of tasks slow");
    AddDuration(command, "--run-time", &out->run_time, "Run each slow task for this long", absl::Microseconds(1))
        ->default_str("50ms");
  }
  if (out->HasWorkers()) {
    AddNumber(command, "--workers", &out->workers, 1, 1'000, "Open this many worker connections")->default_str("1");
    AddNumber(command, "--slots", &out->slots, 1, 1'000, "Run this many tasks concurrently on each worker")
        ->default_str("64");
  }
  // A worker takes from 1,000 queues at most.
  AddNumber(command, "--queues", &out->queues, 1, out->HasWorkers() ? 1'000 : 100'000,
            "Spread the tasks over this many numbered queues")
      ->default_str("1");
  command.add_flag("--relaxed", out->relaxed, "Acknowledge before fsync, which follows within 100 ms");
  AddDuration(command, "--retention", &out->retention,
              "Keep results for this long, even after the benchmark ends [the broker's default]");
  AddText(command, "--queue", &out->queue, "QUEUE", "Use this name for the temporary queue")->default_str(out->queue);
  command.add_flag("--force", out->force, "Delete the queue and all its tasks if it already exists");
  AddText(command, "--fsync-dir", &out->fsync_dir, "DIR",
          "Measure fdatasync in this directory; choose one on the same disk as the broker's data")
      ->default_str("$TMPDIR or /tmp");
}

}  // namespace

void AddBenchCommands(const CommandGroup& root) {
  const CommandGroup bench = root.AddGroup(
      "bench", "Measure throughput, latency and CPU cost; this saturates the broker, so do not run it in production",
      "penstock bench enqueue\n"
      "penstock bench latency --rate 1000 --duration 30s");
  AddScenario(bench, Scenario::kEnqueue, "Measure enqueue throughput",
              "penstock bench enqueue\n"
              "penstock bench enqueue --batch 100 --payload 4KiB\n"
              "penstock bench enqueue --callers 64   # 64 threads, each enqueueing one task at a time");
  AddScenario(bench, Scenario::kDrain, "Measure how fast no-op handlers drain a backlog",
              "penstock bench drain --tasks 1000000");
  AddScenario(bench, Scenario::kBoth, "Measure end-to-end throughput with concurrent producers and workers",
              "penstock bench both\n"
              "penstock bench both --producers 32 --in-flight 32 --workers 32 --slots 1");
  AddScenario(bench, Scenario::kFill, "Measure enqueue throughput and leave the backlog in place",
              "penstock bench fill --tasks 10000000 --batch 100\n"
              "penstock bench fill --tasks 1000000 --delay 1h --queues 100");
  AddScenario(bench, Scenario::kIdle, "Measure the CPU and memory cost of idle workers",
              "penstock bench idle --workers 1000 --slots 1");
  AddScenario(bench, Scenario::kLatency, "Measure the latency from enqueue to handler start at a fixed rate",
              "penstock bench latency\n"
              "penstock bench latency --rate 5000 --duration 1m -o json");
  AddWorkflowBenchCommand(bench);
}

}  // namespace penstock::cli
