#ifndef PENSTOCK_BROKER_CORE_DISPATCH_READY_INDEX_H_
#define PENSTOCK_BROKER_CORE_DISPATCH_READY_INDEX_H_

#include <array>
#include <compare>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/function_ref.h"
#include "absl/hash/hash.h"
#include "broker/core/dispatch/heap.h"
#include "broker/core/dispatch/min_set.h"
#include "broker/core/dispatch/run_time.h"
#include "broker/core/state/core_state.h"

namespace penstock::broker {

inline constexpr int kUrgencies = 10;  // 9 - priority: 0 is the most urgent
// The most urgent priority gets this many times the worker time of all lower ones together.
inline constexpr Span kUrgentParts = 15;

struct GroupAccount;
struct LaneClass;
struct QueueGroups;
struct Session;
struct Subscription;

// The order in which subscriptions are served. Polls go first, because a streaming worker might only prefetch the task.
struct ServingOrder {
  bool operator()(const Subscription* a, const Subscription* b) const;
};

// The ready lanes of one group in one class, or of many newcomers, the oldest head first. There may be a million: what
// is here and in GroupAccount counts by the byte.
struct ReadyGroup {
  LaneClass* owner = nullptr;
  GroupAccount* account = nullptr;
  std::unique_ptr<ReadyGroup> next;  // of its account
  MinSet<std::pair<Time, LaneId>> lanes;
  // Its place in its class while it has lanes; since kNever: none.
  Span used = 0;
  Time since = kNever;
  uint32_t place_in_order = 0;
  uint32_t place_by_since = 0;
  uint32_t overtaken = 0;  // by this many tasks of a higher precedence since its last turn
  struct Rank {
    Span used = 0;
    Time since = 0;
    // Its first one. Lanes that were made together lie side by side in memory, and mostly in their blocks.
    LaneId lane;
    ReadyGroup* group = nullptr;
    uint32_t& place() const { return group->place_in_order; }
    friend bool operator<(const Rank& a, const Rank& b) {
      return a.used != b.used ? a.used < b.used : a.since != b.since ? a.since < b.since : a.lane < b.lane;
    }
  };
  struct Age {
    Time since = 0;
    ReadyGroup* group = nullptr;
    uint32_t& place() const { return group->place_by_since; }
    friend bool operator<(const Age& a, const Age& b) { return a.since < b.since; }
  };
  Rank rank();
};

// What a group of a queue has used: worker time divided by its weight. Of the groups that have something ready, the one
// that has used least is next.
//
// A group has an account from its first delivery on, or from its first FIFO key on. Until then it is a newcomer: those
// of a class that came when the floor was the same share an account, so a million groups that wait cost no more than
// their lanes. Each that is served leaves them; what it has ready of other types may be served once more before it
// does.
struct GroupAccount {
  QueueGroups* owner = nullptr;
  uint64_t name = 0;  // NameHash; 0: tasks without a group; of newcomers: see NewcomersName
  Span used = 0;
  Span owed = 0;                      // little that `used` is to be raised by, with the next charge
  uint32_t weight = 1'000;            // in thousandths
  uint32_t running = 0;               // charged tasks whose true time is not known yet
  uint16_t prepaid = 0;               // what its shortest tasks were charged beyond the time that they ran
  bool has_prepaid = false;           // it has had such tasks
  uint32_t active = 0;                // of `ready`: those with lanes
  std::unique_ptr<ReadyGroup> ready;  // the first of those for each type and priority in which it has ready lanes

