#include "client/cli/cluster_text.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/cli/output.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::cli {
namespace {

using Broker = v1::ClusterBroker;

Cell RoleCell(Broker::Role role) {
  if (role == Broker::ROLE_UNSPECIFIED) return {"not known here", Style::kDim};
  const bool is_well = role == Broker::ROLE_LEADS || role == Broker::ROLE_FOLLOWS;
  return {Word(Broker::Role_Name(role), "ROLE_"), is_well ? Style::kPlain : Style::kYellow};
}

Cell BehindCell(const Broker& broker, bool known) {
  if (broker.behind_commits() > 0) {
    return fmt::format("{}, {}", CountOf(broker.behind_commits(), "commit"),
                       penstock::FormatDuration(FromProto(broker.behind())));
  }
  return {known && broker.role() == Broker::ROLE_FOLLOWS ? "level" : "-", Style::kDim};
}

std::string PartitionsLine(const v1::Cluster& cluster) {
  std::vector<std::string> leaders;
  absl::Duration etcd;
  for (const v1::Cluster& one : cluster.partitions()) {
    leaders.push_back(IsLed(one) ? one.leader() : "nobody");
    etcd = std::max(etcd, FromProto(one.etcd_latency_p99()));
  }
  return Printable(fmt::format("{}: {} partitions, led by {}; etcd p99 {}", cluster.name(), leaders.size(),
                               fmt::join(leaders, ", "), penstock::FormatDuration(etcd)));
}

Row BrokerRow(const Broker& broker, const v1::Cluster& cluster) {
  return {{{.title = "BROKER", .shrink_to = 12}, {broker.name(), Style::kBold}},
          {{.title = "ROLE"}, RoleCell(broker.role())},
          {{.title = "BEHIND"}, BehindCell(broker, cluster.has_lead_time())},
          {{.title = "ENDPOINT", .optional = 2}, broker.endpoint()},
          {{.title = "VERSION", .optional = 1}, broker.version()}};
}

}  // namespace

bool IsLed(const v1::Cluster& partition) {
  const auto leads = [](const Broker& broker) { return broker.role() == Broker::ROLE_LEADS; };
  return std::any_of(partition.brokers().begin(), partition.brokers().end(), leads);
}

std::string ClusterLine(const v1::Cluster& cluster, absl::Time now) {
  if (!cluster.partitions().empty()) return PartitionsLine(cluster);
  if (!IsLed(cluster))
    return Printable(fmt::format("{}: nobody leads, as {} sees it", cluster.name(), cluster.seen_by()));
  const absl::Duration age = std::max(now - FromProto(cluster.lead_time()), absl::ZeroDuration());
  return Printable(fmt::format(
      "{}: {} leads{} (epoch {}), {} of {} copies, etcd p99 {}", cluster.name(), cluster.leader(),
      cluster.has_lead_time() ? " since " + penstock::FormatDuration(age) : "", FormatCount(cluster.epoch()),
      cluster.copies(), cluster.wanted_copies(), penstock::FormatDuration(FromProto(cluster.etcd_latency_p99()))));
}

std::string ClusterTable(const v1::Cluster& cluster, const TableOptions& options) {
  Table table;
  for (int number = 0; number < cluster.partitions_size(); ++number) {
    const v1::Cluster& partition = cluster.partitions(number);
    std::string queues = number == 0 ? "all others" : fmt::format("{}", fmt::join(partition.queues(), " "));
    std::string shown = std::to_string(number);
    for (const Broker& broker : partition.brokers()) {
      Row row = BrokerRow(broker, partition);
      row.insert(row.begin(), {{{.title = "PARTITION"}, std::exchange(shown, "")},
                               {{.title = "QUEUES", .shrink_to = 12}, std::exchange(queues, "")}});
      table.Add(row);
    }
  }
  if (cluster.partitions().empty()) {
    for (const Broker& broker : cluster.brokers()) table.Add(BrokerRow(broker, cluster));
  }
  return table.Render(options);
}

}  // namespace penstock::cli
