// Random SQS FIFO traffic on the real core, compared with a list of messages per key. The driver also recovers and
// audits the store after every commit. PENSTOCK_SEEDS sets the number of runs.

#include <algorithm>
#include <cstdlib>
#include <map>
#include <set>

#include "broker/core/recovery/rebuild.h"
#include "broker/storage/applied.h"
#include "broker/storage/keys.h"
#include "gmock/gmock.h"
#include "tests/simulation/dead_letter/sqs_core.h"

namespace penstock::broker::dead_letter {
namespace {

struct LosslessListener : RebuildListener {
  void OnSaved(const SavedTask&) override {}
  void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }
};

void RepairAndRestart(SqsCore& core) {
  MemoryStore repaired;
  LosslessListener listener;
  ASSERT_TRUE(RebuildStore(core.options(), core.store(), core.now().wall, &repaired, &listener).ok());
  core.RestartFrom(repaired);
}

class FifoWorld {
 public:
  FifoWorld(uint64_t seed, std::set<std::string>* reached)
      : core_(OptionsFor(seed)), random_(seed), reached_(*reached) {}

  void Step() {
    core_.Advance(kSecond);
    Expire();
    const std::string queue = random_.OneIn(4) ? "failed" : "source";
    const std::string key = random_.OneIn(3) ? "a" : "b";
    const uint64_t action = random_.Below(100);
    if (action < 15) {
      for (int64_t left = random_.Between(1, 5); left > 0; --left) Send(key);
    } else if (action < 50) {
      Receive(queue);
    } else if (action < 85) {
      UseReceipt(queue, key);
    } else if (action < 93) {
      MoveBack(key);
    } else if (action < 95) {
      Purge(queue);
    } else if (action < 98) {
      core_.Crash();
    } else {
      Repair();
    }
    CompareCounts(queue);
  }

 private:
  struct Message {
    std::string body;
    uint32_t receives = 0;
    Time deadline = 0;  // 0: not in flight
    TaskId task = {};
    FencingToken token = {};
  };
  static bool InFlight(const Message& message) { return message.deadline != 0; }

  static CoreOptions OptionsFor(uint64_t seed) {
    CoreOptions options;
    if (seed % 2 == 0) options.young_bytes = 0;
    return options;
  }

  void Expire() {
    for (auto& [queue, keys] : model_) {
      for (auto& [key, messages] : keys) {
        for (Message& message : std::exchange(messages, {})) {
          if (message.deadline <= core_.now().wall) message.deadline = 0;
          const bool exhausted = !InFlight(message) && message.receives >= SqsCore::kMaxReceives;
          (exhausted ? model_.at("failed")[key] : messages).push_back(message);
        }
      }
    }
  }

  void Send(const std::string& key) {
    const std::string body = std::to_string(++sent_);
    ASSERT_EQ(core_.Ask(SqsCore::ForMessage(key, body, random_.OneIn(4) ? "rare" : "usual")).status, absl::OkStatus());
    model_["source"][key].push_back({body});
  }

  void Receive(const std::string& queue) {
    const auto count = static_cast<uint32_t>(random_.Between(1, 10));
    const Span visibility = random_.Between(1, 20) * kSecond;
    size_t receivable = 0;
    for (const auto& [key, messages] : model_[queue]) {
      const auto first = std::find_if(messages.begin(), messages.end(), InFlight);
      receivable += first - messages.begin();
      if (first != messages.begin() && first != messages.end()) reached_.insert("partial batch");
    }
    const std::vector<pull::LeasedTask> tasks = core_.Receive(queue, count, visibility);
    ASSERT_EQ(tasks.size(), std::min<size_t>(count, receivable));
    std::map<std::string, size_t> taken;
    for (const pull::LeasedTask& task : tasks) {
      v1::TaskSpec spec;
      ASSERT_TRUE(spec.ParseFromString(std::string(task.delivery.spec)));
      Message& expected = model_[queue][spec.key()].at(taken[spec.key()]++);
      ASSERT_EQ(spec.payload(), expected.body);
      ASSERT_FALSE(InFlight(expected));
      ASSERT_EQ(task.delivery.attempt, ++expected.receives);
      expected.deadline = core_.now().wall + visibility;
      expected.task = task.delivery.task;
      expected.token = task.delivery.token;
    }
  }

  // Deletes a message that is in flight, or changes its visibility.
  void UseReceipt(const std::string& queue, const std::string& key) {
    std::vector<Message>& messages = model_[queue][key];
    const auto from = messages.begin() + random_.Below(std::min<size_t>(messages.size(), 5));
    const auto message = std::find_if(from, messages.end(), InFlight);
    if (message == messages.end()) return;
    pull::ReceiptsCommand::Entry entry{message->task, message->token};
    if (random_.OneIn(2)) {
      messages.erase(message);
    } else {
      entry.visibility = random_.OneIn(4) ? 30 * kSecond : kSecond;
      message->deadline = core_.now().wall + *entry.visibility;
    }
    const Reply reply = core_.Ask(pull::ReceiptsCommand{{}, queue, /*fenced=*/true, {entry}});
    ASSERT_EQ(std::get<pull::ReceiptsReply>(reply.value).results.at(0), pull::ReceiptResult::kApplied);
  }

