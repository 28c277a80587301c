// Positions, starts and drains as they are estimated, against what comes when queues are run in virtual time.

#include <algorithm>
#include <cmath>
#include <map>
#include <memory>
#include <queue>
#include <random>
#include <string>
#include <vector>

#include "broker/model/throttle.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker {
namespace {

struct Shape {
  int workers = 2;
  int slots = 2;
  int types = 1;
  int priorities = 1;
  int groups = 0;  // 0: tasks have none
  int keys = 0;
  Span run = kSecond;   // in the mean, of the first type
  Span gap = 0;         // between two runs of a slot
  bool steady = false;  // every run of a type takes the same time; otherwise they are spread exponentially
};

// One queue and its workers, which run tasks for drawn times.
class Plant {
 public:
  Plant(uint32_t seed, const Shape& shape) : random_(seed), shape_(shape) {
    for (int i = 0; i < shape.workers; ++i) AddWorker();
  }

  void AddWorker() {
    OpenSessionCommand hello;
    hello.session_id = hello.worker_name = fmt::format("w{}", streams_.size());
    hello.queues = {"q"};
    for (int t = 0; t < shape_.types; ++t) hello.types.push_back({TypeName(t), 0});
    hello.concurrency = static_cast<uint32_t>(shape_.slots);
    hello.lease = kHour * 1'000;
    hello.stream = driver_.NewTicket();
    streams_.push_back(hello.stream);
    SessionInput credit;
    credit.stream = hello.stream;
    credit.credit = static_cast<uint32_t>(shape_.slots);
    Take(driver_.Step(Command(std::move(hello))));
    Take(driver_.Step(Command(std::move(credit))));
  }

  void Enqueue(int count, int commands) {
    for (int i = 0; i < commands; ++i) {
      EnqueueCommand enqueue;
      enqueue.ticket = driver_.NewTicket();
      std::vector<std::string_view>& keys = keys_[enqueue.ticket];
      for (int j = 0; j < count / commands; ++j) {
        NewTask task;
        task.queue = "q";
        const int type = Draw(shape_.types);
        task.type = Keep(TypeName(type));
        task.priority = static_cast<uint8_t>(5 + Draw(shape_.priorities));
        if (shape_.groups > 0) task.group = Keep(fmt::format("g{}", Draw(shape_.groups)));
        if (shape_.keys > 0) task.key = Keep(fmt::format("k{}", Draw(shape_.keys)));
        task.spec = Keep(std::string(1, static_cast<char>('0' + type)));
        enqueue.tasks.push_back(task);
        keys.push_back(task.key);
      }
      Take(driver_.Step(Command(std::move(enqueue))));
      Take(driver_.Advance(kMilli));  // no two commits of a broker have the same time
    }
  }

  // Runs until nothing is left, or until the clock is there.
  void Run(Time until = kNever) {
    while (!runs_.empty() && runs_.top().end <= until) {
      const Ending ending = runs_.top();
      runs_.pop();
      Take(driver_.Advance(std::max<Span>(ending.end - driver_.now().wall, 0)));
      SessionInput input;
      input.stream = ending.stream;
      input.frame_number = ++frame_;
      input.credit = 1;
      TaskOutcome outcome;
      outcome.task = ending.task;
      outcome.token = ending.token;
      outcome.run_duration = ending.run_duration;
      input.outcomes.push_back(outcome);
      Take(driver_.Step(Command(std::move(input))));
      finished_ = driver_.now().wall;
      if (shape_.keys > 0) key_finished_[key_of_.at(ending.task)] = finished_;
    }
    if (until != kNever) Take(driver_.Advance(std::max<Span>(until - driver_.now().wall, 0)));
  }

