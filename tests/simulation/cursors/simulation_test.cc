// Competing relays copy a numbered source through the real core. They stall and lose responses, and the broker crashes
// with batches in flight or is repaired. Every number must become exactly one task, in order.

#include <array>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/cursors/convert.h"
#include "broker/core/recovery/rebuild.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker::cursors {
namespace {

// The cursor's value is the next number.
EnqueueCommand AdvanceOf(Ticket ticket, uint64_t version, size_t first, size_t end) {
  v1::AdvanceCursorRequest request;
  request.set_queue("q");
  request.set_name("source");
  request.set_expected_version(version);
  request.set_value(std::to_string(end));
  for (size_t number = first; number < end; ++number) {
    v1::TaskSpec* spec = request.add_tasks();
    spec->set_queue("q");
    spec->set_type("t");
    spec->set_payload(std::to_string(number));
  }
  EnqueueCommand command = ToCommand(request, ApiLimits(), 0).value().command;
  command.ticket = ticket;
  return command;
}

class RelayWorld {
 public:
  RelayWorld(uint32_t seed, std::set<absl::StatusCode>* seen) : random_(seed), seen_(*seen) {
    core_.set_check_every(10);
    core_.set_pipeline_depth(2);
  }

  void Act() {
    const size_t action = Below(100);
    if (action < 88) return RunRelays();
    if (action < 94) return Receive(core_.Step(LimitQueue(Below(3) == 0 ? 1 : 0)));
    if (action < 99) return Crash();
    Repair();
  }

  void CheckTasks() {
    Receive(core_.CommitAll());
    core_.set_pipeline_depth(0);
    const Page page = std::get<Page>(core_.Step(Get(core_.NewTicket())).replies.at(0).value);
    const size_t end = std::stoul(page.items.at(0).value);
    EXPECT_EQ(page.items.at(0).task_count, end);
    EXPECT_GE(end, positions_.rbegin()->second) << "an acknowledged position was lost";

    pull::PollCommand poll;
    poll.ticket = core_.NewTicket();
    poll.poller.worker_name = "w";
    poll.poller.queues = {"q"};
    poll.max_tasks = 1'000;
    const Effects effects = core_.Step(Command(poll));
    size_t number = 0;
    for (const pull::LeasedTask& task : std::get<pull::PollReply>(effects.replies.at(0).value).tasks) {
      v1::TaskSpec spec;
      ASSERT_TRUE(spec.ParseFromString(std::string(task.delivery.spec)));
      ASSERT_EQ(spec.payload(), std::to_string(number++));
    }
    EXPECT_EQ(number, end);
  }

 private:
  struct Relay {
    Ticket call;  // in flight
    bool has_cursor = false;
    uint64_t version = 0;
    size_t position = 0;
  };
  struct NoLosses : RebuildListener {
    void OnSaved(const SavedTask&) override {}
    void OnLost(const LostTask& task) override { ADD_FAILURE() << task.why; }
  };

  size_t Below(size_t bound) { return random_() % bound; }
  static Command Get(Ticket ticket) { return CursorCommand{ticket, Verb::kGet, "q", "source"}; }
  Command LimitQueue(uint64_t max_waiting) {
    QueueCommand command;
    command.ticket = core_.NewTicket();
    command.verb = QueueVerb::kUpdate;
    command.queue = "q";
    command.settings.max_waiting = max_waiting;
    return command;
  }

  void RunRelays() {
    std::vector<Command> commands;
    for (Relay& relay : relays_) {
      if (Below(20) == 0) relay = Relay();  // restarts, and never sees its response
      if (!relay.call.empty() || Below(2) == 0) continue;
      relay.call = core_.NewTicket();
      if (relay.has_cursor) {
        const size_t first = std::exchange(relay.position, relay.position + Below(4));
        commands.emplace_back(AdvanceOf(relay.call, relay.version, first, relay.position));
      } else {
        commands.push_back(Get(relay.call));
      }
    }
    Receive(core_.Step(std::move(commands)));
  }

  void Receive(const Effects& effects) {
    for (const Reply& reply : effects.replies) {
      for (Relay& relay : relays_) {
        if (relay.call == reply.ticket) Receive(reply, &relay);
      }
    }
  }

  void Receive(const Reply& reply, Relay* relay) {
    seen_.insert(reply.status.code());
    if (const auto* page = std::get_if<Page>(&reply.value)) {
      *relay = {Ticket(), true, page->items.at(0).version, std::stoul(page->items.at(0).value)};
    } else if (const auto* advanced = std::get_if<EnqueueReply>(&reply.value)) {
      *relay = {Ticket(), true, advanced->cursor_version, relay->position};
    } else {
      *relay = {Ticket(), absl::IsNotFound(reply.status)};
    }
    EXPECT_EQ(positions_.try_emplace(relay->version, relay->position).first->second, relay->position)
        << "a version was reused";
  }

  // Idle relays keep their old versions.
  void Crash() {
    core_.Crash(Below(3));
    for (Relay& relay : relays_) {
      if (!relay.call.empty()) relay = Relay();
    }
  }

  void Repair() {
    Receive(core_.CommitAll());
    MemoryStore repaired;
    NoLosses listener;
    ASSERT_TRUE(RebuildStore(core_.options(), core_.store(), core_.now().wall, &repaired, &listener).ok());
    core_.RestartFrom(repaired);
  }

  CoreDriver core_;
  std::mt19937 random_;
  std::set<absl::StatusCode>& seen_;
  std::array<Relay, 3> relays_;
  std::map<uint64_t, size_t> positions_;  // by version, as the relays were told
};

TEST(CursorSimulationTest, EveryMessageBecomesExactlyOneTask) {
  using Code = absl::StatusCode;
  std::set<Code> seen;
  for (uint32_t seed = 1; seed <= Seeds(5); ++seed) {
    RelayWorld world(seed, &seen);
    for (int step = 0; step < 400 && !HasFailure(); ++step) world.Act();
    world.CheckTasks();
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
  EXPECT_EQ(seen, (std::set{Code::kOk, Code::kNotFound, Code::kAborted, Code::kResourceExhausted}));
}

TEST(CursorSimulationTest, AnAdvanceIsSyncedEvenForARelaxedQueue) {
  CoreOptions options;
  options.queue_defaults.relaxed = true;
  CoreDriver core(options);
  EnqueueCommand plain = AdvanceOf(core.NewTicket(), 0, 0, 1);
  plain.cursor = nullptr;
  core.Step(Command(plain));  // creates the queue
  EXPECT_FALSE(core.Step(Command(plain)).needs_sync);
  EXPECT_TRUE(core.Step(Command(AdvanceOf(core.NewTicket(), 0, 0, 1))).needs_sync);
}

}  // namespace
}  // namespace penstock::broker::cursors