  GroupAccount() = default;
  GroupAccount(const GroupAccount&) = delete;
  GroupAccount& operator=(const GroupAccount&) = delete;
  // One after the other: each would end the next within its own end.
  ~GroupAccount() {
    while (ready != nullptr) ready = std::move(ready->next);
  }
};

inline ReadyGroup::Rank ReadyGroup::rank() { return {used, since, lanes.first().second, this}; }

// The groups of a queue.
struct QueueGroups {
  QueueState* queue = nullptr;
  // What the group that was served last had used: who comes back begins here.
  Span floor = 0;
  // By their names, without a copy of them.
  struct HashName {
    using is_transparent = void;
    size_t operator()(uint64_t name) const { return absl::Hash<uint64_t>()(name); }
    size_t operator()(const std::unique_ptr<GroupAccount>& account) const { return (*this)(account->name); }
  };
  struct SameName {
    using is_transparent = void;
    static uint64_t NameOf(uint64_t name) { return name; }
    static uint64_t NameOf(const std::unique_ptr<GroupAccount>& account) { return account->name; }
    template <class A, class B>
    bool operator()(const A& a, const B& b) const {
      return NameOf(a) == NameOf(b);
    }
  };
  absl::flat_hash_set<std::unique_ptr<GroupAccount>, HashName, SameName> accounts;
  // Accounts of groups that have nothing, above the floor: forgotten when the floor has reached them.
  absl::btree_set<std::pair<Span, uint64_t>> idle;
};

// What a subscription may take of one queue at one priority.
struct Share {
  Subscription* subscription = nullptr;
  QueueId queue;
  int urgency = 0;
  struct ClassRank {
    Span used = 0;
    Time since = 0;
    TypeId type;
    LaneClass* lane_class = nullptr;  // decides nothing: types differ
    friend auto operator<=>(const ClassRank&, const ClassRank&) = default;
  };
  MinSet<ClassRank> classes;

  uint32_t id = 0;
  TimeAccount account;
  Span floor_seen = 0;  // Level::floor when the account was last brought up to date
  Span usual_run = 0;   // of its tasks; 0: none has ended yet

  // Its place in the subscription's level.
  static constexpr uint32_t kUnlisted = UINT32_MAX;
  uint32_t place = kUnlisted;
  struct Rank {
    Span total = 0;  // at most that of the account
    Time since = 0;
    QueueId queue;
    Share* share = nullptr;
    uint32_t& place() const { return share->place; }
    friend bool operator<(const Rank& a, const Rank& b) {
      return a.total != b.total ? a.total < b.total : a.since != b.since ? a.since < b.since : a.queue < b.queue;
    }
  };

  // The first lane that `choose` returns for one of its classes, or null.
  template <class Choose>
  Lane* FindLane(Choose choose) const {
    Lane* lane = nullptr;
    classes.ForEach([&](const ClassRank& rank) {
      lane = choose(*rank.lane_class);
      return lane == nullptr;
    });
    return lane;
  }
};

// One priority of a subscription.
struct Level {
  Heap<Share::Rank> shares;  // those with ready lanes; the one that has used the least time is first
  Span floor = 0;            // the most that a share had used when it was served
  // The time of tasks that went before more urgent ones, minus the credit that those have earned this priority.
  TimeAccount lower_turns;
};

// The lane to serve next.
struct Choice {
  Lane* lane = nullptr;  // null: none
  Share* share = nullptr;
  uint32_t max_tasks = UINT32_MAX;
  bool lower_turn = false;  // more urgent tasks are waiting
};

// Ready lanes of one queue, type and priority: a worker takes all of them or none.
struct LaneClass {
  QueueId queue;
  TypeId type;
  int urgency = 0;
  uint32_t precedence = 0;
  bool blocked = false;
  bool parked = false;             // all of it waits for a meter
  ReadyGroup* nameless = nullptr;  // of tasks without a group: it stays
  // A group may stand further to the front than what it has used by now, unless it is the first: most of what moves an
  // account concerns one class of many.
  Heap<ReadyGroup::Rank> order;
  Heap<ReadyGroup::Age> by_since;
  std::vector<Share*> shares;
  // See ready_index_subscriptions.cc.
  std::vector<Share*> attached;                          // the shares that know `rank`
  absl::btree_set<Subscription*, ServingOrder> waiters;  // the subscriptions that had credit when they were detached
  std::optional<Share::ClassRank> rank;                  // its place in its shares
};

// A session that waits for tasks, in the order in which sessions are served.
struct Taker {
  int tier = 0;  // 0: has a free slot; 1: would prefetch
  uint32_t running = 0;
  uint64_t turn = 0;
  SessionNumber session;

