#include "broker/cluster/health/redundancy.h"

#include <map>
#include <set>

#include "absl/strings/ascii.h"
#include "common/http/listen_address.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::health {

std::string FailureDomain(const std::string& host) {
  return ListenAddress{host}.IsLoopback() ? "localhost" : absl::AsciiStrToLower(host);
}

std::vector<std::string> CheckRedundancy(const std::vector<BrokerPlacement>& brokers, uint32_t copies,
                                         bool on_loopback) {
  if (copies == 1) {
    return {
        "cluster.copies is 1, so acknowledged tasks may be on the leader's disk only. Set it to 2, with at least three "
        "brokers"};
  }
  std::map<std::string, std::vector<std::string>> in_sync_by_host;
  std::vector<std::string> lagging;
  for (const BrokerPlacement& broker : brokers) {
    (broker.in_sync ? in_sync_by_host[FailureDomain(broker.host)] : lagging).push_back(broker.name);
  }
  const size_t in_sync = brokers.size() - lagging.size();
  if (in_sync <= copies) {
    const std::string remedy = brokers.size() > copies ? fmt::format("Not in sync: {}", fmt::join(lagging, ", "))
                               : copies > 2            ? "Add a broker, or lower cluster.copies"
                                                       : "Add a broker";
    return {
        fmt::format("the cluster cannot tolerate a broker failure: with {} replicas that requires {} brokers in sync, "
                    "but the cluster has {}. {}",
                    copies, copies + 1, in_sync, remedy)};
  }
  std::vector<std::string> problems;
  for (const auto& [host, names] : in_sync_by_host) {
    if (on_loopback || (names.size() < copies && in_sync - names.size() >= copies)) continue;
    problems.push_back(
        fmt::format("host {} runs the brokers {}, so {}. Move them to separate machines", host, fmt::join(names, ", "),
                    names.size() >= copies ? "it may hold all replicas of a commit" : "too few remain if it fails"));
  }
  return problems;
}

std::vector<std::string> FindSharedMachines(const std::vector<BrokerPlacement>& brokers) {
  std::map<uint64_t, std::set<std::string>> names;
  std::map<uint64_t, std::set<std::string>> hosts;
  for (const BrokerPlacement& broker : brokers) {
    names[broker.boot].insert(broker.name);
    hosts[broker.boot].insert(FailureDomain(broker.host));
  }
  std::vector<std::string> notices;
  for (const auto& [boot, addresses] : hosts) {
    if (boot == 0 || addresses.size() == 1) continue;
    notices.push_back(fmt::format("the brokers {} {}, so they fail together; move them to separate machines",
                                  fmt::join(names[boot], ", "), kSharedMachinePhrase));
  }
  return notices;
}

}  // namespace penstock::broker::health
