#include "tests/simulation/sim_operator.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "common/status_details.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker {
namespace {

using histcheck::Op;

constexpr const char* kFifoKeys[] = {"f1", "f2", "f3"};
constexpr const char* kGroups[] = {"g1", "g2"};
constexpr const char* kVerbNames[] = {"create", "update", "pause", "resume", "drain", "purge", "delete"};

}  // namespace

SimOperator::SimOperator(SimWorld& world) : world_(world), loop_(world.loop()), random_(world.config().seed * 64 + 9) {}

void SimOperator::Start() {
  if (world_.has(Feature::kShares)) return SetWeights();
  if (world_.has(Feature::kRelaxed)) {
    for (const std::string& queue : world_.queues()) {
      if (random_.OneIn(2)) continue;
      histcheck::Event& line = world_.Log(Op::kQueue);
      line.q = queue;
      line.relaxed = true;
      QueueCommand command;
      command.verb = QueueVerb::kCreate;
      command.queue = queue;
      command.settings.relaxed = true;
      Change(std::move(command), [](const absl::Status&) {});
    }
  }
  if (world_.has(Feature::kQueueLimits)) {
    for (const std::string& queue : world_.queues()) {
      if (random_.OneIn(2)) LimitQueue(queue, QueueVerb::kUpdate);
    }
  }
  if (world_.has(Feature::kThrottles)) ChangeThrottle(ThrottleVerb::kCreate);
  if (world_.has(Feature::kDeadKeys)) {
    for (const std::string& queue : world_.queues()) BlockKeys(queue, QueueVerb::kCreate, true);
  }
  Later();
}

void SimOperator::SetWeights() {
  for (const std::string& queue : world_.queues()) {
    QueueCommand command;
    command.verb = QueueVerb::kCreate;
    command.queue = queue;
    command.settings.group_weights.emplace();
    for (const char* group : kGroups) {
      (*command.settings.group_weights)[group] = static_cast<double>(random_.Between(1, 5));
    }
    Change(std::move(command), [](const absl::Status&) {});
  }
}

void SimOperator::Later() {
  loop_.After(random_.About(world_.config().span / 30 + 1), [this] {
    if (world_.quiet()) return;
    Act();
    Later();
  });
}

void SimOperator::Act() {
  if (world_.has(Feature::kQueueLimits) && random_.OneIn(4)) {
    return LimitQueue(random_.Pick(world_.queues()), random_.OneIn(3) ? QueueVerb::kCreate : QueueVerb::kUpdate);
  }
  if (world_.has(Feature::kThrottles) && random_.OneIn(3)) {
    static constexpr ThrottleVerb kVerbs[] = {ThrottleVerb::kCreate, ThrottleVerb::kUpdate, ThrottleVerb::kUpdate,
                                              ThrottleVerb::kGet,    ThrottleVerb::kGet,    ThrottleVerb::kDelete};
    return ChangeThrottle(kVerbs[random_.Below(6)]);
  }
  if (world_.has(Feature::kDeadKeys) && random_.OneIn(6)) {
    const QueueVerb verb = random_.OneIn(3) ? QueueVerb::kCreate : QueueVerb::kUpdate;
    return BlockKeys(random_.Pick(world_.queues()), verb, !random_.OneIn(4));
  }
  if (world_.has(Feature::kKeyReleases) && random_.OneIn(2)) return ReleaseKey();
  switch (random_.Below(4)) {
    case 0:
    case 1:
      return ChangeQueue();
    case 2:
      if (world_.has(Feature::kDead)) ChangeDead();
      return;
    default:
      if (world_.has(Feature::kQueries)) Look();
  }
}