  friend auto operator<=>(const Taker&, const Taker&) = default;
};

// Workers that take the same types from the same queues and have the same labels.
struct Subscription {
  uint32_t id = 0;
  std::string key;  // its queues, types, labels and release
  std::string release;
  bool retiring = false;
  absl::flat_hash_set<std::string> queues;
  absl::flat_hash_set<std::string> types;
  absl::flat_hash_set<std::string> labels;                  // lines of LabelText
  bool takes_graphs = false;                                // the core's own subscription, which takes nothing else
  bool pull = false;                                        // of pollers; without types, it takes any type
  absl::btree_map<SessionNumber, const Session*> sessions;  // connected, or within their grace period
  struct Backlog {
    uint64_t tasks = 0;   // available in its queues
    uint32_t queues = 0;  // that have such tasks
  };
  // Counted on demand by Dispatcher::FindWorkers.
  struct Workers {
    uint32_t connected = 0;
    uint32_t draining = 0;                              // of those connected
    uint32_t slots = 0;                                 // of those that do not drain, as is what follows
    uint32_t free = 0;                                  // slots without a task
    uint32_t started = 0;                               // tasks that run
    uint32_t prefetched = 0;                            // tasks that wait at a worker for a slot
    uint64_t version = 0;                               // of the dispatcher when they were counted
    std::optional<Backlog> backlog;                     // see Dispatcher::CountBacklog
    absl::flat_hash_map<std::string, uint32_t> closed;  // slots that are not for a type, by its name
  };
  Workers workers;
  // Sessions with credit: those with a free slot before those that prefetch, the least loaded first, of these the one
  // served longest ago.
  absl::btree_set<Taker> takers;
  uint32_t free_takers = 0;  // of tier 0
  LaneId awaits_free_slot;   // the throttled lane whose turn it is; nothing is prefetched meanwhile

  // Kept by ReadyIndex: what is ready for it, priority by priority.
  absl::btree_map<std::pair<QueueId, int>, std::unique_ptr<Share>> shares;
  std::array<Level, kUrgencies> levels;
  uint16_t ready_levels = 0;  // a bit for each level that has ready lanes
  // The classes in `levels` whose precedence is not 0, by urgency, queue and type.
  absl::btree_map<std::tuple<int, QueueId, TypeId>, const LaneClass*> overtakers;
  std::vector<std::pair<LaneClass*, Share*>> detached;  // missing from `levels` until ReadyIndex::Attach
  bool candidate = false;
  uint32_t refusals = 0;  // consecutive visits in which it had credit and a ready lane, but took nothing
};

// Whether workers of a subscription run tasks of a queue and type.
enum class Fit : uint8_t {
  kNo,             // they do not take the queue, do not handle the type, or have another release
  kRetiring,       // they would, but the tasks are not pinned to them
  kLabelsMissing,  // only the labels that the type asks for are missing, some or all
  kYes,
};
Fit FitOf(const CoreState& state, const Subscription& subscription, const QueueState& queue, TypeId type);

// Which lane is next. Everything that is ready stands in a tree of small ordered sets (subscription and priority;
// queue; type; group; lane), so that a change costs O(log n) at each level, whatever the number of lanes, and what
// concerns a whole queue, a type or a group is changed there once.
//
// Priorities, queues and groups all share worker time through accounts. A task is charged its expected run time when it
// is delivered, and the difference when it ends. "Dispatch" in core/README.md has the rules. Accounts are in memory
// only: a restart begins with equal ones.
class ReadyIndex {
 public:
  explicit ReadyIndex(CoreState& state) : state_(state) {}

  void Add(Subscription* subscription);
  // Its shares go with it.
  void Remove(Subscription* subscription);
  // The subscriptions that name the queue, by key.
  using Subscribers = absl::btree_map<std::string_view, Subscription*>;
  const Subscribers& SubscribersOf(const QueueState& queue) const;
  // Those that run the type.
  std::vector<Subscription*> FindFitting(const QueueState& queue, TypeId type) const;