  // Asks for the last message of the key, and expects the first waiting one to move.
  void MoveBack(const std::string& key) {
    std::vector<Message>& messages = model_["failed"][key];
    if (messages.empty()) return;
    const Reply reply = core_.Ask(MoveTaskCommand{{}, messages.back().task, "failed", "", nullptr, true});
    ASSERT_EQ(reply.status.ok(), !InFlight(messages.back())) << reply.status;
    if (!reply.status.ok()) return;
    const auto first = std::find_if_not(messages.begin(), messages.end(), InFlight);
    ASSERT_EQ(std::get<MoveReply>(reply.value).task, first->task);
    model_["source"][key].push_back({first->body});
    messages.erase(first);
    reached_.insert("move");
  }

  void Purge(const std::string& queue) {
    QueueCommand purge = SqsCore::ForQueue(QueueVerb::kPurge, queue);
    purge.end_pull_leases = random_.OneIn(2);
    ASSERT_EQ(core_.Ask(purge).status, absl::OkStatus());
    for (auto& [key, messages] : model_[queue]) {
      std::erase_if(messages, [&purge](const Message& message) { return purge.end_pull_leases || !InFlight(message); });
    }
  }

  // A repair ends all leases without counting them.
  void Repair() {
    RepairAndRestart(core_);
    for (auto& [queue, keys] : model_) {
      for (auto& [key, messages] : keys) {
        if (std::count_if(messages.begin(), messages.end(), InFlight) > 1) reached_.insert("repaired batch");
        for (Message& message : messages) {
          if (std::exchange(message.deadline, 0) != 0) --message.receives;
        }
      }
    }
  }

  void CompareCounts(const std::string& queue) {
    uint64_t running = 0;
    uint64_t available = 0;
    for (const auto& [key, messages] : model_[queue]) {
      for (const Message& message : messages) ++(InFlight(message) ? running : available);
    }
    const QueueCounters counters = core_.GetQueue(queue).queue.counters;
    EXPECT_EQ(counters.running, running) << queue;
    EXPECT_EQ(counters.available, available) << queue;
  }

  SqsCore core_;
  SimRandom random_;
  std::set<std::string>& reached_;
  // By queue and key, in delivery order.
  std::map<std::string, std::map<std::string, std::vector<Message>>> model_ = {{"failed", {}}, {"source", {}}};
  int sent_ = 0;
};

TEST(FifoBatchSimulationTest, ReceivesMatchTheModel) {
  const char* const given = std::getenv("PENSTOCK_SEEDS");
  const uint64_t seeds = given != nullptr ? std::stoull(given) : 4;
  std::set<std::string> reached;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    FifoWorld world(seed, &reached);
    for (int step = 0; step < 300; ++step) {
      world.Step();
      ASSERT_FALSE(HasFailure()) << "seed " << seed << ", step " << step;
    }
  }
  EXPECT_THAT(reached, ::testing::ElementsAre("move", "partial batch", "repaired batch"));
}

TEST(FifoRepairTest, AHolderThatDiedAfterTheLastReadableDeltaFreesItsKey) {
  SqsCore core;
  core.Ask(SqsCore::ForMessage("key", "first"));
  core.Ask(SqsCore::ForMessage("key", "second"));
  const std::vector<pull::LeasedTask> batch = core.Receive("source", 2, kHour);
  ASSERT_EQ(batch.size(), 2u);
  CommitBatch damage;
  damage.Delete(Family::kDeltas, Keys(0).Delta(ReadApplied(core.store(), 0)->sequence + 1));
  const auto input = std::make_shared<SessionInput>();
  TaskOutcome& outcome = input->outcomes.emplace_back();
  outcome.task = batch[0].delivery.task;
  outcome.token = batch[0].delivery.token;
  outcome.kind = OutcomeKind::kRejected;
  core.Ask(pull::ReportCommand{{}, "source", {}, input});
  ASSERT_EQ(core.store().Commit(damage, /*sync=*/false), absl::OkStatus());

  RepairAndRestart(core);
  const std::vector<pull::LeasedTask> rest = core.Receive("source", 2, kHour);
  ASSERT_EQ(rest.size(), 1u);
  EXPECT_EQ(rest[0].delivery.task, batch[1].delivery.task);
}

}  // namespace
}  // namespace penstock::broker::dead_letter
