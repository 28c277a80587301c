#include <atomic>
#include <ctime>
#include <thread>

#include "absl/strings/escaping.h"
#include "absl/time/clock.h"
#include "client/cli/bench/bench_queue.h"
#include "client/cli/bench/consumers.h"
#include "client/cli/bench/interrupt.h"
#include "client/cli/command.h"
#include "client/cli/commands.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "nlohmann/json.hpp"

namespace penstock::cli {
namespace {

enum class Shape { kChain, kFanOut, kMap, kSleep };
constexpr const char* kShapeNames[] = {"chain", "fan-out", "map", "sleep"};
constexpr char kMapType[] = "bench.map";

struct WorkflowBenchOptions : BenchOptions {
  Shape shape = Shape::kChain;
  std::optional<uint64_t> workflows;
  std::optional<uint64_t> steps;
  std::optional<uint64_t> children;
  bool keep = false;

  const char* ShapeName() const { return kShapeNames[static_cast<int>(shape)]; }
  bool FansOut() const { return shape == Shape::kFanOut || shape == Shape::kMap; }
  uint64_t Workflows() const { return workflows.value_or(FansOut() ? 1 : 20'000); }
  // Per workflow, without the join of a fan-out.
  uint64_t Steps() const {
    return FansOut() ? children.value_or(10'000) : steps.value_or(shape == Shape::kChain ? 3 : 1);
  }
  // Per workflow, including its own task.
  uint64_t Completions() const { return Steps() + (shape == Shape::kFanOut ? 2 : 1); }
};

v1::TaskSpec MakeBenchWorkflow(const WorkflowBenchOptions& options) {
  v1::TaskSpec task;
  task.set_queue(options.queue);
  if (options.shape == Shape::kMap) {
    task.set_type(kMapType);
    return task;
  }
  v1::Workflow& graph = *task.mutable_workflow();
  graph.set_name(fmt::format("bench.{}", options.ShapeName()));
  const auto add_step = [&](const std::string& name) -> v1::WorkflowStep& {
    v1::WorkflowStep& step = *graph.add_steps();
    step.set_name(name);
    step.mutable_task()->set_type(kBenchType);
    return step;
  };
  if (options.shape == Shape::kSleep) {
    SetProto(absl::Hours(24), add_step("sleep").mutable_sleep());
  } else if (options.shape == Shape::kChain) {
    for (uint64_t i = 1; i <= options.Steps(); ++i) {
      v1::WorkflowStep& step = add_step(fmt::format("step-{}", i));
      step.set_input("$input");
      if (i > 1) step.add_depends_on(fmt::format("step-{}", i - 1));
    }
  } else {
    task.set_payload(nlohmann::json(std::vector<int>(options.Steps())).dump());
    task.set_content_type("application/json");
    const std::string data =
        absl::Base64Escape(MakePayload(options.payload_bytes, {}, {})).substr(0, options.payload_bytes);
    v1::WorkflowStep& each = add_step("each");
    each.set_for_each("$input");
    each.mutable_task()->set_payload(fmt::format(R"({{"data":"{}"}})", data));
    each.mutable_task()->set_content_type("application/json");
    (*each.mutable_inputs())["item"] = "$item";
    add_step("join").set_input("each");
  }
  return task;
}

// The durable handler of Shape::kMap. Payloads are slices of `noise`, so every run produces the same children.
absl::Status MapAndReadResults(TaskContext& task, const WorkflowBenchOptions& options, const std::string& noise) {
  uint64_t index = 0;
  const TaskSource next = [&]() -> std::optional<NewTask> {
    if (index == options.Steps()) return std::nullopt;
    const size_t offset = index++ * options.payload_bytes % (noise.size() - options.payload_bytes);
    return NewTask{.type = kBenchType, .payload = noise.substr(offset, options.payload_bytes)};
  };
  ASSIGN_OR_RETURN(const MapResults results, task.Map("each", next));
  return results.ForEach([](const absl::StatusOr<std::string>& result) { return result.status(); });
}

// Measures from the first enqueue until every workflow has completed or is asleep.
class WorkflowBench {
 public:
  WorkflowBench(CommandContext& context, const WorkflowBenchOptions& options)
      : context_(context), options_(options), queue_(context, options), consumers_(options) {}

  absl::Status Run() {
    RETURN_IF_ERROR(queue_.Make());
    absl::Status status = Measure();
    consumers_.Stop();
    if (!status.ok() || !options_.keep) status.Update(queue_.Remove());
    RETURN_IF_ERROR(status);
    return PrintObject(context_, Json(), "", [this] { return Text(); });
  }

 private:
  absl::Status Measure() {
    if (options_.shape != Shape::kSleep) RETURN_IF_ERROR(StartWorkers());
    ASSIGN_OR_RETURN(const BrokerUsage before, queue_.Usage());
    const std::clock_t cpu_before = std::clock();
    const absl::Duration began = ElapsedNow();
    std::vector<absl::Status> statuses(static_cast<size_t>(options_.producers));
    std::vector<std::thread> producers;
    for (absl::Status& status : statuses) producers.emplace_back([this, &status] { status = Produce(); });
    for (std::thread& producer : producers) producer.join();
    for (const absl::Status& status : statuses) RETURN_IF_ERROR(status);
    RETURN_IF_ERROR(Await([this] { return IsDone(); }));
    result_.elapsed = ElapsedNow() - began;
    result_.own_cpu = absl::Seconds(std::clock() - cpu_before) / CLOCKS_PER_SEC;
    ASSIGN_OR_RETURN(const BrokerUsage after, queue_.Usage());
    result_.broker = after.Since(before);
    result_.memory_before = before.memory_bytes;
    result_.tasks = options_.Workflows() * options_.Steps();
    return absl::OkStatus();
  }

  absl::Status StartWorkers() {
    RETURN_IF_ERROR(consumers_.StartWith(context_.MakeClientOptions(), [this](Worker& worker) {
      worker.RegisterRaw(kMapType, [this](TaskContext& task, std::string_view) {
        const absl::Status status = MapAndReadResults(task, options_, noise_);
        return status.ok() ? Outcome::Done() : Outcome::FromStatus(status);
      });
      worker.RegisterRaw(kBenchType, [this](TaskContext&, std::string_view) {
        ++handled_;
        return options_.FansOut() ? Outcome::Done("1", "application/json") : Outcome::Done();
      });
    }));
    return Await([this] { return queue_.WorkersConnected(options_.workers); });
  }

  // Runs on each producer's thread.
  absl::Status Produce() {
    constexpr size_t kRequestBytes = 2 << 20;
    ASSIGN_OR_RETURN(const std::unique_ptr<Connection> connection,
                     Connection::Open(context_.MakeClientOptions(), context_.broker_version));
    const v1::TaskSpec model = MakeBenchWorkflow(options_);
    const uint64_t batch = std::clamp<uint64_t>(kRequestBytes / (model.ByteSizeLong() + options_.payload_bytes), 1,
                                                static_cast<uint64_t>(options_.batch));
    v1::EnqueueManyRequest request;
    while (Interrupt::number() == 0) {
      const uint64_t first = claimed_.fetch_add(batch);
      if (first >= options_.Workflows()) break;
      const int count = static_cast<int>(std::min(batch, options_.Workflows() - first));
      while (request.tasks_size() < count) *request.add_tasks() = model;
      while (request.tasks_size() > count) request.mutable_tasks()->RemoveLast();
      if (!options_.FansOut()) {
        for (v1::TaskSpec& task : *request.mutable_tasks())
          task.set_payload(MakePayload(options_.payload_bytes, {}, {}));
      }
      RETURN_IF_ERROR(connection->Call(&TaskStub::EnqueueMany, request).status());
    }
    return absl::OkStatus();
  }

  absl::StatusOr<bool> IsDone() {
    // Polling costs the broker CPU, so it is rare until the handlers have seen every step.
    const bool steps_remain = handled_ < options_.Workflows() * options_.Steps();
    if (steps_remain && ElapsedNow() < next_poll_) return false;
    next_poll_ = ElapsedNow() + absl::Milliseconds(50);
    ASSIGN_OR_RETURN(const v1::GetQueueResponse response, Call(context_, &AdminStub::GetQueue, options_.queue));
    const v1::QueueStats& stats = response.queue().stats();
    if (stats.dead() > 0 || stats.cancelled_total() > 0) {
      return absl::UnknownError(
          "a workflow failed or was cancelled; check that --payload and --children fit limits.payload");
    }
    if (options_.shape == Shape::kSleep) return stats.blocked() >= options_.Workflows();
    return stats.completed_total() >= options_.Workflows() * options_.Completions();
  }

  static absl::Status Await(absl::FunctionRef<absl::StatusOr<bool>()> condition) {
    while (Interrupt::number() == 0) {
      ASSIGN_OR_RETURN(const bool met, condition());
      if (met) return absl::OkStatus();
      absl::SleepFor(absl::Milliseconds(2));
    }
    return absl::CancelledError("interrupted");
  }

  double WorkflowsPerSecond() const { return result_.TasksPerSecond() / static_cast<double>(options_.Steps()); }
  const char* Durability() const { return options_.relaxed ? "relaxed" : "sync"; }

  std::string Text() const {
    const BrokerUsage& broker = result_.broker;
    Facts facts(15);
    facts.Add("  workflows",
              fmt::format("{}/s in {}", FormatRate(WorkflowsPerSecond()), penstock::FormatDuration(result_.elapsed)));
    facts.Add("  steps", FormatRate(result_.TasksPerSecond()) + "/s");
    facts.Add("  broker", fmt::format("{:.2f} CPU seconds per million steps, {} of memory ({} before)",
                                      result_.BrokerCpuPerMillion(), FormatSize(broker.memory_bytes),
                                      FormatSize(result_.memory_before)));
    facts.Add("  disk", fmt::format("{}, {}, {} written", CountOf(broker.commits, "commit"),
                                    CountOf(broker.syncs, "fsync"), FormatSize(broker.written_bytes)));
    facts.Add("  this process", fmt::format("{:.2f} CPU seconds per million steps", result_.OwnCpuPerMillion()));
    return fmt::format("{}: {} of {}, payloads of {}, durability {}\n\n{}", options_.ShapeName(),
                       CountOf(options_.Workflows(), "workflow"), CountOf(options_.Steps(), "step"),
                       FormatSize(options_.payload_bytes), Durability(), facts.text);
  }

  std::string Json() const {
    nlohmann::ordered_json json = {{"scenario", "workflow"},
                                   {"shape", options_.ShapeName()},
                                   {"workflows", options_.Workflows()},
                                   {"steps", result_.tasks},
                                   {"payload_bytes", options_.payload_bytes},
                                   {"durability", Durability()},
                                   {"seconds", absl::ToDoubleSeconds(result_.elapsed)},
                                   {"workflows_per_second", WorkflowsPerSecond()},
                                   {"steps_per_second", result_.TasksPerSecond()}};
    json["broker"] = {{"cpu_seconds_per_million", result_.BrokerCpuPerMillion()},
                      {"memory_bytes", result_.broker.memory_bytes},
                      {"memory_bytes_before", result_.memory_before},
                      {"commits", result_.broker.commits},
                      {"syncs", result_.broker.syncs},
                      {"written_bytes", result_.broker.written_bytes}};
    json["client"] = {{"cpu_seconds_per_million", result_.OwnCpuPerMillion()}};
    return json.dump();
  }

  CommandContext& context_;
  const WorkflowBenchOptions& options_;
  const std::string noise_ = MakePayload(4 << 20, {}, {});
  BenchQueue queue_;
  BenchResult result_;
  absl::Duration next_poll_;
  std::atomic<uint64_t> claimed_ = 0;  // workflows that producers have taken on
  std::atomic<uint64_t> handled_ = 0;
  Consumers consumers_;
};

absl::Status BenchWorkflows(CommandContext& context, const WorkflowBenchOptions& options) {
  if (context.globals.format == Format::kName) return absl::InvalidArgumentError(kHasNoName);
  if (options.steps && options.shape != Shape::kChain)
    return absl::InvalidArgumentError("--steps requires --shape chain");
  if (options.children && !options.FansOut())
    return absl::InvalidArgumentError("--children requires --shape fan-out or map");
  const Interrupt interrupt;
  return WorkflowBench(context, options).Run();
}

}  // namespace

void AddWorkflowBenchCommand(const CommandGroup& group) {
  auto [command, options] = group.Add("workflow", "Measure chains, fan-outs or sleeping workflows",
                                      "penstock bench workflow\n"
                                      "penstock bench workflow --shape fan-out --children 10000\n"
                                      "penstock bench workflow --shape sleep --workflows 1000000 --keep",
                                      BenchWorkflows);
  options.batch = 100;
  options.producers = 4;
  AddWord(command, "--shape", "chain|fan-out|map|sleep", &options.shape,
          "Run steps in sequence, for_each with a join, a durable handler's map, or a sleep of 24 hours")
      ->default_str("chain");
  AddNumber(command, "--workflows", &options.workflows, 1, 100'000'000,
            "Start this many workflows [20000, or 1 fan-out]");
  AddNumber(command, "--steps", &options.steps, 1, 1'000, "Give each chain this many steps")->default_str("3");
  AddNumber(command, "--children", &options.children, 1, 1'000'000, "Give each fan-out this many children")
      ->default_str("10000");
  AddSize(command, "--payload", &options.payload_bytes, "Set the payload size of each step", 8, 512 << 10)
      ->default_str("256B");
  AddNumber(command, "--batch", &options.batch, 1, 10'000, "Start up to this many workflows per request")
      ->default_str("100");
  AddNumber(command, "--producers", &options.producers, 1, 1'000,
            "Open this many producer connections, each with one request in flight")
      ->default_str("4");
  AddNumber(command, "--workers", &options.workers, 1, 1'000, "Open this many worker connections")->default_str("1");
  AddNumber(command, "--slots", &options.slots, 1, 1'000, "Run this many tasks concurrently on each worker")
      ->default_str("64");
  command.add_flag("--relaxed", options.relaxed, "Acknowledge before fsync, which follows within 100 ms");
  AddDuration(command, "--retention", &options.retention, "Keep results for this long [the broker's default]");
  AddText(command, "--queue", &options.queue, "QUEUE", "Use this name for the temporary queue")
      ->default_str(options.queue);
  command.add_flag("--force", options.force, "Delete the queue and all its tasks if it already exists");
  command.add_flag("--keep", options.keep, "Keep the queue and its workflows, for example to measure a restart");
}

}  // namespace penstock::cli