  // Call it when one of the subscription's sessions may accept more than before.
  void Wake(Subscription* subscription);
  enum class Served : uint8_t {
    kSome,
    kNone,
    kNoneUntilChange,  // only a change of its lanes, or a call of Wake, can give another result
  };
  // One round: visits the subscriptions that have both credit and a ready lane. Returns whether any was served.
  bool ServeCandidates(absl::FunctionRef<Served(Subscription*)> serve);
  // Serves one subscription between rounds. Returns false if it lacks credit or a ready lane, or if `serve` does.
  bool ServeOutOfTurn(Subscription* subscription, absl::FunctionRef<bool()> serve);
  // Brings the subscription's levels up to date. Call it before reading them outside ServeCandidates.
  void Attach(Subscription* subscription);

  // The lane has something to give: its head is of this type and priority and has been available since then.
  void Put(Lane* lane, TypeId type, uint8_t priority, Time since);
  void Remove(Lane* lane);
  // Nothing of a parked class is given to anybody. No such class: nothing.
  void SetParked(QueueId queue, TypeId type, int urgency, bool parked);
  // Nothing of a blocked queue is given to anybody.
  static bool IsBlocked(const QueueState& queue) { return queue.paused(); }
  // Whether it is blocked changed.
  void RefreshBlocked(const QueueState& queue);
  // The weights of the queue's groups changed.
  void SetWeights(const QueueState& queue);
  // The queue was deleted. REQUIRES: none of its lanes is ready.
  void Forget(const QueueState& queue);

  // Returns the share's next lane, or null to pass over it.
  using Choose = absl::FunctionRef<Lane*(const Share&)>;
  // The next lane at a priority.
  static Choice First(Subscription* subscription, int urgency, Time now, Choose choose);
  // The next of a class. REQUIRES: it has ready lanes.
  Lane* FirstOf(const LaneClass& lane_class) const {
    return state_.FindLane(lane_class.order.first().group->lanes.first().second);
  }
  // Ready lanes of a class in their order, until `visit` returns false.
  void VisitLanes(const LaneClass& lane_class, absl::FunctionRef<bool(Lane* lane)> visit) const;
  static bool HasReady(const Subscription& subscription) { return subscription.ready_levels != 0; }

  // --- priorities and queues (ready_index_sharing.cc) ---
  // False while it has seen only one queue and priority, whose tasks then need no accounting.
  static bool IsDivided(const Subscription& subscription) { return subscription.shares.size() > 1; }
  // The bits of ready_levels that are less urgent.
  static uint16_t LowerLevels(const Subscription& subscription, int urgency) {
    return static_cast<uint16_t>(subscription.ready_levels >> (urgency + 1) << (urgency + 1));
  }
  // A lower priority that has the credit to go before `urgent`, if there is one. `first_at` chooses at an urgency.
  static Choice FindLowerTurn(const Share& urgent, Time now, absl::FunctionRef<Choice(int)> first_at);
  // How many tasks the share may deliver before the other queues are considered again.
  static uint32_t TurnOf(const Share& share);
  // What each lease of the choice records. ChargeShare follows the delivery, and SettleShare the end of each lease.
  static ShareCharge PrepareCharge(const Choice& choice, Time now);
  static void ChargeShare(const Choice& choice, uint32_t tasks, Time now);
  // `run` is 0 if the task did not start.
  void SettleShare(const ShareCharge& charge, Span run, Time now);
  // What orders the share within its level.
  static Span TimeUsed(const Share& share, Time now);

  // --- precedence (broker/model/precedence.h) ---
  // Whether precedence applies between two lanes. It must not move worker time to another queue or group.
  static bool Compete(const Lane& a, const Lane& b) { return a.group == b.group && a.queue == b.queue; }
  // The accepted lane that overtakes `next`, or null: the oldest of those with the highest precedence. Looks at one
  // lane of each class in Subscription::overtakers. REQUIRES: `next` is ready.
  Lane* FindOvertaker(const Subscription& subscription, const Lane& next,
                      absl::FunctionRef<bool(const Lane&)> accepts) const;
  // Other tasks were delivered in the lane's turn. REQUIRES: it is ready.
  void CountOvertakes(Lane* lane, uint32_t tasks);

