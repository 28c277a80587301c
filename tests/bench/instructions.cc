// Does one thing with many tasks while callgrind counts its instructions: see instructions.py.
//
//   valgrind --tool=callgrind --instr-atstart=no instructions SCENARIO     prints "tasks N"
//   instructions --list                                                    prints the scenarios' names
//
// A task is one of 256 bytes, as `penstock bench` makes them, 100 of them in a frame and in a commit. Only what lies
// between CALLGRIND_START and CALLGRIND_STOP is counted, after a warm-up.

#include <valgrind/callgrind.h>

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/types/span.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workers/convert_worker.h"
#include "broker/api/workers/delivery_wire.h"
#include "broker/core/broker_core.h"
#include "broker/model/throttle.h"
#include "broker/storage/disk/rocksdb_store.h"
#include "broker/storage/memory_store.h"
#include "fmt/format.h"
#include "penstock/v1/task_service.pb.h"
#include "penstock/v1/worker_service.pb.h"
#include "tests/support/temp_folder.h"

namespace penstock::broker {
namespace {

constexpr int kBatch = 100;
constexpr int kBatches = 20;
constexpr Time kWall = 1'800'000'000 * kSecond;

// Counts nothing when it is not ours to count.
class Counting {
 public:
  explicit Counting(bool on) : on_(on) {
    if (on_) CALLGRIND_START_INSTRUMENTATION;
  }
  ~Counting() {
    if (on_) CALLGRIND_STOP_INSTRUMENTATION;
  }

