#ifndef PENSTOCK_TESTS_CLUSTER_CLUSTER_WORLD_H_
#define PENSTOCK_TESTS_CLUSTER_CLUSTER_WORLD_H_

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/cluster/replica.h"
#include "tests/cluster/memory_log.h"
#include "tests/simulation/sim_loop.h"

namespace penstock::broker {

// Brokers with the real Replica, an etcd, their disks and the network, in virtual time. Whoever leads commits
// without end. The world judges by what etcd and the disks really hold, not by what a replica believes.
class ClusterWorld {
 public:
  static constexpr int kBrokers = 3;
  static constexpr int kBrokersMax = 5;
  static constexpr int kEtcd = kBrokers;  // as an end of a link, in a world of the default size
  static constexpr int kNobody = -1;

  struct Weather {
    double lost = 0;  // percent of the messages
    double repeated = 0;
    double late = 0;  // by up to 4 s
    Span sync = 300;
    Span between_commits = 20 * kMilli;
    uint64_t lookup_one_in = 8;  // of a leader's requests; the others are commits
    // Each of these disables one of the two safeguards of rule 9.
    bool stale_reads = false;            // a read returns the reader's own last write, as a serializable read may
    bool unlimited_read_window = false;  // like a clock that stops during pauses; applies when a broker starts
  };

  // The brokers run, and broker 0 makes the first record.
  ClusterWorld(uint64_t seed, const Weather& weather, int brokers = kBrokers, uint32_t copies = 2);
  virtual ~ClusterWorld() = default;

  void Run(Span time);
  // False: it was not true within `limit`.
  bool RunUntil(absl::FunctionRef<bool()> is_true, Span limit = 3 * kMinute);
  void set_weather(const Weather& weather) { weather_ = weather; }

  // --- faults ---
  // The process ends, and the others see its port closed.
  void Kill(int broker);
  virtual void PowerOff(int broker);
  // The broker is off, and a new one from its next start on.
  void LoseDisk(int broker);
  // Does nothing if it runs.
  virtual void Start(int broker);
  virtual void Pause(int broker, Span time);
  void HangDisk(int broker, Span time);
  void SetCut(int from, int to, bool cut) { cut_[static_cast<size_t>(from)][static_cast<size_t>(to)] = cut; }
  // In both directions, from all others.
  void Isolate(int end, bool cut);
  // The leader resigns after its next commit, if a follower is level then.
  void HandOver(int to = kNobody) { hand_over_ = to; }
  // The leader claims a new term after its next commit.
  void Renew() { renew_ = true; }
  // Takes effect with the broker's next start.
  void SetFormat(int broker, uint32_t format) { Of(broker).format = format; }
  // etcd has this record from now on, and counts on from `revision`; nullopt: none. Requests in flight are lost.
  void RestoreEtcd(const std::optional<ClusterRecord>& record, int64_t revision = 1);

  // --- what is ---
  Span now() const { return loop_.now(); }
  const ClusterRecord& record() const { return record_; }
  int64_t revision() const { return revision_; }
  // Who the record names, if that broker runs and leads.
  int leader() const;
  // Null: it does not run.
  Replica* replica(int broker) { return Of(broker).replica.get(); }
  uint64_t applied(int broker) { return Of(broker).applied; }
  uint64_t acknowledged() const { return acknowledged_; }
  size_t terms() const { return leaders_.size(); }
  // The longest time without an acknowledgement since the last call.
  Span TakeLongestGap();
  void Expect(bool kept, const char* promise);
  // Empty, or the first promise that was broken.
  const std::string& problem() const { return problem_; }
  // How often something rare happened, by its name.
  const std::map<std::string, uint64_t>& seen() const { return seen_; }

 protected:
  // For a subclass with its own brokers and workload, which creates the disks and starts the brokers.
  ClusterWorld(SimLoop& loop, uint64_t seed, const Weather& weather);

  // What a leader waits for.
  struct Work {
    uint64_t epoch = 0;
    std::optional<CommitId> commit;  // nullopt: a confirmation
    uint64_t etcd_changes = 0;       // before it was asked for
    bool outdated = false;           // its store lacked a commit then, which may have invalidated a cached result
  };
  struct Broker {
    BrokerId id;
    uint32_t format = 1;
    std::unique_ptr<MemoryLog> log;
    uint64_t applied = 0;
    std::unique_ptr<Replica> replica;
    uint64_t life = 0;
    Span paused_until = 0;
    Span disk_hangs_until = 0;
    bool syncing = false;
    std::optional<Work> work;
    Span work_at = 0;
  };

  Broker& Of(int broker) { return brokers_[static_cast<size_t>(broker)]; }
  int Find(BrokerId id) const;
  virtual void NewDisk(int broker);
  virtual void Stop(int broker, uint64_t unsynced_kept);
  // Lets the broker's process do something at `when`, and take a turn, unless that process has ended. `life` 0: any.
  void In(int broker, uint64_t life, Span when, std::function<void(Broker&)> action);
  void Tick(int broker);
  // What the owner of a replica does after each event.
  virtual void Turn(int broker);
  void Acknowledge(Broker& broker);
  void Apply(Broker& broker);
  void Lead(Broker& broker);
  void Sync(int broker);
  // Calls `arrive` with each time at which a message arrives.
  void Carry(int from, int to, absl::FunctionRef<void(Span)> arrive);
  void Send(int from, Replica::Output output);
  RecordAnswer Transact(const RecordRequest& request);
  RecordAnswer Read(const RecordRequest& request, uint64_t life);
  virtual void JudgeChange(const ClusterRecord& change);
  bool Counts(const CommitId& id) const { return id.sequence < counted_.size() && counted_[id.sequence] == id; }

  std::unique_ptr<SimLoop> own_loop_;
  SimLoop& loop_;
  SimRandom random_;
  Weather weather_;
  const int size_ = kBrokers;  // also etcd as an end of a link
  const uint32_t wanted_copies_ = 2;
  std::vector<Broker> brokers_ = std::vector<Broker>(static_cast<size_t>(size_));
  std::array<std::array<bool, kBrokersMax + 1>, kBrokersMax + 1> cut_ = {};
  std::map<BrokerId, std::unique_ptr<MemoryLog>> lost_disks_;
  Followers::Limits sending_;
  std::optional<int> hand_over_;
  bool renew_ = false;

  ClusterRecord record_;
  int64_t revision_ = 0;
  uint64_t etcd_restores_ = 0;
  uint64_t etcd_changes_ = 0;
  std::map<uint64_t, ClusterRecord> last_written_;  // by each life
  std::map<uint64_t, uint64_t> last_change_;        // of each epoch, as a count of etcd's changes and reads
  std::vector<CommitId> counted_{CommitId()};       // by sequence
  std::map<uint64_t, uint64_t> leaders_;            // the life that led each epoch

  uint64_t acknowledged_ = 0;
  Span acknowledged_at_ = 0;
  Span longest_gap_ = 0;
  std::string problem_;
  std::map<std::string, uint64_t> seen_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_CLUSTER_CLUSTER_WORLD_H_
