#include "broker/api/quota/exchange.h"

#include <utility>

#include "broker/api/access/guard.h"
#include "broker/api/own_call.h"
#include "common/clock.h"

namespace penstock::broker::quota {
namespace {

constexpr absl::Duration kPollTimeout = absl::Seconds(2);
// The tasks of a longer gap are not charged, because they would look like one burst.
constexpr absl::Duration kMaxReportGap = absl::Seconds(10);

}  // namespace

void Exchange::SetQuotas(const std::vector<Quota>& quotas) {
  auto next = std::make_shared<Inputs>(Inputs{quotas});
  MutexLock lock(mu_);
  for (const Quota& quota : quotas) {
    if (const auto used = inputs_->usage.find(quota.name); used != inputs_->usage.end()) next->usage.insert(*used);
  }
  inputs_ = std::move(next);
}

void Exchange::Poll(Api& api) {
  if (inputs()->quotas.empty() || polling_.exchange(true)) return;
  const auto response = std::make_shared<v1::ListQuotasResponse>();
  const auto done = [this, response](const absl::Status& status) {
    // The cluster's status already reports unreachable leaders.
    if (status.ok()) Record(*response, ElapsedNow());
    polling_ = false;
  };
  const v1::ListQuotasRequest& request = v1::ListQuotasRequest::default_instance();
  Run(MethodFor(request), api, request, response.get(),
      *new OwnCall({.address = "", .via = "grpc", .vouched = true}, kPollTimeout, done));
}

void Exchange::Record(const v1::ListQuotasResponse& response, absl::Duration now) {
  MutexLock lock(mu_);
  auto next = std::make_shared<Inputs>(*inputs_);
  std::map<uint32_t, Report> latest;
  for (const v1::Quota& quota : response.quotas()) {
    for (const v1::Quota::Usage& part : quota.partitions()) {
      Report& previous = reports_[part.partition()];
      if (part.epoch() < previous.epoch && now - previous.time <= kMaxReportGap) continue;  // a former leader
      const uint64_t total = part.enqueued_total();
      const uint64_t known = part.epoch() == previous.epoch ? previous.enqueued[quota.name()] : 0;
      PartitionUsage& used = next->usage[quota.name()][part.partition()];
      used.stored_bytes = part.stored_bytes();
      if (now - previous.time <= kMaxReportGap && total > known) used.enqueued += total - known;
      Report& report = latest[part.partition()];
      report.time = now;
      report.epoch = part.epoch();
      report.enqueued[quota.name()] = total;
    }
  }
  for (auto& [partition, report] : latest) reports_[partition] = std::move(report);
  inputs_ = std::move(next);
}

std::shared_ptr<const Inputs> Exchange::inputs() const {
  MutexLock lock(mu_);
  return inputs_;
}

}  // namespace penstock::broker::quota