 private:
  const bool on_;
};

void Check(const absl::Status& status) {
  if (status.ok()) return;
  fmt::print(stderr, "{}\n", std::string(status.message()));
  std::exit(1);
}

// Over what the tasks of a scenario are spread, and what holds them back.
struct Shape {
  int queues = 1;
  int keys = 0;    // 0: without
  int groups = 0;  // 0: without
  std::optional<ThrottleChange> throttle = std::nullopt;
  // The worker always has room for more, so that the throttle decides.
  bool much_credit = false;
  // Others that wait for tasks of another queue.
  int idle_workers = 0;
  // A backlog of so many tasks for each group, of which memory holds a small part; some run for long, so that the
  // groups come to be at different places of it.
  int scattered = 0;
  // Every task fails at its first attempt, and is due again at once.
  bool failing = false;
};

v1::TaskSpec Spec(const Shape& shape, int number) {
  v1::TaskSpec spec;
  spec.set_queue(fmt::format("queue-{}", number % shape.queues));
  spec.set_type("bench");
  spec.set_payload(std::string(256, 'x'));
  if (shape.keys != 0) spec.set_key(fmt::format("key-{}", number % shape.keys));
  if (shape.groups != 0) spec.set_group(fmt::format("group-{}", number % shape.groups));
  return spec;
}

v1::EnqueueStreamRequest EnqueueFrame(int frame, const Shape& shape) {
  v1::EnqueueStreamRequest request;
  request.set_frame_number(static_cast<uint64_t>(frame) + 1);
  for (int i = 0; i < kBatch; ++i) *request.add_tasks() = Spec(shape, frame * kBatch + i);
  return request;
}

EnqueueCommand ToEnqueue(const v1::EnqueueStreamRequest& request) {
  auto sized = ToCommand(request, std::string(kProducerIdBytes, 'p'), ApiLimits(), kWall);
  Check(sized.status());
  return std::move(sized->command);
}

// A core over a store in memory, and a worker that takes everything.
class Life {
 public:
  explicit Life(Shape shape) : shape_(std::move(shape)) {
    CoreOptions options;
    if (shape_.scattered != 0) options.block_cache_bytes = 4 << 20;
    auto core = BrokerCore::Recover(options, store_, {kWall, 0});
    Check(core.status());
    core_ = *std::move(core);
    OpenSessionCommand open;
    open.stream = Ticket(1);
    open.session_id = "session";
    open.worker_name = "worker";
    for (int i = 0; i < shape_.queues; ++i) open.queues.push_back(fmt::format("queue-{}", i));
    open.types = {{"bench", 0}};
    open.concurrency = 1'000;
    Step(open, false);
    for (int i = 0; i < shape_.idle_workers; ++i) {
      open.stream = Ticket(1'000 + static_cast<uint64_t>(i));
      open.session_id = fmt::format("idle-{}", i);
      open.queues = {"empty"};
      open.concurrency = 1;
      Step(open, false);
      SessionInput input;
      input.stream = open.stream;
      input.credit = 1;
      Step(std::move(input), false);
    }
    if (shape_.throttle) {
      ThrottleCommand throttle;
      throttle.ticket = Ticket(3);
      throttle.verb = ThrottleVerb::kCreate;
      throttle.name = "throttle";
      throttle.change = std::make_shared<const ThrottleChange>(*shape_.throttle);
      Step(std::move(throttle), false);
    }
    if (shape_.much_credit) {
      SessionInput input;
      input.stream = Ticket(1);
      input.credit = 1'000 - kBatch;
      Step(std::move(input), false);
    }
  }

  // Encoded before, as the edge hands it over.
  void Enqueue(int frame, bool count) {
    EnqueueCommand command = ToEnqueue(EnqueueFrame(frame, shape_));
    command.ticket = Ticket(2);
    Step(std::move(command), count);
  }
  // The worker asks for kBatch tasks and gets them.
  void Deliver(bool count) {
    SessionInput input;
    input.stream = Ticket(1);
    input.credit = kBatch;
    Step(std::move(input), count);
  }
  void Complete(bool count) {
    SessionInput input;
    input.stream = Ticket(1);
    input.frame_number = ++frame_;
    for (const auto& [task, token] : std::exchange(held_, {})) {
      TaskOutcome& outcome = input.outcomes.emplace_back();
      outcome.task = task;
      outcome.token = token;
      outcome.run_duration = shape_.scattered == 0 ? 100 : 100 << task.value() % 7;
      if (shape_.failing && failed_.insert(task).second) {
        outcome.kind = OutcomeKind::kFailed;
        outcome.delay = 0;
      }
    }
    if (input.outcomes.size() != kBatch) Check(absl::InternalError("not everything was delivered"));
    Step(std::move(input), count);
  }
  CommitBatch& last_writes() { return writes_; }

 private:
  void Step(Command command, bool count) {
    elapsed_ += kMilli;
    std::vector<Command> commands;
    commands.push_back(std::move(command));
    CoreBatch batch;
    {
      Counting counting(count);
      batch = core_->Step(absl::MakeSpan(commands), {kWall + elapsed_, elapsed_});
    }
    if (batch.sequence != 0) {
      Check(store_.Commit(batch.writes, true));
      core_->Committed();
    }
    writes_ = std::move(batch.writes);
    for (const Reply& reply : batch.effects.replies) Check(reply.status);
    for (const SessionMessage& message : batch.effects.session_messages) {
      if (message.end) Check(*message.end);
      for (const Delivery& delivery : message.deliveries) held_.emplace_back(delivery.task, delivery.token);
    }
  }

  const Shape shape_;
  MemoryStore store_;
  std::unique_ptr<BrokerCore> core_;
  Span elapsed_ = 0;
  uint64_t frame_ = 0;
  std::vector<std::pair<TaskId, FencingToken>> held_;
  std::set<TaskId> failed_;
  CommitBatch writes_;
};

// Fills a backlog of twice what is counted, so that delivering has some to choose from, and of two for each key.
std::unique_ptr<Life> Filled(const Shape& shape) {
  const int frames = std::max(2 * kBatches, std::max(2, shape.scattered) * std::max(shape.keys, shape.groups) / kBatch);
  auto life = std::make_unique<Life>(shape);
  for (int i = 0; i < frames; ++i) life->Enqueue(i, false);
  for (int i = 0; shape.scattered != 0 && i < frames / 2; ++i) {
    life->Deliver(false);
    life->Complete(false);
  }
  return life;
}

void CoreEnqueue(const Shape& shape) {
  Life life(shape);
  for (int i = 0; i < 2 * kBatches; ++i) life.Enqueue(i, i >= kBatches);
}

void CoreDeliver(const Shape& shape) {
  auto life = Filled(shape);
  for (int i = 0; i < 2 * kBatches; ++i) {
    life->Deliver(i >= kBatches);
    life->Complete(false);
  }
}

void CoreComplete(const Shape& shape) {
  auto life = Filled(shape);
  for (int i = 0; i < 2 * kBatches; ++i) {
    life->Deliver(false);
    life->Complete(i >= kBatches);
  }
}

// Both: a throttle that is full lets the next task go when one completes.
void CoreLife(const Shape& shape) {
  auto life = Filled(shape);
  for (int i = 0; i < 2 * kBatches; ++i) {
    life->Deliver(i >= kBatches);
    life->Complete(i >= kBatches);
  }
}

// Both attempts of each task.
void CoreRetry() {
  Life life({.failing = true});
  for (int i = 0; i < 2 * kBatches; ++i) {
    life.Enqueue(i, false);
    for (int attempt = 1; attempt <= 2; ++attempt) {
      life.Deliver(i >= kBatches);
      life.Complete(i >= kBatches);
    }
  }
}

ThrottleChange Cap(uint32_t max_running, ThrottlePer per = ThrottlePer::kAll) {
  ThrottleChange change;
  change.max_running = max_running;
  change.per = per;
  return change;
}

// `burst`: none is left after so many, until the next step.
ThrottleChange Rate(uint32_t tasks, uint32_t burst, ThrottlePer per = ThrottlePer::kAll) {
  ThrottleChange change;
  change.rate = ThrottleRate{tasks, kSecond, burst};
  change.per = per;
  return change;
}

void WireEnqueue() {
  std::vector<std::string> frames;
  for (int i = 0; i < 2 * kBatches; ++i) frames.push_back(EnqueueFrame(i, Shape()).SerializeAsString());
  v1::EnqueueStreamRequest request;
  for (int i = 0; i < 2 * kBatches; ++i) {
    Counting counting(i >= kBatches);
    if (!request.ParseFromString(frames[static_cast<size_t>(i)])) Check(absl::InternalError("a frame does not parse"));
    const EnqueueCommand command = ToEnqueue(request);
  }
}

void WireDeliver() {
  const std::string spec = Spec(Shape(), 0).SerializeAsString();
  for (int i = 0; i < 2 * kBatches; ++i) {
    Counting counting(i >= kBatches);
    std::vector<Delivery> deliveries(kBatch);
    for (uint16_t slot = 0; slot < kBatch; ++slot) {
      Delivery& delivery = deliveries[slot];
      delivery.task = TaskId(0, 1'000'000, slot);
      delivery.token = FencingToken(uint64_t{1'000'000'000'000} + slot);
      delivery.max_attempts = 20;
      delivery.create_time = kWall;
      delivery.run_timeout = 30 * kMinute;
      delivery.spec = spec;
    }
    const std::string wire = SerializeResponse(v1::WorkResponse(), deliveries);
  }
}

void WireOutcomes() {
  v1::WorkRequest request;
  request.set_credit(kBatch);
  request.set_frame_number(1);
  for (uint16_t slot = 0; slot < kBatch; ++slot) {
    v1::TaskOutcome* outcome = request.add_outcomes();
    outcome->set_task_id(TaskId(0, 1'000'000, slot).ToString());
    outcome->set_fencing_token(uint64_t{1'000'000'000'000} + slot);
    outcome->mutable_run_duration()->set_nanos(1'000);
    outcome->mutable_completed();
  }
  const std::string wire = request.SerializeAsString();
  for (int i = 0; i < 2 * kBatches; ++i) {
    Counting counting(i >= kBatches);
    auto parsed = NewWorkRequest();
    if (!parsed->ParseFromString(wire)) Check(absl::InternalError("a request does not parse"));
    Check(ToInput(parsed, wire.size(), ApiLimits(), kWall).status());
  }
}

// The commits of whole lives, as RocksDB takes them: log, memtable. Without fsync, which has no instructions of ours.
void StoreCommit() {
  testing::TempFolder folder;
  RocksDbStoreOptions options;
  options.path = folder / "db";
  auto store = OpenRocksDbStore(options, nullptr);
  Check(store.status());
  Life life{Shape()};
  auto commit = [&](bool count) {
    Counting counting(count);
    Check((*store)->Commit(life.last_writes(), false));
  };
  for (int i = 0; i < 2 * kBatches; ++i) {
    const bool count = i >= kBatches;
    life.Enqueue(i, false);
    commit(count);
    life.Deliver(false);
    commit(count);
    life.Complete(false);
    commit(count);
  }
}

const std::map<std::string, void (*)()>& Scenarios() {
  static const auto* const scenarios = new std::map<std::string, void (*)()>{
      {"core_enqueue", [] { CoreEnqueue({}); }},
      {"core_enqueue_1000_queues", [] { CoreEnqueue({.queues = 1'000}); }},
      {"core_deliver", [] { CoreDeliver({}); }},
      {"core_deliver_1000_queues", [] { CoreDeliver({.queues = 1'000}); }},
      {"core_complete", [] { CoreComplete({}); }},
      {"core_complete_1000_queues", [] { CoreComplete({.queues = 1'000}); }},
      // What order and limits cost a task from delivery to completion, and that a million keys or groups cost it
      // hardly more than a thousand.
      {"core_life", [] { CoreLife({}); }},
      {"core_life_1000_idle_workers", [] { CoreLife({.idle_workers = 1'000}); }},
      {"core_life_1000_keys", [] { CoreLife({.keys = 1'000}); }},
      {"core_life_1000000_keys", [] { CoreLife({.keys = 1'000'000}); }},
      {"core_life_1000_groups", [] { CoreLife({.groups = 1'000}); }},
      {"core_life_1000000_groups", [] { CoreLife({.groups = 1'000'000}); }},
      {"core_life_scattered_groups", [] { CoreLife({.groups = 1'000, .scattered = 40}); }},
      {"core_life_cap_open", [] { CoreLife({.throttle = Cap(100'000)}); }},
      {"core_life_cap_full", [] { CoreLife({.throttle = Cap(kBatch), .much_credit = true}); }},
      {"core_life_rate_open", [] { CoreLife({.throttle = Rate(1'000'000, 1'000'000)}); }},
      {"core_life_rate_full", [] { CoreLife({.throttle = Rate(100'000, kBatch)}); }},
      {"core_life_rate_1000_groups",
       [] { CoreLife({.groups = 1'000, .throttle = Rate(1'000, 1, ThrottlePer::kGroup)}); }},
      {"core_life_rate_50000_groups",
       [] { CoreLife({.groups = 50'000, .throttle = Rate(1'000, 1, ThrottlePer::kGroup)}); }},
      {"core_life_cap_1000_groups", [] { CoreLife({.groups = 1'000, .throttle = Cap(1, ThrottlePer::kGroup)}); }},
      {"core_life_cap_50000_groups", [] { CoreLife({.groups = 50'000, .throttle = Cap(1, ThrottlePer::kGroup)}); }},
      {"core_life_retried", CoreRetry},
      {"store_commit", StoreCommit},
      {"wire_deliver", WireDeliver},
      {"wire_enqueue", WireEnqueue},
      {"wire_outcomes", WireOutcomes},
  };
  return *scenarios;
}

int Run(const std::string& name) {
  if (name == "--list") {
    for (const auto& [scenario, run] : Scenarios()) fmt::print("{}\n", scenario);
    return 0;
  }
  const auto scenario = Scenarios().find(name);
  if (scenario == Scenarios().end()) {
    fmt::print(stderr, "no scenario \"{}\"; --list names them\n", name);
    return 64;
  }
  scenario->second();
  fmt::print("tasks {}\n", kBatch * kBatches);
  return 0;
}

}  // namespace
}  // namespace penstock::broker

int main(int argc, char** argv) { return penstock::broker::Run(argc == 2 ? argv[1] : ""); }