  ExplainReply Explain(TaskId task) {
    const Effects effects = driver_.Step(Command(ExplainTaskCommand{driver_.NewTicket(), task}));
    return std::get<ExplainReply>(effects.replies.at(0).value);
  }
  SpanEstimate DrainedIn() {
    const Effects effects = driver_.Step(Command(StatusCommand{driver_.NewTicket()}));
    return std::get<StatusReply>(effects.replies.at(0).value).queues.at(0).drained_in;
  }

  void Tell(QueueVerb verb) { Take(driver_.Step(Command(QueueCommand{driver_.NewTicket(), verb, "q", {}}))); }
  // Time passes in which no task ends.
  void StandStill(Span time) {
    std::vector<Ending> later;
    for (; !runs_.empty(); runs_.pop()) later.push_back(runs_.top());
    for (Ending& ending : later) {
      ending.end += time;
      runs_.push(ending);
    }
    Take(driver_.Advance(time));
  }

  // Keys that a task holds.
  std::vector<KeyView> Keys() {
    const Effects effects = driver_.Step(Command(ListKeysCommand{driver_.NewTicket(), "q", LaneId(), 1'000}));
    return std::get<KeysReply>(effects.replies.at(0).value).keys;
  }

  std::vector<TaskId> Waiting() const {
    std::vector<TaskId> waiting;
    for (TaskId task : tasks_) {
      if (!started_.contains(task)) waiting.push_back(task);
    }
    return waiting;
  }
  int Draw(int n) { return static_cast<int>(random_() % static_cast<uint32_t>(n)); }
  Time now() const { return driver_.now().wall; }
  Time StartOf(TaskId task) const { return started_.at(task).first; }
  // How many were started before it.
  uint64_t OrderOf(TaskId task) const { return started_.at(task).second; }
  uint64_t started() const { return started_.size(); }
  Time finished() const { return finished_; }
  // The last task of the key that this one has.
  Time KeyFinished(TaskId task) const { return key_finished_.at(key_of_.at(task)); }

 private:
  struct Ending {
    Time end = 0;
    Span run_duration = 0;
    TaskId task;
    FencingToken token;
    Ticket stream;
    bool operator<(const Ending& other) const { return end > other.end; }
  };

  static std::string TypeName(int type) { return fmt::format("t{}", type); }
  Span Drawn(int type) {
    const double mean = static_cast<double>(shape_.run) * (1 + 4 * type);
    if (shape_.steady) return static_cast<Span>(mean);
    std::exponential_distribution<double> distribution(1 / mean);
    return static_cast<Span>(distribution(random_)) + 1;
  }
  std::string_view Keep(std::string text) {
    kept_.push_back(std::make_unique<std::string>(std::move(text)));
    return *kept_.back();
  }
  void Take(const Effects& effects) {
    for (const Reply& reply : effects.replies) {
      if (const auto* enqueued = std::get_if<EnqueueReply>(&reply.value)) {
        const std::vector<std::string_view>& keys = keys_.at(reply.ticket);
        for (size_t i = 0; i < keys.size(); ++i) {
          tasks_.push_back(enqueued->results[i].task);
          key_of_[tasks_.back()] = keys[i];
        }
      }
    }
    for (const SessionMessage& message : effects.session_messages) {
      for (const Delivery& delivery : message.deliveries) {
        started_.emplace(delivery.task, std::pair(driver_.now().wall, started_.size()));
        const Span run_duration = Drawn(delivery.spec.front() - '0');
        runs_.push({driver_.now().wall + run_duration + shape_.gap, run_duration, delivery.task, delivery.token,
                    message.stream});
      }
    }
  }

  std::mt19937 random_;
  const Shape shape_;
  CoreDriver driver_;
  std::vector<std::unique_ptr<std::string>> kept_;
  std::vector<Ticket> streams_;
  std::vector<TaskId> tasks_;
  std::map<Ticket, std::vector<std::string_view>> keys_;  // of the tasks of an enqueue
  std::map<TaskId, std::string_view> key_of_;
  std::map<std::string_view, Time> key_finished_;  // its last task so far
  std::map<TaskId, std::pair<Time, uint64_t>> started_;
  std::priority_queue<Ending> runs_;
  uint64_t frame_ = 0;
  Time finished_ = 0;
};

// What estimates were worth.
struct Score {
  int count = 0;
  int within = 0;  // between low and high
  int sooner = 0;
  std::vector<double> error;  // of the expected, in proportion to what came
  void Add(Span actual, const SpanEstimate& estimate) {
    ++count;
    if (actual >= estimate.low && actual <= estimate.high) ++within;
    if (actual < estimate.low) ++sooner;
    error.push_back(std::abs(static_cast<double>(actual - estimate.expected)) /
                    std::max(1.0, static_cast<double>(actual)));
  }
  double share_sooner() const { return static_cast<double>(sooner) / count; }
  double share() const { return static_cast<double>(within) / count; }
  double median() {
    std::nth_element(error.begin(), error.begin() + count / 2, error.end());
    return error[static_cast<size_t>(count / 2)];
  }
};

struct Scores {
  Score starts;
  Score drains;
  Score key_drains;
  double position_error = 0;  // mean, in proportion to the tasks that waited
  int positions = 0;
};

// Shares of fewer say too little to be judged.
constexpr uint32_t kPlants = 40;

Scores Measure(const Shape& shape) {
  Scores scores;
  for (uint32_t seed = 1; seed <= Seeds(kPlants); ++seed) {
    Plant plant(seed, shape);
    plant.Enqueue(200, 4);  // so that it is known how long they run
    plant.Run();
    for (int wave = 0; wave < 3; ++wave) {
      plant.Enqueue(100, 1 + plant.Draw(10));
      plant.Run(plant.now() + kSecond);
    }
    const Time asked = plant.now();
    const uint64_t before = plant.started();
    std::vector<std::pair<TaskId, ExplainReply>> said;
    const std::vector<TaskId> waiting = plant.Waiting();
    if (waiting.size() < 20) continue;
    for (int i = 0; i < 12; ++i) {
      const TaskId task = waiting[static_cast<size_t>(plant.Draw(static_cast<int>(waiting.size())))];
      said.emplace_back(task, plant.Explain(task));
    }
    const SpanEstimate drained_in = plant.DrainedIn();
    const std::vector<KeyView> keys = plant.Keys();
    plant.Run();
    for (const KeyView& key : keys) {
      EXPECT_TRUE(key.drained_in.known());
      scores.key_drains.Add(plant.KeyFinished(key.holder) - asked, key.drained_in);
    }
    EXPECT_TRUE(drained_in.known());
    scores.drains.Add(plant.finished() - asked, drained_in);
    for (const auto& [task, explain] : said) {
      const uint64_t position = plant.OrderOf(task) - before;
      EXPECT_GE(position, explain.before_low) << task.ToString();
      EXPECT_LE(position, explain.before_high) << task.ToString();
      scores.position_error += std::abs(static_cast<double>(position) - static_cast<double>(explain.before)) /
                               static_cast<double>(waiting.size());
      ++scores.positions;
      EXPECT_TRUE(explain.starts_in.known());
      scores.starts.Add(plant.StartOf(task) - asked, explain.starts_in);
    }
  }
  scores.position_error /= std::max(scores.positions, 1);
  return scores;
}

void Report(const char* name, Scores scores, double share_least, double error_most, double position_error_most) {
  if (Seeds(kPlants) < kPlants) return;
  fmt::print(
      "{:12} position error {:5.1f} %   start: {:3.0f} % within, {:3.0f} % sooner, median error {:4.1f} %   "
      "drain: {:3.0f} % within, {:3.0f} % sooner, median error {:4.1f} %\n",
      name, scores.position_error * 100, scores.starts.share() * 100, scores.starts.share_sooner() * 100,
      scores.starts.median() * 100, scores.drains.share() * 100, scores.drains.share_sooner() * 100,
      scores.drains.median() * 100);
  if (scores.key_drains.count > 0) {
    fmt::print("{:12} key's drain: {:3.0f} % within, {:3.0f} % sooner, median error {:4.1f} %\n", "",
               scores.key_drains.share() * 100, scores.key_drains.share_sooner() * 100,
               scores.key_drains.median() * 100);
    EXPECT_GE(scores.key_drains.share(), share_least) << name;
    EXPECT_LE(scores.key_drains.median(), error_most) << name;
  }
  EXPECT_GE(scores.starts.share(), share_least) << name;
  EXPECT_GE(scores.drains.share(), share_least) << name;
  EXPECT_LE(scores.starts.median(), error_most) << name;
  EXPECT_LE(scores.drains.median(), error_most) << name;
  EXPECT_LE(scores.position_error, position_error_most) << name;
}

// docs/operations/explain.md promises nine in ten: of 40 drains and about 480 starts, so that 85 in a hundred are no
// less than that. What came of it (position: error in parts of what waits; median errors of starts and drains, and how
// many were within):
//   one type                    exact   9 %, 93 %   6 %, 90 %
//   every run equally long      exact   1 %, 100 %  1 %, 80 %
//   three types                 6 %     16 %, 90 %  9 %, 95 %
//   two types, four priorities  4 %     12 %, 93 %  9 %, 90 %
//   five groups                 6 %     15 %, 92 %  8 %, 95 %
//   30 FIFO keys, 20 slots      13 %    29 %, 92 %  10 %, 90 %
//   15 FIFO keys, 20 slots      16 %    27 %, 84 %  14 %, 90 %
// Statistics over long runs: the preset asan leaves them to dev, and has the same code in the tests around this one.
TEST(EstimateTest, StartsAndDrainsComeAboutAsEstimated) {
  Report("one type", Measure({}), 0.85, 0.12, 0.001);
  Report("steady", Measure({.steady = true}), 0.75, 0.03, 0.001);
  Report("three types", Measure({.workers = 4, .slots = 5, .types = 3}), 0.85, 0.2, 0.08);
  Report("priorities", Measure({.workers = 3, .slots = 4, .types = 2, .priorities = 4}), 0.85, 0.15, 0.06);
  Report("groups", Measure({.workers = 3, .slots = 4, .groups = 5}), 0.85, 0.2, 0.1);
  Report("keys", Measure({.workers = 5, .slots = 4, .keys = 30}), 0.85, 0.35, 0.18);
  Report("few keys", Measure({.workers = 5, .slots = 4, .keys = 15}), 0.8, 0.35, 0.18);
}

// Where runs are short, what lies between them decides: nothing is said until it is known how fast they are worked off.
TEST(EstimateTest, ManyShortTasksAreEstimatedByHowFastTheyAreWorkedOff) {
  Plant plant(1, {.workers = 2, .slots = 4, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(100, 1);
  plant.Run();
  plant.Enqueue(20'000, 10);
  EXPECT_FALSE(plant.DrainedIn().known()) << "runs of 0.1 ms alone would make it a quarter of a second";
  const TaskId last = plant.Waiting().back();
  EXPECT_FALSE(plant.Explain(last).starts_in.known());
  plant.Run(plant.now() + kSecond);
  const SpanEstimate drained_in = plant.DrainedIn();
  const SpanEstimate starts_in = plant.Explain(last).starts_in;
  const Time asked = plant.now();
  plant.Run();
  for (const SpanEstimate& estimate : {drained_in, starts_in}) {
    ASSERT_TRUE(estimate.known());
    EXPECT_NEAR(static_cast<double>(estimate.expected), static_cast<double>(plant.finished() - asked), 1e6);
    EXPECT_LE(estimate.low, plant.finished() - asked);
    EXPECT_GE(estimate.high, plant.finished() - asked);
  }
}

TEST(EstimateTest, NeitherAPauseNorAStandstillCountsAsHowFastTasksAreWorkedOff) {
  Plant plant(1, {.workers = 2, .slots = 4, .groups = 20, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(100, 1);
  plant.Run();
  plant.Tell(QueueVerb::kPause);
  plant.Enqueue(8'000, 4);
  EXPECT_FALSE(plant.DrainedIn().known());
  plant.StandStill(kMinute);
  plant.Tell(QueueVerb::kResume);
  std::vector<std::pair<Time, SpanEstimate>> told;
  for (int question = 0; question < 6; ++question) {
    if (question == 3) {
      told.clear();  // nobody could know
      plant.StandStill(kMinute);
    }
    plant.Run(plant.now() + 600 * kMilli);
    const SpanEstimate estimate = plant.DrainedIn();
    EXPECT_TRUE(!estimate.known() || estimate.expected < 6 * kSecond) << question << ": " << estimate.expected;
    if (estimate.known()) told.emplace_back(plant.now(), estimate);
  }
  plant.Run();
  ASSERT_FALSE(told.empty());
  for (const auto& [asked, estimate] : told) {
    EXPECT_LE(estimate.low, plant.finished() - asked);
    EXPECT_GE(estimate.high, plant.finished() - asked);
  }
}

TEST(EstimateTest, TheTimeBeforeTheFirstWorkerCameDoesNotCountAsSlowWork) {
  Plant plant(1, {.workers = 0, .slots = 8, .groups = 20, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(8'000, 4);
  EXPECT_FALSE(plant.DrainedIn().known());
  plant.StandStill(kMinute);
  plant.AddWorker();
  plant.Run(plant.now() + kSecond);
  EXPECT_FALSE(plant.DrainedIn().known()) << "it is not known since when the worker works";
  plant.Run(plant.now() + kSecond);
  const SpanEstimate estimate = plant.DrainedIn();
  const Time asked = plant.now();
  plant.Run();
  ASSERT_TRUE(estimate.known());
  EXPECT_LE(estimate.low, plant.finished() - asked);
  EXPECT_GE(estimate.high, plant.finished() - asked);
}

TEST(EstimateTest, APauseOfABusyQueueDoesNotCountAsSlowWork) {
  Plant plant(1, {.workers = 2, .slots = 4, .groups = 20, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(8'000, 4);
  EXPECT_FALSE(plant.DrainedIn().known());
  plant.Run(plant.now() + 200 * kMilli);
  plant.Tell(QueueVerb::kPause);
  plant.Run();
  plant.StandStill(10 * kSecond);
  plant.Tell(QueueVerb::kResume);
  plant.Run(plant.now() + 200 * kMilli);
  const SpanEstimate estimate = plant.DrainedIn();
  const Time asked = plant.now();
  plant.Run();
  EXPECT_TRUE(!estimate.known() || estimate.low <= plant.finished() - asked) << estimate.low;
}

// The wait is shorter than the gap between updates that shows an idle queue.
TEST(EstimateTest, AShortWaitForTheFirstWorkerDoesNotCountAsSlowWork) {
  Plant plant(1, {.workers = 0, .slots = 8, .groups = 20, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(8'000, 4);
  EXPECT_FALSE(plant.DrainedIn().known());
  plant.StandStill(kSecond);
  plant.AddWorker();
  plant.Run(plant.now() + 200 * kMilli);
  EXPECT_FALSE(plant.DrainedIn().known());
}

TEST(EstimateTest, ALongDrainIsNotEstimatedFromItsLastMoment) {
  Plant plant(1, {.workers = 2, .slots = 4, .groups = 20, .run = 100, .gap = 5 * kMilli});
  plant.Enqueue(40'000, 20);
  const Time begin = plant.now();
  std::vector<std::pair<Time, SpanEstimate>> told;
  // Between every other two questions the work goes at two fifths of its speed.
  for (int question = 0; !plant.Waiting().empty(); ++question) {
    if (question % 2 == 1) plant.StandStill(900 * kMilli);
    plant.Run(plant.now() + 600 * kMilli);
    const SpanEstimate estimate = plant.DrainedIn();
    if (const Span age = plant.now() - begin; age > 8 * kSecond && age < 18 * kSecond) {
      EXPECT_TRUE(estimate.known()) << age;
      told.emplace_back(plant.now(), estimate);
    }
  }
  plant.Run();
  ASSERT_FALSE(told.empty());
  for (const auto& [asked, estimate] : told) {
    EXPECT_LE(estimate.low, plant.finished() - asked);
    EXPECT_GE(estimate.high, plant.finished() - asked);
  }
}

// A queue whose tasks take 0.1 s each, with one throttle.
struct Throttled {
  explicit Throttled(const ThrottleDefinition& definition, int groups, uint32_t type_limit = 0) {
    auto change = std::make_shared<ThrottleChange>();
    change->groups = definition.groups;
    change->per = definition.per;
    change->max_running = definition.max_running;
    change->rate = definition.rate;
    if (definition.max_running + definition.rate.tasks > 0) {
      driver.Step(ThrottleCommand{driver.NewTicket(), ThrottleVerb::kCreate, "t", std::move(change)});
    }
    OpenSessionCommand hello;
    hello.session_id = hello.worker_name = "w";
    hello.queues = {"q", "other"};
    hello.types = {{"t", type_limit}};
    hello.concurrency = 10;
    hello.lease = kHour * 1'000;
    hello.stream = stream = driver.NewTicket();
    driver.Step(Command(hello));
    Credit(1, type_limit);
    // So that it is known how long they run.
    Take(Enqueue("q", "first", 1));
    driver.Advance(100 * kMilli);
    SessionInput input;
    input.stream = stream;
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = taken.at(0).task;
    outcome.token = taken[0].token;
    outcome.run_duration = 100 * kMilli;
    driver.Step(Command(std::move(input)));
    Credit(10, type_limit);
    for (int i = 0; i < groups; ++i) Take(Enqueue("q", "g" + std::to_string(i), 1'000 / groups));
  }
  Effects Enqueue(std::string_view queue, const std::string& group, int count) {
    EnqueueCommand enqueue;
    enqueue.ticket = driver.NewTicket();
    NewTask task;
    task.queue = queue;
    task.type = "t";
    task.group = group;
    task.spec = "s";
    enqueue.tasks.assign(static_cast<size_t>(count), task);
    return driver.Step(Command(std::move(enqueue)));
  }
  void Credit(uint32_t credit, uint32_t of_type) {
    SessionInput input;
    input.stream = stream;
    input.credit = credit;
    if (of_type > 0) input.type_credits = {{"t", of_type}};
    Take(driver.Step(Command(std::move(input))));
  }
  void Take(const Effects& effects) {
    for (const SessionMessage& message : effects.session_messages) {
      taken.insert(taken.end(), message.deliveries.begin(), message.deliveries.end());
    }
  }
  double DrainedIn() {
    const Effects effects = driver.Step(Command(StatusCommand{driver.NewTicket()}));
    for (const QueueView& queue : std::get<StatusReply>(effects.replies.at(0).value).queues) {
      if (queue.name == "q" && queue.drained_in.known()) return static_cast<double>(queue.drained_in.expected) / 1e6;
    }
    return -1;
  }
  CoreDriver driver;
  Ticket stream;
  std::vector<Delivery> taken;
};

ThrottleDefinition Limit(uint32_t max_running, ThrottleRate rate = {}, ThrottlePer per = ThrottlePer::kAll) {
  ThrottleDefinition definition;
  definition.max_running = max_running;
  definition.rate = rate;
  definition.per = per;
  return definition;
}

TEST(EstimateTest, ThrottlesOfEachKindAreHeeded) {
  EXPECT_NEAR(Throttled({}, 10).DrainedIn(), 10, 1) << "1,000 tasks of 0.1 s in 10 slots";
  const ThrottleDefinition each = Limit(0, {1, 10 * kSecond, 1}, ThrottlePer::kGroup);
  EXPECT_NEAR(Throttled(each, 10).DrainedIn(), 1'000, 20) << "100 tasks a group, one in 10 s";
  EXPECT_EQ(Throttled(each, 500).DrainedIn(), -1) << "more groups than it looks at";
  ThrottleDefinition one = Limit(1);
  one.groups = {"g3"};
  EXPECT_NEAR(Throttled(one, 2).DrainedIn(), 10, 1) << "not about any of them";
  one.groups = {"g1"};
  EXPECT_NEAR(Throttled(one, 2).DrainedIn(), 50, 2) << "500 tasks of its own, one at a time";
  EXPECT_NEAR(Throttled(Limit(2), 10).DrainedIn(), 50, 2);
  EXPECT_NEAR(Throttled({}, 10, 2).DrainedIn(), 50, 2) << "the worker runs 2 of the type at a time";
  Throttled shared(Limit(2), 10);
  shared.Take(shared.Enqueue("other", "", 1'000));
  shared.driver.Advance(0);
  EXPECT_EQ(shared.DrainedIn(), -1) << "another queue waits for the same";
}

TEST(EstimateTest, ThePositionInALaneIsExact) {
  for (uint32_t seed = 1; seed <= 20; ++seed) {
    Plant plant(seed, {.workers = 1, .slots = 1});
    // Many blocks of a few tasks.
    plant.Enqueue(300, 50);
    std::map<TaskId, ExplainReply> said;
    const uint64_t before = plant.started();
    for (TaskId task : plant.Waiting()) said[task] = plant.Explain(task);
    plant.Run();
    for (const auto& [task, explain] : said) {
      const uint64_t position = plant.OrderOf(task) - before;
      EXPECT_EQ(explain.before, position);
      EXPECT_EQ(explain.before_low, position);
      EXPECT_EQ(explain.before_high, position);
    }
  }
}

// Bounded work: in the middle of a lane of very many blocks it is estimated, and says how far it may be off.
TEST(EstimateTest, AVeryLongLaneIsEstimatedFromItsEnds) {
  CoreOptions options;
  CoreDriver driver(options);
  std::vector<TaskId> tasks;
  for (int i = 0; i < 6'000; ++i) {
    EnqueueCommand enqueue;
    enqueue.ticket = driver.NewTicket();
    NewTask task;
    task.queue = "q";
    task.type = "t";
    task.spec = "spec";
    enqueue.tasks.push_back(task);
    if (i % 3 == 0) enqueue.tasks.push_back(task);
    const Effects effects = driver.Step(Command(std::move(enqueue)));
    for (const EnqueueResult& result : std::get<EnqueueReply>(effects.replies.at(0).value).results) {
      tasks.push_back(result.task);
    }
  }
  const size_t last = tasks.size() - 1;
  for (size_t position :
       {size_t{0}, size_t{20}, size_t{300}, size_t{2'000}, size_t{4'000}, size_t{6'000}, last - 400, last - 20, last}) {
    const Effects effects = driver.Step(Command(ExplainTaskCommand{driver.NewTicket(), tasks[position]}));
    const auto& explain = std::get<ExplainReply>(effects.replies.at(0).value);
    EXPECT_GE(position, explain.before_low);
    EXPECT_LE(position, explain.before_high);
    EXPECT_NEAR(static_cast<double>(position), static_cast<double>(explain.before),
                0.01 * static_cast<double>(tasks.size()))
        << position;
    if (position <= 20 || position >= last - 20) {
      EXPECT_EQ(explain.before_low, explain.before_high) << position;
    }
  }
}

}  // namespace
}  // namespace penstock::broker
