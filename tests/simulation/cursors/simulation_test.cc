// Competing relays copy a numbered source through the real core. They stall and lose responses, and the broker crashes
// with batches in flight or is repaired. Every number must become exactly one task, in order.
// Meanwhile, callers cancel, reject and wait for the uids of numbers that are about to arrive.

#include <array>
#include <map>
#include <memory>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/cursors/convert.h"
#include "broker/api/uids/uid.h"
#include "broker/core/recovery/rebuild.h"
#include "broker/storage/records.h"
#include "fmt/format.h"
#include "gtest/gtest.h"
#include "penstock/internal/v1/uids.pb.h"
#include "tests/support/core_driver.h"
#include "tests/support/seeds.h"

namespace penstock::broker::cursors {
namespace {

std::string UuidOf(size_t number) { return fmt::format("{:032x}", number); }

uids::FindCommand FindUid(Ticket ticket, size_t number, bool wait) {
  const auto query = std::make_shared<records::UidQuery>();
  query->add_uids(uids::ParseUid(UuidOf(number)));
  return {ticket, query, wait};
}

// A cancellation by an operator of `queues`, or a rejection if that is empty.
uids::UpdateCommand UpdateUid(Ticket ticket, size_t number, const std::string& queues) {
  const auto request = std::make_shared<records::UpdateUidsRequest>();
  records::UpdateUidsRequest::Change& change = *request->add_changes();
  change.set_uid(uids::ParseUid(UuidOf(number)));
  queues.empty() ? change.mutable_rejection()->set_reason("bad")
                 : change.mutable_cancellation()->add_queue_patterns(queues);
  return {ticket, request};
}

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
    request.add_uids(UuidOf(number));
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
    if (action < 12) return UseUid();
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
    const std::vector<pull::LeasedTask>& leased = std::get<pull::PollReply>(effects.replies.at(0).value).tasks;
    auto next = leased.begin();
    for (size_t number = 0; number < end; ++number) {
      const TaskId task = TaskOfUid(number);
      ASSERT_FALSE(task.empty()) << number;
      if (next == leased.end() || next->delivery.task != task) {
        ASSERT_TRUE(maybe_cancelled_.contains(number)) << number << " is lost";
        continue;
      }
      v1::TaskSpec spec;
      ASSERT_TRUE(spec.ParseFromString(std::string((next++)->delivery.spec)));
      ASSERT_EQ(spec.payload(), std::to_string(number));
      ASSERT_FALSE(cancelled_.contains(number)) << number << " has started despite its cancellation";
    }
    EXPECT_TRUE(next == leased.end());
    for (const auto& [ticket, number] : waits_) EXPECT_GE(number, end) << "a wait has missed its row";
  }

  size_t cancellation_count() const { return cancelled_.size(); }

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

  TaskId TaskOfUid(size_t number) {
    const Effects effects = core_.Step(Command(FindUid(core_.NewTicket(), number, /*wait=*/false)));
    return TaskId(std::get<uids::RecordsReply>(effects.replies.at(0).value).records->records(0).task_id());
  }

  void UseUid() {
    const size_t number = (positions_.empty() ? 0 : positions_.rbegin()->second) + Below(6);
    const Ticket ticket = core_.NewTicket();
    const size_t action = Below(4);
    if (action == 0) {
      waits_[ticket] = number;
      return Receive(core_.Step(Command(FindUid(ticket, number, /*wait=*/true))));
    }
    if (action == 1) {
      cancellations_[ticket] = number;
      maybe_cancelled_.insert(number);
    }
    Receive(core_.Step(Command(UpdateUid(ticket, number, action == 1 ? "q*" : action == 2 ? "other" : ""))));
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
      waits_.erase(reply.ticket);
      if (const auto found = cancellations_.find(reply.ticket); found != cancellations_.end()) {
        const bool was_early = std::get<uids::RecordsReply>(reply.value).records->records(0).task_id() == 0;
        if (was_early) cancelled_.insert(found->second);
      }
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
    waits_.clear();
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
    waits_.clear();
  }

  CoreDriver core_;
  std::mt19937 random_;
  std::set<absl::StatusCode>& seen_;
  std::array<Relay, 3> relays_;
  std::map<uint64_t, size_t> positions_;  // by version, as the relays were told
  // The numbers that calls have named.
  std::map<Ticket, size_t> waits_;  // without a reply
  std::map<Ticket, size_t> cancellations_;
  std::set<size_t> maybe_cancelled_;
  std::set<size_t> cancelled_;  // acknowledged before their arrival
};

TEST(CursorSimulationTest, EveryMessageBecomesExactlyOneTask) {
  using Code = absl::StatusCode;
  std::set<Code> seen;
  size_t cancellations = 0;
  for (uint32_t seed = 1; seed <= Seeds(5); ++seed) {
    RelayWorld world(seed, &seen);
    for (int step = 0; step < 400 && !HasFailure(); ++step) world.Act();
    world.CheckTasks();
    cancellations += world.cancellation_count();
    ASSERT_FALSE(HasFailure()) << "seed " << seed;
  }
  EXPECT_EQ(seen, (std::set{Code::kOk, Code::kNotFound, Code::kAborted, Code::kResourceExhausted}));
  EXPECT_GT(cancellations, 0U);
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
