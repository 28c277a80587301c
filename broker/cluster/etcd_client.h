#ifndef PENSTOCK_BROKER_CLUSTER_ETCD_CLIENT_H_
#define PENSTOCK_BROKER_CLUSTER_ETCD_CLIENT_H_

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "broker/cluster/cluster_options.h"
#include "broker/cluster/messages.h"
#include "common/mutex.h"

namespace penstock::broker {

namespace etcd {
class Endpoint;
class Selector;
}  // namespace etcd

// Upper bounds of the histogram of etcd's answers, in microseconds; the last bucket has none.
inline constexpr std::array<int64_t, 9> kEtcdLatencyBounds = {1'000,  2'500,   5'000,   10'000,   25'000,
                                                              50'000, 100'000, 250'000, 1'000'000};

inline constexpr size_t kEtcdAnswersKept = 1'024;

struct EtcdFigures {
  std::array<uint64_t, kEtcdLatencyBounds.size() + 1> latency_counts = {};  // not cumulative
  uint64_t latency_micros_sum = 0;
  absl::Duration latency_p99;      // of the answers that are kept
  uint64_t retries = 0;            // requests that were sent to another member
  std::string error;               // of the last request, if it has failed
  std::string rejection;           // cause and remedy, if etcd runs but has rejected requests since its last answer
  std::string ignored_address;     // since the last answer, it has responded for an etcd cluster that is not selected
  uint64_t cluster_id = 0;         // of the last response that counted
  bool compaction_denied = false;  // and nobody else has compacted etcd since
};

// Sends requests about one record to etcd. It stays with a member until that fails or a request is repeated, and
// ignores members of other etcd clusters (etcd/selector.h). It also has etcd forget old revisions, which would fill it
// within hours. Any thread.
class EtcdClient {
 public:
  // `on_answer` is called on a thread of gRPC, for the requests that are answered. REQUIRES: the options are valid.
  // `last_cluster_id` is EtcdFigures::cluster_id from before a restart, or 0.
  EtcdClient(const ClusterOptions& options, uint8_t partition, uint64_t last_cluster_id,
             std::function<void(RecordAnswer)> on_answer);
  // Waits for the calls that it cancels.
  ~EtcdClient();

  void Send(const RecordRequest& request);
  EtcdFigures figures() const;

 private:
  struct Call {
    size_t member = 0;
    size_t tries = 0;
    absl::Duration began;
    RecordRequest request;
  };
  using Calls = std::list<Call>;

  // `tries`: how many members may be asked, one after the other, while each fails at once.
  void Start(const RecordRequest& request, size_t tries) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  // Returns an error if the answer is from an etcd cluster that is not selected.
  absl::Status CheckOrigin(const Call& call, uint64_t cluster_id, const RecordAnswer& answer);
  void OnSelected();
  void OnDone(Calls::iterator call, const absl::StatusOr<RecordAnswer>& answer, bool changed);
  void Leave(size_t member) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void CountAnswer(absl::Duration took) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void CompactIfDue(size_t member, int64_t revision) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  void OnCompacted(size_t member, int64_t revision, const absl::Status& status);

  const ClusterOptions options_;
  const std::string key_;
  const std::function<void(RecordAnswer)> on_answer_;
  std::vector<std::unique_ptr<etcd::Endpoint>> members_;  // constant until stopping_

  mutable Mutex mu_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  size_t current_ ABSL_GUARDED_BY(mu_) = 0;
  Calls calls_ ABSL_GUARDED_BY(mu_);
  std::optional<RecordRequest> ignored_poll_ ABSL_GUARDED_BY(mu_);  // repeated when the selection changes
  bool has_selection_ ABSL_GUARDED_BY(mu_) = false;
  EtcdFigures figures_ ABSL_GUARDED_BY(mu_);
  size_t rejected_by_ ABSL_GUARDED_BY(mu_) = 0;
  std::deque<absl::Duration> recent_ ABSL_GUARDED_BY(mu_);
  int64_t old_revision_ ABSL_GUARDED_BY(mu_) = 0;  // etcd's, when compaction was last due
  absl::Duration compact_at_ ABSL_GUARDED_BY(mu_);
  int64_t denied_revision_ ABSL_GUARDED_BY(mu_) = 0;  // of the first compaction that was not permitted
  absl::Duration denied_at_ ABSL_GUARDED_BY(mu_);

  std::unique_ptr<etcd::Selector> selector_;  // last, since it calls back until it is destroyed
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_ETCD_CLIENT_H_
