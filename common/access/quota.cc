#include "common/access/quota.h"

#include <set>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/strip.h"
#include "common/access/yaml_fields.h"
#include "common/status.h"
#include "common/units.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

absl::StatusOr<uint64_t> ReadQuotaBytes(const YamlNode* node) {
  if (node == nullptr) return 0;
  const uint64_t bytes = ParseSize(node->text).value_or(0);
  if (bytes > 0 && bytes <= uint64_t{1} << 60) return bytes;
  return access_yaml::WrongAt(*node, "stored_bytes must be a positive size such as 10GiB; omit it for no limit");
}

absl::StatusOr<double> ReadQuotaRate(const YamlNode* node) {
  if (node == nullptr) return 0;
  double rate = 0;
  if (absl::SimpleAtod(absl::StripSuffix(node->text, "/s"), &rate) && rate >= 0.001 && rate <= 1e9) return rate;
  return access_yaml::WrongAt(
      *node, "enqueue_rate must be a number of tasks per second from 0.001 to 1e9; omit it for no limit");
}

absl::StatusOr<Quota> ReadQuota(const YamlNode& node) {
  RETURN_IF_ERROR(access_yaml::CheckKeys(node, "a quota", {"name", "queues", "stored_bytes", "enqueue_rate"},
                                         /*all_needed=*/false));
  if (node.Find("name") == nullptr || node.Find("queues") == nullptr || node.entries.size() < 3) {
    return access_yaml::WrongAt(node, "a quota requires name, queues, and stored_bytes or enqueue_rate");
  }
  Quota quota;
  quota.name = node.Find("name")->text;
  if (const std::string problem = ProblemOfName(quota.name); !problem.empty()) {
    return access_yaml::WrongAt(node, "name: " + problem);
  }
  ASSIGN_OR_RETURN(quota.queues, access_yaml::QueuePatternsOf(node));
  ASSIGN_OR_RETURN(quota.stored_bytes, ReadQuotaBytes(node.Find("stored_bytes")));
  ASSIGN_OR_RETURN(quota.enqueue_rate, ReadQuotaRate(node.Find("enqueue_rate")));
  return quota;
}

}  // namespace

std::string Quota::Describe() const {
  const std::set<std::string> sorted(queues.begin(), queues.end());
  return fmt::format("quota={} queues={} stored_bytes={} enqueue_rate={}", name, fmt::join(sorted, ","), stored_bytes,
                     enqueue_rate);
}

absl::StatusOr<std::vector<Quota>> ReadQuotas(const YamlNode* list) {
  std::vector<Quota> quotas;
  if (list == nullptr || list->kind == YamlNode::Kind::kNull) return quotas;
  if (list->kind != YamlNode::Kind::kList) {
    return access_yaml::WrongAt(*list, "quotas must be a list: start each item with '- '");
  }
  std::set<std::string> names;
  for (const YamlNode& node : list->items) {
    ASSIGN_OR_RETURN(Quota quota, ReadQuota(node));
    if (!names.insert(quota.name).second) return access_yaml::WrongAt(node, "duplicate quota name");
    quotas.push_back(std::move(quota));
  }
  std::sort(quotas.begin(), quotas.end(), [](const Quota& a, const Quota& b) { return a.name < b.name; });
  return quotas;
}

}  // namespace penstock
