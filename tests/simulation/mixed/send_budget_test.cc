#include <algorithm>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/tasks/convert.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::mixed {
namespace {

class SendBudgetTest : public ::testing::Test {
 protected:
  static constexpr size_t kBudget = 64'000;
  static constexpr size_t kLarge = 20'000;  // more than one stream's budget

  struct Peer {
    Ticket stream;
    std::vector<Delivery> deliveries;
    uint64_t bytes = 0;
    bool must_report = false;
    Span stall_timeout = 0;
  };

  static CoreOptions Options() {
    CoreOptions options;
    options.send_budget_bytes = kBudget;
    options.block_cache_bytes = 1 << 20;
    options.block_bytes = 1 << 20;  // as in data of format 6
    return options;
  }

  Effects Receive(Effects effects) {
    for (const SessionMessage& message : effects.session_messages) {
      Peer& peer = peers_.at(message.stream.value() - 1);
      for (const Delivery& delivery : message.deliveries) peer.bytes += peer.deliveries.emplace_back(delivery).bytes();
      peer.must_report |= message.report_release;
      if (message.stall_timeout != 0) peer.stall_timeout = message.stall_timeout;
    }
    return effects;
  }
  Effects Do(Command command) { return Receive(driver_.Step(std::move(command))); }

  Command MakeEnqueue(const std::string& queue, size_t bytes) {
    v1::TaskSpec spec;
    spec.set_queue(queue);
    spec.set_type("t");
    spec.set_payload(std::string(bytes, 'p'));
    return ToTasks(FieldPath("task"), spec, ApiLimits(), driver_.now().wall).value().command;
  }
  // Returns the last task.
  TaskId Enqueue(const std::string& queue, size_t bytes, int count = 1) {
    while (--count > 0) Do(MakeEnqueue(queue, bytes));
    return std::get<EnqueueReply>(Do(MakeEnqueue(queue, bytes)).replies.at(0).value).results.at(0).task;
  }

  Peer& Connect(const std::string& queue, const Peer* resumed = nullptr) {
    Peer& peer = peers_.emplace_back();
    OpenSessionCommand open;
    open.stream = peer.stream = Ticket(peers_.size());
    open.resume = resumed != nullptr;
    open.session_id = std::to_string((open.resume ? *resumed : peer).stream.value());
    open.queues = {queue};
    open.types = {{"t", 0}};
    open.concurrency = 100;
    open.labels = {{"host", open.session_id}};  // a subscription of its own
    Do(open);
    SessionInput input;
    input.credit = 100;
    Send(peer, input);
    return peer;
  }
  void Send(const Peer& peer, SessionInput input = {}) {
    input.stream = peer.stream;
    Do(std::move(input));
  }
  void Read(Peer& peer) {
    while (std::exchange(peer.must_report, false)) Do(DeliveriesReleased{peer.stream, peer.bytes});
  }
  void Close(Peer& peer) {
    peer.must_report = false;
    Do(DeliveriesReleased{peer.stream, 0, /*closed=*/true});
  }
  Peer& FirstHolder() {
    return peers_.at(std::find_if(peers_.begin(), peers_.end(), [](const Peer& peer) { return peer.must_report; }) -
                     peers_.begin());
  }

  // Twenty workers exhaust the main pool.
  void Stall() {
    for (int i = 0; i < 20; ++i) Connect("stalled");
    Enqueue("stalled", kLarge, 30);
  }
  uint64_t Dispatched() const {
    uint64_t count = 0;
    for (const Peer& peer : peers_) count += peer.deliveries.size();
    return count;
  }
  void ExpectReason(TaskId task, const char* text) {
    const auto reply = std::get<ExplainReply>(Do(ExplainTaskCommand{{}, task}).replies.at(0).value);
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, text, reply.reasons.at(0).text);
    EXPECT_FALSE(reply.starts_in.known());
  }

  CoreDriver driver_{Options()};
  std::deque<Peer> peers_;
};

