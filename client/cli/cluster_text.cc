#include "client/cli/cluster_text.h"

#include <algorithm>

#include "client/cli/output.h"
#include "client/proto_time.h"
#include "common/units.h"
#include "fmt/format.h"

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

}  // namespace

std::string ClusterLine(const v1::Cluster& cluster, absl::Time now) {
  const auto leads = [](const Broker& broker) { return broker.role() == Broker::ROLE_LEADS; };
  if (std::none_of(cluster.brokers().begin(), cluster.brokers().end(), leads)) {
    return Printable(fmt::format("{}: nobody leads, as {} sees it", cluster.name(), cluster.seen_by()));
  }
  const absl::Duration age = std::max(now - FromProto(cluster.lead_time()), absl::ZeroDuration());
  return Printable(fmt::format(
      "{}: {} leads{} (epoch {}), {} of {} copies, etcd p99 {}", cluster.name(), cluster.leader(),
      cluster.has_lead_time() ? " since " + penstock::FormatDuration(age) : "", FormatCount(cluster.epoch()),
      cluster.copies(), cluster.wanted_copies(), penstock::FormatDuration(FromProto(cluster.etcd_latency_p99()))));
}

std::string ClusterTable(const v1::Cluster& cluster, const TableOptions& options) {
  Table table;
  for (const Broker& broker : cluster.brokers()) {
    table.Add({{{.title = "BROKER", .shrink_to = 12}, {broker.name(), Style::kBold}},
               {{.title = "ROLE"}, RoleCell(broker.role())},
               {{.title = "BEHIND"}, BehindCell(broker, cluster.has_lead_time())},
               {{.title = "ENDPOINT", .optional = 2}, broker.endpoint()},
               {{.title = "VERSION", .optional = 1}, broker.version()}});
  }
  return table.Render(options);
}

}  // namespace penstock::cli