void SimOperator::Change(QueueCommand command, std::function<void(const absl::Status&)> done) {
  const uint64_t call = world_.NextNumber();
  const QueueVerb verb = command.verb;
  histcheck::Event& line = world_.Log(Op::kAsk, "operator");
  line.call = static_cast<int64_t>(call);
  line.kind = kVerbNames[static_cast<size_t>(verb)];
  line.q = command.queue;
  if (const auto& blocks = command.settings.dead_blocks_key; blocks) line.dead_key = *blocks ? "block" : "release";
  const bool limits = command.settings.drop_oldest.has_value();
  if (limits) {
    line.max_waiting = static_cast<int64_t>(*command.settings.max_waiting);
    line.max_bytes = static_cast<int64_t>(*command.settings.max_waiting_bytes);
    line.overflow = *command.settings.drop_oldest ? "drop" : "reject";
  }
  if (const auto& weights = command.settings.group_weights; weights) {
    for (const auto& [group, weight] : *weights) line.weights += fmt::format("{}={},", group, weight);
  }
  const QueuePart& part = command.part;
  if (part.scope == CoolScope::kType) line.type = part.name;
  if (part.scope == CoolScope::kGroup) line.group = part.name;
  if (part.scope == CoolScope::kKey) line.key = part.name;
  if (command.duration > 0) line.delay = command.duration;
  const bool part_paused = verb == QueueVerb::kPause && part.scope != CoolScope::kQueue;
  const bool for_a_time = command.duration > 0;
  world_.Call(std::move(command), 100, 5 * kSecond,
              [this, call, verb, limits, part_paused, for_a_time, done = std::move(done)](const absl::Status& status,
                                                                                          const Reply* reply) {
                histcheck::Event& told = world_.Log(Op::kTold, "operator");
                told.call = static_cast<int64_t>(call);
                told.phase = PhaseOf(status);
                if (status.ok()) {
                  if (limits) world_.Cover(Point::kQueueLimited);
                  if (part_paused) world_.Cover(Point::kPartPaused);
                  if (for_a_time) world_.Cover(Point::kPausedForATime);
                  if (verb != QueueVerb::kDelete)
                    told.n = static_cast<int64_t>(std::get<QueueReply>(reply->value).purged);
                  static constexpr Point kDone[] = {Point::kQueueCreated, Point::kQueueUpdated, Point::kQueuePaused,
                                                    Point::kQueueResumed, Point::kQueueDrained, Point::kQueuePurged,
                                                    Point::kQueueDeleted};
                  if (verb != QueueVerb::kPurge || told.n > 0) world_.Cover(kDone[static_cast<size_t>(verb)]);
                } else if (absl::IsAlreadyExists(status)) {
                  world_.Cover(Point::kQueueExists);
                } else if (absl::IsNotFound(status)) {
                  world_.Cover(Point::kQueueNotFound);
                } else if (absl::IsFailedPrecondition(status)) {
                  world_.Cover(Point::kQueueBusy);
                } else if (absl::IsResourceExhausted(status) && LimitOf(status) == "limits.queues") {
                  world_.Cover(Point::kQueueLimit);
                }
                done(status);
              });
}

QueuePart SimOperator::DrawPart() {
  switch (random_.Below(3)) {
    case 0:
      return {CoolScope::kType, random_.Pick(world_.types())};
    case 1:
      return {CoolScope::kGroup, random_.Pick(kGroups)};
    default:
      return {CoolScope::kKey, random_.Pick(kFifoKeys)};
  }
}

void SimOperator::ChangeQueue() {
  QueueCommand command;
  command.queue = world_.queues()[random_.Below(world_.queues().size())];
  switch (random_.Below(12)) {
    case 0:
      if (!world_.has(Feature::kPurges)) return;
      command.verb = QueueVerb::kPurge;
      break;
    case 1:
      if (!world_.has(Feature::kDeletes)) return;
      command.verb = QueueVerb::kDelete;
      command.force = !random_.OneIn(3);
      break;
    case 2:
    case 3:
      if (!world_.has(Feature::kPauses)) return;
      command.verb = QueueVerb::kPause;
      break;
    case 4:
      if (!world_.has(Feature::kQueueDrains)) return;
      command.verb = QueueVerb::kDrain;
      break;
    case 5:
      command.verb = QueueVerb::kCreate;
      break;
    case 6:
      if (!world_.has(Feature::kPolicies)) return;
      command.verb = QueueVerb::kUpdate;
      command.settings.run_timeout = kMinute;
      break;
    default:
      command.verb = QueueVerb::kResume;
  }
  const bool pauses = command.verb == QueueVerb::kPause;
  if (world_.has(Feature::kPartPauses) && (pauses || command.verb == QueueVerb::kResume)) {
    if (random_.OneIn(2)) command.part = DrawPart();
    if (pauses && random_.OneIn(3)) command.duration = random_.Between(1, 20) * kSecond;
  }
  Change(std::move(command), [](const absl::Status&) {});
}

