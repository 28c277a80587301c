#include "broker/api/quota/quota_calls.h"

#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "absl/algorithm/container.h"
#include "broker/api/calls.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock::broker::quota {
namespace {

void ShowQuota(const View& view, uint8_t partition, uint64_t epoch, v1::Quota* out) {
  out->set_name(view.quota.name);
  out->mutable_queues()->Assign(view.quota.queues.begin(), view.quota.queues.end());
  out->set_max_stored_bytes(view.quota.stored_bytes);
  out->set_max_enqueue_rate(view.quota.enqueue_rate);
  out->set_stored_bytes(view.stored_bytes);
  out->set_enqueue_rate(view.enqueue_rate);
  out->set_exceeded(view.exceeded);
  v1::Quota::Usage& used = *out->add_partitions();
  used.set_partition(partition);
  used.set_epoch(epoch);
  used.set_stored_bytes(view.stored_bytes);
  used.set_enqueued_total(view.enqueued_total);
  used.set_rejected_total(view.rejected_total);
}

void ListQuotas(Api& api, const v1::ListQuotasRequest& /*request*/, v1::ListQuotasResponse* response, Call& call) {
  const auto show = [&api, response, &call](const Reply& reply) {
    const auto* status = std::get_if<StatusReply>(&reply.value);
    if (status == nullptr) return call.End(reply.status);
    const auto may_read = [pass = call.pass()](const std::string& queues) {
      return Allows(pass.get(), Right::kRead, queues);
    };
    for (const View& view : status->quotas) {
      if (!absl::c_all_of(view.quota.queues, may_read)) continue;
      ShowQuota(view, api.context.partition, status->epoch, response->add_quotas());
    }
    call.End(absl::OkStatus());
  };
  // Only the last part of a status, without queues or workers.
  const StatusCommand command = {.ticket = {}, .after_worker = SessionNumber(), .with_workers = false};
  Ask(api.context.door, api.context.tickets, command, kSmallCommandBytes, show, call.Patience());
}

absl::Status MergeQuotas(const v1::ListQuotasRequest& /*request*/, const PartAnswers& answers,
                         const ApiLimits& /*limits*/, v1::ListQuotasResponse* out) {
  if (absl::c_none_of(answers, [](const PartAnswer& answer) { return answer.status.ok(); }))
    return AllAnswered(answers);
  std::map<std::string, v1::Quota> sums;
  for (uint32_t partition = 0; partition < answers.size(); ++partition) {
    if (!answers[partition].status.ok()) {
      out->add_missing_partitions(partition);
      continue;
    }
    for (const v1::Quota& part : ResponseOf<v1::ListQuotasResponse>(answers[partition]).quotas()) {
      const auto [entry, is_first] = sums.try_emplace(part.name(), part);
      if (is_first) continue;
      v1::Quota& sum = entry->second;
      sum.set_stored_bytes(sum.stored_bytes() + part.stored_bytes());
      sum.set_enqueue_rate(sum.enqueue_rate() + part.enqueue_rate());
      sum.set_exceeded(sum.exceeded() || part.exceeded());
      sum.mutable_partitions()->MergeFrom(part.partitions());
    }
  }
  for (auto& [name, sum] : sums) *out->add_quotas() = std::move(sum);
  return absl::OkStatus();
}

}  // namespace

Method ListQuotasMethod() {
  return Unary<v1::ListQuotasRequest, v1::ListQuotasResponse>(kAsks, Right::kRead, scope::AnyQueueFilteredByHandler(),
                                                              route::StatusFanOut<MergeQuotas>(), ListQuotas);
}

bool SpansQuotas(const Gate& gate, const google::protobuf::RepeatedPtrField<v1::TaskSpec>& tasks) {
  if (!gate.controlled() || tasks.size() < 2) return false;
  const std::shared_ptr<const AccessPolicy> policy = gate.policy();
  if (policy->quotas().empty()) return false;
  const std::string& first = tasks[0].queue();
  std::set<std::string_view> others;
  for (const v1::TaskSpec& task : tasks) {
    if (task.queue() == first || !others.insert(task.queue()).second) continue;
    const auto differs = [&](const Quota& quota) { return quota.Covers(first) != quota.Covers(task.queue()); };
    if (absl::c_any_of(policy->quotas(), differs)) return true;
  }
  return false;
}

}  // namespace penstock::broker::quota