TEST_F(SendBudgetTest, TasksBeyondAStreamsBudgetGoToOtherWorkers) {
  const Peer& stalled = Connect("q");
  const TaskId last = Enqueue("q", 5'000, 30);
  ASSERT_EQ(stalled.deliveries.size(), 4u);
  ExpectReason(last, "of earlier deliveries");
  ExpectReason(stalled.deliveries[3].task, "has yet to accept");
  Peer& healthy = Connect("q");
  Read(healthy);
  EXPECT_EQ(healthy.deliveries.size(), 26u);
  Receive(driver_.Advance(10 * kSecond));
  EXPECT_EQ(stalled.stall_timeout, 0);
}

TEST_F(SendBudgetTest, FreeSlotsBehindASlowLinkPromiseNoQuickDrain) {
  Peer& peer = Connect("q");
  Enqueue("q", 10, 20);
  SessionInput input;
  for (const Delivery& delivery : peer.deliveries) {
    input.starts.push_back({delivery.task, delivery.token});
    TaskOutcome& outcome = input.outcomes.emplace_back();
    outcome.task = delivery.task;
    outcome.token = delivery.token;
    outcome.run_duration = 50 * kMilli;
  }
  Receive(driver_.Advance(50 * kMilli));
  Send(peer, input);
  Enqueue("q", kLarge, 30);
  EXPECT_FALSE(std::get<StatusReply>(Do(StatusCommand{}).replies.at(0).value).queues.at(0).drained_in.known());
}

TEST_F(SendBudgetTest, TasksLargerThanTheBudgetAreSentOneByOne) {
  Enqueue("q", 2 * kBudget, 3);
  Peer& peer = Connect("q");
  EXPECT_EQ(peer.deliveries.size(), 1u);
  Read(peer);
  EXPECT_EQ(peer.deliveries.size(), 3u);
}

TEST_F(SendBudgetTest, SmallTasksNeedNoReportAndPassAnExhaustedBudget) {
  Peer& peer = Connect("q");
  Enqueue("q", 200, 10);
  EXPECT_FALSE(peer.must_report);
  Stall();
  Enqueue("q", 200, 50);
  EXPECT_LT(peer.deliveries.size(), 20u);
  Read(peer);
  EXPECT_EQ(peer.deliveries.size(), 60u);
}

TEST_F(SendBudgetTest, SignsOfLifeAndOfWorkOpenTheReserves) {
  Peer& peer = Connect("q");
  Stall();
  EXPECT_EQ(Dispatched(), 3u);
  ExpectReason(Enqueue("q", kLarge, 5), "limits.memory");
  Send(peer);
  ASSERT_EQ(peer.deliveries.size(), 1u);
  for (int i = 0; i < 5; ++i) Connect("stalled");  // they are alive, and compete for the first reserve
  for (size_t count = 2; count <= 5; ++count) {
    Read(peer);
    SessionInput input;
    input.starts.push_back({peer.deliveries.back().task, peer.deliveries.back().token});
    Send(peer, input);
    EXPECT_EQ(peer.deliveries.size(), count);
  }
  EXPECT_EQ(Dispatched(), 9u);
}

TEST_F(SendBudgetTest, ALateWaiterPassesTheCrowd) {
  for (int i = 0; i < 20; ++i) Connect("z");
  Stall();
  Enqueue("z", kLarge);
  Close(FirstHolder());
  Close(FirstHolder());
  EXPECT_LE(FirstHolder().stream, Ticket(20));
  EXPECT_EQ(Dispatched(), 5u);
}

TEST_F(SendBudgetTest, AReplacedStreamCountsUntilItIsClosed) {
  Enqueue("q", kLarge);
  Peer& first = Connect("q");
  for (int i = 0; i < 20; ++i) Connect("q", &first);
  EXPECT_EQ(Dispatched(), 4u);
  Close(first);
  EXPECT_EQ(peers_.back().deliveries.size(), 1u);
}

TEST_F(SendBudgetTest, ACancelledStreamKeepsItsLeaseAndGetsMoreTime) {
  Stall();
  Peer& first = FirstHolder();
  Receive(driver_.Advance(kSecond));
  EXPECT_EQ(first.stall_timeout, 5 * kSecond);
  Do(SessionBroken{first.stream, /*stalled=*/true});
  Close(first);
  Receive(driver_.Advance(20 * kSecond));
  const Peer& resumed = Connect("stalled", &first);
  Receive(driver_.Advance(kSecond));
  EXPECT_EQ(resumed.deliveries.size(), 1u);
  EXPECT_EQ(resumed.stall_timeout, 10 * kSecond);
}

TEST_F(SendBudgetTest, ABatchOfSmallTasksKeepsFewBlocksInMemory) {
  for (int i = 0; i < 30; ++i) {
    driver_.Step(std::vector<Command>{MakeEnqueue("q", 10), MakeEnqueue("q", 10), MakeEnqueue("other", 800'000)});
  }
  const Peer& peer = Connect("q");
  ASSERT_EQ(peer.deliveries.size(), 60u);
  // Two deliveries share an owner only if it is their block.
  std::set<std::shared_ptr<const void>> owners;
  for (const Delivery& delivery : peer.deliveries) owners.insert(delivery.keepalive);
  EXPECT_GE(owners.size(), 54u);
}

}  // namespace
}  // namespace penstock::broker::mixed