  // --- groups ---
  // What a task of the type will use, as far as is known. Never 0.
  Span Expected(TypeId type) const;
  // Its tasks are so short that each is charged the least.
  bool IsCounted(TypeId type) const;
  // Tasks of the lane were delivered: what they are expected to use is charged to its group, to be settled at their
  // end.
  void Charge(Lane* lane, uint32_t tasks, Span expected);
  // One of them has ended. `used` 0: it did not run.
  void Settle(QueueId queue, uint64_t group, Span charged, Span used);
  // A task of the type ran for so long.
  void Learn(TypeId type, Span run_duration);

  // --- views ---
  // Ready lanes, class by class, until `visit` returns false.
  void VisitReady(absl::FunctionRef<bool(const LaneClass& lane_class, const Lane& lane)> visit) const;
  // The ready lane whose head has waited longest, and since when; kNever: none is.
  std::pair<Time, LaneId> Oldest(QueueId queue) const;
  // Suspects in ready lanes.
  uint64_t Suspects(QueueId queue) const;
  // Types with ready lanes, ascending, each once.
  std::vector<TypeId> ReadyTypes(QueueId queue) const;

 private:
  using ClassKey = std::tuple<QueueId, TypeId, int>;

  bool Matches(const Subscription& subscription, const LaneClass& lane_class) const;
  void Join(Subscription* subscription, LaneClass* lane_class);
  void ForEachClass(QueueId queue, absl::FunctionRef<void(LaneClass*)> visit) const;
  void ForEachClass(const Subscription& subscription, absl::FunctionRef<void(LaneClass*)> visit) const;
  void AddCandidate(Subscription* subscription);
  void AttachShare(Share* share, LaneClass* lane_class);
  void DetachIdle(LaneClass* lane_class);
  void WakeWaiters(const LaneClass& lane_class);
  using OptionalRank = std::optional<Share::ClassRank>;
  void SetRank(LaneClass* lane_class, const OptionalRank& rank);
  void MoveInShare(Share* share, const LaneClass& lane_class, const OptionalRank& from, const OptionalRank& to);
  LaneClass* ClassFor(QueueId queue, TypeId type, int urgency);
  ReadyGroup* GroupFor(LaneClass* lane_class, const Lane& lane);
  // The group's oldest ready lane in the class, or null.
  Lane* FirstOfGroup(const LaneClass& lane_class, uint64_t group) const;
  QueueGroups& GroupsOf(QueueId queue);
  // One that is new has used so much.
  static GroupAccount* AccountFor(QueueGroups& groups, uint64_t name, Span used);
  // Whether tasks of the queue are charged at all: not while there are no groups.
  static void NoteShared(const QueueGroups& groups);
  // The lane's group has an account of its own now. REQUIRES: the lane is ready.
  void LeaveNewcomers(Lane* lane);
  // One of the group's lanes got ready in a class where none was.
  static void Arrive(GroupAccount* account);
  // After a change of a group's lanes or account: its place, its class's, its shares'.
  void Update(ReadyGroup* group);
  void Publish(LaneClass* lane_class);
  static void Publish(Share* share);
  void MoveAccount(GroupAccount* account, Span used);
  // Puts the class's first group where its account belongs now, and the next, until the first is the right one.
  static void SortFirst(LaneClass* lane_class);
  static void Rest(GroupAccount* account);
  static void RaiseFloor(QueueGroups& groups, Span used);

  CoreState& state_;
  Subscription* graphs_ = nullptr;
  absl::flat_hash_map<std::string, Subscribers> subscribers_;  // by queue name
  absl::btree_map<ClassKey, std::unique_ptr<LaneClass>> classes_;
  absl::btree_map<QueueId, std::unique_ptr<QueueGroups>> groups_;
  absl::flat_hash_map<TypeId, Span> usual_run_;
  absl::flat_hash_map<uint32_t, Share*> shares_by_id_;
  uint32_t next_share_ = 1;
  std::set<Subscription*, ServingOrder> candidates_;  // grows during iteration
  Subscription* serving_ = nullptr;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_DISPATCH_READY_INDEX_H_
