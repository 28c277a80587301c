#include "client/cli/cluster_text.h"

#include <algorithm>
#include <map>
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

Cell RoleCell(const Broker& broker) {
  const Broker::Role role = broker.role();
  if (role == Broker::ROLE_UNSPECIFIED) return {"unknown", Style::kDim};
  const bool is_well = role == Broker::ROLE_LEADS || role == Broker::ROLE_FOLLOWS;
  return {Word(Broker::Role_Name(role), "ROLE_") + (broker.drained() ? ", drained" : ""),
          is_well ? Style::kPlain : Style::kYellow};
}

Cell BehindCell(const Broker& broker, bool known) {
  if (broker.corrupt()) return {"corrupt", Style::kRed};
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
    leaders.push_back(IsLed(one) ? one.leader() : "(none)");
    etcd = std::max(etcd, FromProto(one.etcd_latency_p99()));
  }
  return Printable(fmt::format("{}: {} partitions, led by {}; etcd p99 {}", cluster.name(), leaders.size(),
                               fmt::join(leaders, ", "), penstock::FormatDuration(etcd)));
}

Row BrokerRow(const Broker& broker, const v1::Cluster& cluster, bool has_zones) {
  Row row = {{{.title = "BROKER", .shrink_to = 12}, {broker.name(), Style::kBold}},
             {{.title = "ROLE"}, RoleCell(broker)},
             {{.title = "BEHIND"}, BehindCell(broker, cluster.has_lead_time())},
             {{.title = "ENDPOINT", .optional = 2}, broker.endpoint()},
             {{.title = "VERSION", .optional = 1}, broker.version()}};
  if (has_zones) row.push_back({{.title = "ZONE"}, broker.zone().empty() ? "-" : broker.zone()});
  return row;
}

Cell EtcdHealthCell(const v1::EtcdMember& member) {
  if (!member.alarms().empty()) return {fmt::format("alarm {}", fmt::join(member.alarms(), ", ")), Style::kRed};
  return member.healthy() ? Cell("ok") : Cell(member.error(), Style::kRed);
}

std::string EtcdTable(const v1::Cluster& cluster, const TableOptions& options) {
  const auto or_dash = [](const std::string& text) { return text.empty() ? "-" : text; };
  Table table;
  for (const v1::EtcdMember& member : cluster.etcd_members()) {
    const char* const role = member.id().empty() ? "-"
                             : member.learner()  ? "learner"
                             : member.leader()   ? "leader"
                                                 : "voter";
    table.Add({{{.title = "ETCD"}, {or_dash(member.address()), Style::kBold}},
               {{.title = "NAME", .shrink_to = 12}, or_dash(member.name())},
               {{.title = "ID", .optional = 2}, or_dash(member.id())},
               {{.title = "ROLE"}, role},
               {{.title = "HEALTH", .shrink_to = 20}, EtcdHealthCell(member)},
               {{.title = "SIZE", .right = true, .optional = 1},
                member.database_bytes() == 0 ? "-" : FormatSize(member.database_bytes())},
               {{.title = "VERSION", .optional = 1}, or_dash(member.version())}});
  }
  return table.Render(options);
}

std::string DifferenceTable(const v1::Cluster& cluster, const TableOptions& options) {
  Table table;
  for (const v1::SettingDifference& difference : cluster.differences()) {
    std::map<std::string, std::vector<std::string>> brokers_by_value;
    for (const auto& entry : difference.values()) brokers_by_value[entry.second].push_back(entry.first);
    std::string setting = difference.setting();
    for (auto& [value, brokers] : brokers_by_value) {
      std::sort(brokers.begin(), brokers.end());
      table.Add({{{.title = "DIFFERENCE"}, {std::exchange(setting, ""), Style::kBold}},
                 {{.title = "VALUE", .shrink_to = 24}, value},
                 {{.title = "BROKERS", .shrink_to = 12}, fmt::format("{}", fmt::join(brokers, ", "))}});
    }
  }
  return table.Render(options);
}

}  // namespace

bool IsLed(const v1::Cluster& partition) {
  const auto leads = [](const Broker& broker) { return broker.role() == Broker::ROLE_LEADS; };
  return std::any_of(partition.brokers().begin(), partition.brokers().end(), leads);
}

std::string ClusterLine(const v1::Cluster& cluster, absl::Time now) {
  if (!cluster.partitions().empty()) return PartitionsLine(cluster);
  if (!IsLed(cluster))
    return Printable(fmt::format("{}: no leader, according to {}", cluster.name(), cluster.seen_by()));
  const absl::Duration age = std::max(now - FromProto(cluster.lead_time()), absl::ZeroDuration());
  return Printable(fmt::format("{}: leader {}{} (epoch {}), {} of {} replicas, etcd p99 {}", cluster.name(),
                               cluster.leader(), cluster.has_lead_time() ? " for " + penstock::FormatDuration(age) : "",
                               FormatCount(cluster.epoch()), cluster.copies(), cluster.wanted_copies(),
                               penstock::FormatDuration(FromProto(cluster.etcd_latency_p99()))));
}

std::string ClusterTable(const v1::Cluster& cluster, const TableOptions& options) {
  const bool has_zones = std::any_of(cluster.brokers().begin(), cluster.brokers().end(),
                                     [](const Broker& broker) { return !broker.zone().empty(); });
  Table table;
  for (int number = 0; number < cluster.partitions_size(); ++number) {
    const v1::Cluster& partition = cluster.partitions(number);
    std::string queues = number == 0 ? "all others" : fmt::format("{}", fmt::join(partition.queues(), " "));
    std::string shown = std::to_string(number);
    for (const Broker& broker : partition.brokers()) {
      Row row = BrokerRow(broker, partition, has_zones);
      row.insert(row.begin(), {{{.title = "PARTITION"}, std::exchange(shown, "")},
                               {{.title = "QUEUES", .shrink_to = 12}, std::exchange(queues, "")}});
      table.Add(row);
    }
  }
  if (cluster.partitions().empty()) {
    for (const Broker& broker : cluster.brokers()) table.Add(BrokerRow(broker, cluster, has_zones));
  }
  return table.Render(options);
}

std::string ClusterNotices(const v1::Cluster& cluster, const TableOptions& options) {
  std::string text;
  for (const std::string& notice : cluster.notices()) {
    text += Paint(Wrap("  note: " + Printable(notice), options.columns, 4), Style::kYellow, options.color) + "\n";
  }
  return text;
}

std::string ClusterReport(const v1::Cluster& cluster, absl::Time now, const TableOptions& options) {
  std::string text = fmt::format("cluster {}\n", ClusterLine(cluster, now));
  if (cluster.has_fault_tolerance()) {
    text += Wrap("  " + Printable(cluster.fault_tolerance().summary()), options.columns, 4) + "\n";
  }
  for (const std::string& problem : cluster.problems()) {
    text += Paint(Wrap("  ! " + Printable(problem), options.columns, 4), Style::kRed, options.color) + "\n";
  }
  text += ClusterNotices(cluster, options) + "\n" + ClusterTable(cluster, options);
  if (!cluster.etcd_members().empty()) text += "\n" + EtcdTable(cluster, options);
  if (!cluster.differences().empty()) text += "\n" + DifferenceTable(cluster, options);
  return text;
}

}  // namespace penstock::cli