void SimOperator::DeleteQueue(const std::string& queue) {
  QueueCommand command;
  command.verb = QueueVerb::kDelete;
  command.queue = queue;
  command.force = true;
  Change(std::move(command), [](const absl::Status&) {});
}

void SimOperator::LimitQueue(const std::string& queue, QueueVerb verb) {
  QueueCommand command;
  command.verb = verb;
  command.queue = queue;
  const bool tasks = random_.OneIn(2);
  command.settings.max_waiting = tasks ? static_cast<uint64_t>(random_.Between(3, 40)) : 0;
  command.settings.max_waiting_bytes = tasks ? 0 : static_cast<uint64_t>(random_.Between(200, 3'000));
  command.settings.drop_oldest = random_.OneIn(2);
  Change(std::move(command), [](const absl::Status&) {});
}

void SimOperator::BlockKeys(const std::string& queue, QueueVerb verb, bool block) {
  QueueCommand command;
  command.verb = verb;
  command.queue = queue;
  command.settings.dead_blocks_key = block;
  Change(std::move(command), [](const absl::Status&) {});
}

void SimOperator::ReleaseKey() {
  // Most tasks are in the first queues.
  const std::string& queue = world_.queues()[random_.Below(1 + random_.Below(world_.queues().size()))];
  ReleaseKeyCommand command{Ticket(), queue, random_.Pick(kFifoKeys)};
  if (random_.OneIn(3)) return LookAtKeys(queue);
  const uint64_t call = world_.NextNumber();
  histcheck::Event& line = world_.Log(Op::kAsk, "operator");
  line.call = static_cast<int64_t>(call);
  line.kind = "release_key";
  line.q = command.queue;
  line.key = command.key;
  world_.Call(std::move(command), 100, 5 * kSecond, [this, call](const absl::Status& status, const Reply*) {
    histcheck::Event& told = world_.Log(Op::kTold, "operator");
    told.call = static_cast<int64_t>(call);
    told.phase = PhaseOf(status);
    if (status.ok()) world_.Cover(Point::kKeyReleased);
    if (absl::IsNotFound(status)) world_.Cover(Point::kKeyFree);
    if (absl::IsFailedPrecondition(status)) world_.Cover(Point::kKeyRuns);
  });
}

void SimOperator::LookAtKeys(const std::string& queue) {
  ListKeysCommand command;
  command.queue = queue;
  world_.Call(std::move(command), 100, 5 * kSecond, [this](const absl::Status& status, const Reply* reply) {
    if (!status.ok()) return;
    for (const KeyView& key : std::get<KeysReply>(reply->value).keys) {
      if (key.state == State::kDead && key.waiting > 0) world_.Cover(Point::kKeyHeldByDead);
    }
  });
}

void SimOperator::ChangeThrottle(ThrottleVerb verb) {
  static constexpr const char* kVerbs[] = {"throttle_create", "throttle_update", "", "throttle_delete"};
  static constexpr const char* kPerNames[] = {"", "all", "queue", "type", "group", "key"};
  ThrottleCommand command;
  command.verb = verb;
  command.name = random_.OneIn(2) ? "h1" : "h2";
  if (verb == ThrottleVerb::kGet) return LookAtThrottle();
  auto change = std::make_shared<ThrottleChange>();
  if (verb != ThrottleVerb::kDelete) {
    change->queues.emplace();
    change->types.emplace();
    for (int i = random_.OneIn(2) ? 0 : 2; i > 0; --i) change->queues->push_back(random_.Pick(world_.queues()));
    if (random_.OneIn(3)) change->types->push_back(random_.Pick(world_.types()));
    change->groups.emplace();
    if (world_.has(Feature::kGroups) && random_.OneIn(3)) change->groups->push_back("g1");
    change->per = static_cast<ThrottlePer>(1 + random_.Below(5));
    const uint64_t kind = change->per == ThrottlePer::kKey ? 1 : random_.Below(3);
    change->max_running = kind == 1 ? 0 : static_cast<uint32_t>(random_.Between(1, 6));
    // So much that all that a world has is through in the liveness phase.
    change->rate = ThrottleRate{.tasks = static_cast<uint32_t>(random_.Between(10, 60)),
                                .period = kSecond,
                                .burst = static_cast<uint32_t>(random_.OneIn(3) ? 0 : random_.Between(1, 11))};
    if (kind == 0) change->rate = ThrottleRate();
    command.change = change;
  }
  const uint64_t call = world_.NextNumber();
  histcheck::Event& line = world_.Log(Op::kAsk, "operator");
  line.call = static_cast<int64_t>(call);
  line.kind = kVerbs[static_cast<size_t>(verb)];
  line.name = command.name;
  if (command.change != nullptr) {
    line.queues = fmt::format("{}", fmt::join(*change->queues, ","));
    line.types = fmt::format("{}", fmt::join(*change->types, ","));
    line.group = change->groups->empty() ? "" : change->groups->front();
    line.per = kPerNames[static_cast<size_t>(*change->per)];
    line.n = *change->max_running;
    line.rate = change->rate->tasks;
    line.period = change->rate->period;
    line.burst = change->rate->burst;
  }
  world_.Call(std::move(command), 300, 5 * kSecond, [this, call, verb](const absl::Status& status, const Reply*) {
    histcheck::Event& told = world_.Log(Op::kTold, "operator");
    told.call = static_cast<int64_t>(call);
    told.phase = PhaseOf(status);
    static constexpr Point kDone[] = {Point::kThrottleCreated, Point::kThrottleUpdated, Point::kThrottleUpdated,
                                      Point::kThrottleDeleted};
    if (status.ok()) world_.Cover(kDone[static_cast<size_t>(verb)]);
    if (absl::IsAlreadyExists(status)) world_.Cover(Point::kThrottleExists);
    if (absl::IsNotFound(status)) world_.Cover(Point::kThrottleNotFound);
  });
}

void SimOperator::LookAtThrottle() {
  ThrottleCommand command;
  command.name = random_.OneIn(2) ? "h1" : "h2";
  world_.Call(std::move(command), 100, 5 * kSecond, [this](const absl::Status& status, const Reply* reply) {
    if (!status.ok()) return;
    for (const MeterView& meter : std::get<ThrottleReply>(reply->value).throttle.meters) {
      if (meter.waiting > 0 && meter.state == MeterState::kFull) world_.Cover(Point::kThrottleFull);
      if (meter.waiting > 0 && meter.state == MeterState::kRate) world_.Cover(Point::kThrottleRate);
    }
  });
}

void SimOperator::ChangeDead() {
  DeadTasksCommand command;
  command.queue = world_.queues()[random_.Below(world_.queues().size())];
  command.verb = random_.OneIn(4) ? DeadVerb::kPurge : DeadVerb::kRedrive;
  if (random_.OneIn(4)) command.type = world_.types()[random_.Below(world_.types().size())];
  command.limit = static_cast<uint32_t>(1 + random_.Below(6));
  const bool redrive = command.verb == DeadVerb::kRedrive;
  const uint64_t call = world_.NextNumber();
  histcheck::Event& line = world_.Log(Op::kAsk, "operator");
  line.call = static_cast<int64_t>(call);
  line.kind = redrive ? "redrive" : "purge_dead";
  line.q = command.queue;
  world_.Call(std::move(command), 100, 5 * kSecond,
              [this, call, redrive](const absl::Status& status, const Reply* reply) {
                histcheck::Event& told = world_.Log(Op::kTold, "operator");
                told.call = static_cast<int64_t>(call);
                told.phase = PhaseOf(status);
                if (!status.ok()) return;
                told.n = static_cast<int64_t>(std::get<DeadTasksReply>(reply->value).changed);
                if (told.n > 0) world_.Cover(redrive ? Point::kRedriven : Point::kDeadPurged);
              });
}

void SimOperator::Look() {
  const std::string& queue = world_.queues()[random_.Below(world_.queues().size())];
  switch (random_.Below(4)) {
    case 0: {
      ListLanesCommand command;
      command.queue = queue;
      command.max_runs = static_cast<uint32_t>(1 + random_.Below(4));
      world_.Call(std::move(command), 100, 5 * kSecond, [this](const absl::Status& status, const Reply* reply) {
        if (!status.ok()) return;
        const auto& lanes = std::get<LanesReply>(reply->value);
        if (!lanes.lanes.empty()) world_.Cover(Point::kListedLanes);
        if (lanes.more) world_.Cover(Point::kListedMore);
      });
      break;
    }
    case 1: {
      ListRunningCommand command;
      command.queue = queue;
      world_.Call(std::move(command), 100, 5 * kSecond, [this](const absl::Status& status, const Reply* reply) {
        if (status.ok() && !std::get<RunningReply>(reply->value).tasks.empty()) world_.Cover(Point::kListedRunning);
      });
      break;
    }
    case 2: {
      DrainWorkerCommand command;
      command.worker = fmt::format("w{}", random_.Below(4));
      if (!world_.has(Feature::kDrains)) command.worker = "nobody";
      world_.Call(std::move(command), 100, 5 * kSecond, [this](const absl::Status& status, const Reply*) {
        if (status.ok()) world_.Cover(Point::kWorkerDrained);
        if (absl::IsNotFound(status)) world_.Cover(Point::kWorkerNotFound);
        if (absl::IsFailedPrecondition(status)) world_.Cover(Point::kWorkerAmbiguous);
      });
      break;
    }
    default:
      world_.Call(StatusCommand(), 100, 5 * kSecond, [](const absl::Status&, const Reply*) {});
  }
}

void SimOperator::ResumeAll(std::function<void()> done) {
  std::vector<QueueCommand> commands;
  for (const std::string& queue : world_.queues()) {
    QueueCommand& resume = commands.emplace_back();
    resume.verb = QueueVerb::kResume;
    resume.queue = queue;
    if (world_.has(Feature::kPartPauses)) {
      std::vector<QueuePart> parts;
      for (const std::string& type : world_.types()) parts.push_back({CoolScope::kType, type});
      for (const char* group : kGroups) parts.push_back({CoolScope::kGroup, group});
      for (const char* key : kFifoKeys) parts.push_back({CoolScope::kKey, key});
      for (QueuePart& part : parts) {
        QueueCommand& resume_part = commands.emplace_back();
        resume_part.verb = QueueVerb::kResume;
        resume_part.queue = queue;
        resume_part.part = std::move(part);
      }
    }
    if (!world_.has(Feature::kDeadKeys)) continue;
    QueueCommand& release = commands.emplace_back();
    release.verb = QueueVerb::kUpdate;
    release.queue = queue;
    release.settings.dead_blocks_key = false;
  }
  auto left = std::make_shared<size_t>(commands.size());
  auto all = std::make_shared<std::function<void()>>(std::move(done));
  // Asks for one change until it has a sure answer.
  struct Resume {
    static void One(SimOperator* self, const QueueCommand& command, std::shared_ptr<size_t> waits,
                    std::shared_ptr<std::function<void()>> finished) {
      self->Change(command, [self, command, waits, finished](const absl::Status& status) {
        if (!status.ok() && !absl::IsNotFound(status)) {
          self->loop_.After(kSecond, [self, command, waits, finished] { One(self, command, waits, finished); });
        } else if (--*waits == 0) {
          (*finished)();
        }
      });
    }
  };
  for (const QueueCommand& command : commands) Resume::One(this, command, left, all);
}

}  // namespace penstock::broker
