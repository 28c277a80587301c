#include "broker/api/access/producer_audit.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "absl/strings/str_cat.h"
#include "broker/api/access/guard.h"
#include "broker/api/router.h"
#include "common/clock.h"
#include "common/text.h"
#include "fmt/format.h"
#include "penstock/v1/source_service.pb.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::broker {
namespace {

using tenancy::ProducerChange;

// Separate allowances keep a principal's routine work from hiding what it does to the work of others.
constexpr uint64_t kOwnChangesPerHour = 10;
constexpr uint64_t kForeignChangesPerHour = 100;

bool IsPowerOfTen(uint64_t number) {
  while (number >= 10 && number % 10 == 0) number /= 10;
  return number == 1;
}

// Omits unique keys and cursor positions, which may be personal data.
v1::AuditEntry MakeChangeEntry(const ProducerChange& change, const std::string& who, const Caller& caller) {
  if (change.kind == ProducerChange::Kind::kAdvanceCursor) {
    v1::AdvanceCursorRequest cursor;
    cursor.set_queue(change.queue);
    cursor.set_name(change.name);
    return MakeAuditEvent("AdvanceCursor", who, caller, {change.queue}, cursor);
  }
  v1::SignalTaskRequest details;
  details.set_task_id(change.task.ToString());
  details.set_name(change.name);
  const char* const event = change.kind == ProducerChange::Kind::kSignal ? "SignalTask" : "ReplaceTask";
  return MakeAuditEvent(event, who, caller, {change.queue}, details);
}

std::string SummarizeChange(const ProducerChange& change, uint64_t count, uint64_t allowance) {
  std::string summary = change.task.empty() ? "cursor=" + change.name : "task_id=" + change.task.ToString();
  if (!change.owner.empty()) summary += " owner=" + change.owner;
  if (count >= allowance)
    summary += fmt::format(" count={} (in this hour; the next entry is at {})", count, count * 10);
  return summary;
}

std::vector<v1::AuditEntry> SelectChangeEntries(Api& api, const Caller& caller, const std::string& who,
                                                const tenancy::ProducerChanges& changes) {
  const std::shared_ptr<const AccessPolicy> policy = api.gate.policy();
  HourlyCounts& counts = (api.router != nullptr ? api.router->api(0) : api).audit.change_counts();
  const absl::Duration now = ElapsedNow();
  std::vector<v1::AuditEntry> entries;
  for (const ProducerChange& change : changes) {
    const uint64_t allowance = change.owner == who ? kOwnChangesPerHour : kForeignChangesPerHour;
    // By team, because a producer can create any number of queues.
    const std::string key = absl::StrCat(static_cast<int>(change.kind), " ", allowance, " ",
                                         ToAbsl(policy->TenantOf(change.queue)), " ", who);
    const uint64_t count = counts.Increment(key, now);
    if (count > allowance && !IsPowerOfTen(count)) continue;
    entries.push_back(MakeChangeEntry(change, who, caller));
    entries.back().set_result(SummarizeChange(change, count, allowance));
  }
  return entries;
}

}  // namespace

void AuditChanges(Api& api, const Caller& caller, const Pass* pass, const tenancy::ProducerChanges& changes,
                  std::function<void()> done) {
  if (changes.empty() || pass == nullptr || !api.audit.on()) return done();
  std::vector<v1::AuditEntry> entries = SelectChangeEntries(api, caller, pass->grant.name, changes);
  if (entries.empty()) return done();
  const auto remaining = std::make_shared<std::atomic<size_t>>(entries.size());
  const auto finish = std::make_shared<std::function<void()>>(std::move(done));
  for (v1::AuditEntry& entry : entries) {
    StoreAuditEntry(api, std::move(entry), [remaining, finish] {
      if (--*remaining == 0) (*finish)();
    });
  }
}

std::function<void(Reply)> AfterAudit(Api& api, Call& call, std::function<void(Reply)> on_reply) {
  if (!api.gate.controlled()) return on_reply;
  return [&api, &call, on_reply = std::move(on_reply)](Reply reply) {
    auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
    if (enqueued == nullptr || enqueued->changes.empty()) return on_reply(std::move(reply));
    const tenancy::ProducerChanges changes = std::exchange(enqueued->changes, {});
    const auto held = std::make_shared<Reply>(std::move(reply));
    AuditChanges(api, call.caller(), call.pass().get(), changes, [on_reply, held] { on_reply(std::move(*held)); });
  };
}

}  // namespace penstock::broker
