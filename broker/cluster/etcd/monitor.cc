#include "broker/cluster/etcd/monitor.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "common/clock.h"
#include "common/secret_file.h"
#include "fmt/format.h"

namespace penstock::broker::etcd {
namespace {

constexpr absl::Duration kProbeInterval = absl::Seconds(1);
// While no member is healthy, so that the status recovers together with the cluster.
constexpr absl::Duration kOutageProbeInterval = absl::Milliseconds(200);
constexpr absl::Duration kProbeTimeout = absl::Seconds(3);
constexpr absl::Duration kAlarmPollInterval = absl::Seconds(5);

// A responding member of the etcd cluster to which most addresses belong.
size_t BestSource(const std::vector<Probe>& probes) {
  const auto rank = [&](const Probe& probe) {
    const auto same_cluster = [&](const Probe& other) {
      return other.identity.cluster_id() == probe.identity.cluster_id();
    };
    return std::tuple(probe.read.ok() || probe.status.has_header(),
                      std::count_if(probes.begin(), probes.end(), same_cluster), probe.read.ok());
  };
  const auto best =
      std::max_element(probes.begin(), probes.end(), [&](const Probe& a, const Probe& b) { return rank(a) < rank(b); });
  return static_cast<size_t>(best - probes.begin());
}

}  // namespace

Monitor::Monitor(const ClusterOptions& options) : options_(options), endpoints_(Connect(options)) {
  for (const auto& endpoint : endpoints_) probes_.emplace_back().address = endpoint->address();
  thread_ = std::thread([this] { Run(); });
}

Monitor::~Monitor() {
  {
    MutexLock lock(mu_);
    stopping_ = true;
  }
  changed_.SignalAll();
  thread_.join();
}

std::shared_ptr<const Snapshot> Monitor::snapshot() const {
  MutexLock lock(snapshot_mu_);
  return snapshot_;
}

void Monitor::Run() {
  while (true) {
    ReconnectIfPasswordChanged();
    MutexLock lock(mu_);
    if (stopping_ || !ProbeAll() || !ListMembersAndAlarms()) return;
    // Calls that timed out during a pause say nothing about etcd.
    if (std::exchange(was_paused_, false)) continue;
    auto next = std::make_shared<Snapshot>(MakeSnapshot(probes_, members_, alarms_));
    next->list_error = list_error_;
    {
      MutexLock publishing(snapshot_mu_);
      snapshot_ = std::move(next);
    }
    changed_.WaitFor(mu_, probes_[BestSource(probes_)].read.ok() ? kProbeInterval : kOutageProbeInterval);
  }
}

// Otherwise a wrong password would go unnoticed until a failure makes the broker log in again.
void Monitor::ReconnectIfPasswordChanged() {
  if (options_.etcd_user.empty()) return;
  // The login reports an unreadable file.
  const std::string password = ReadSecretFile(options_.etcd_password_file).value_or("");
  if (std::exchange(password_, password) != password) endpoints_ = Connect(options_);
}

template <class Response, class Request, class Done>
void Monitor::Call(size_t endpoint, const char* method, const Request& request, Done done) {
  ++calls_;
  endpoints_[endpoint]->Call<Response>(method, request, kProbeTimeout,
                                       [this, done](const absl::Status& status, const Response& response) {
                                         MutexLock lock(mu_);
                                         done(status, response);
                                         if (--calls_ == 0) changed_.SignalAll();
                                       });
}

bool Monitor::AwaitCalls() {
  while (calls_ > 0 && !stopping_) {
    const absl::Duration began = ElapsedNow();
    changed_.WaitFor(mu_, kOutageProbeInterval);
    was_paused_ |= ElapsedNow() - began >= kProbeTimeout / 2;
  }
  return !stopping_;
}

bool Monitor::ProbeAll() {
  pb::RangeRequest read;
  read.set_key(fmt::format("/penstock/{}/health", options_.name));
  for (size_t i = 0; i < probes_.size(); ++i) {
    Probe* const probe = &probes_[i];
    Call<pb::RangeResponse>(i, "/etcdserverpb.KV/Range", read,
                            [probe](const absl::Status& status, const auto& response) {
                              probe->read = status;
                              if (status.ok()) probe->identity = response.header();
                            });
    // Some versions of etcd reserve this for root, so health does not depend on it.
    Call<pb::StatusResponse>(i, "/etcdserverpb.Maintenance/Status", pb::EmptyRequest(),
                             [probe](const absl::Status& status, const auto& response) {
                               probe->status = response;
                               if (status.ok()) probe->identity = response.header();
                             });
  }
  return AwaitCalls();
}

bool Monitor::ListMembersAndAlarms() {
  const size_t source = BestSource(probes_);
  const Probe& probe = probes_[source];
  list_error_ = absl::OkStatus();
  if (!probe.read.ok() && !probe.status.has_header()) return true;
  const auto store_in = [this, healthy = probe.read.ok()](auto* out) {
    return [this, healthy, out](const absl::Status& status, const auto& response) {
      if (status.ok()) *out = response;
      if (healthy) list_error_.Update(status);
    };
  };
  Call<pb::MemberListResponse>(source, "/etcdserverpb.Cluster/MemberList", pb::EmptyRequest(), store_in(&members_));
  // Listing alarms costs etcd a disk sync. The status tells whether there are any.
  if (probe.status.has_header() && probe.status.errors().empty()) {
    alarms_.Clear();
  } else if (probe.status.leader() != 0 || (probe.read.ok() && ElapsedNow() >= next_alarm_poll_)) {
    next_alarm_poll_ = ElapsedNow() + kAlarmPollInterval;
    Call<pb::AlarmResponse>(source, "/etcdserverpb.Maintenance/Alarm", pb::EmptyRequest(), store_in(&alarms_));
  }
  return AwaitCalls();
}

}  // namespace penstock::broker::etcd
