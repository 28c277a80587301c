#include "broker/storage/task_records.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/status.h"

namespace penstock::broker {
namespace {

// Format 3 had a field for each term.
TaskTerms ReadOldTerms(const records::SpecRecord& record) {
  TaskTerms terms;
  if (record.expire_time() != 0) terms.expire_time = record.expire_time();
  terms.run_timeout = record.run_timeout();
  if (record.has_retry_policy()) terms.retry = RetryPolicyChange::To(ReadRetryPolicy(record.retry_policy()));
  terms.unique_window = record.unique_window();
  terms.unique_waiting = record.unique_waiting();
  if (record.has_result_retention()) terms.result_retention = record.result_retention();
  terms.cost = static_cast<uint16_t>(std::max<uint32_t>(record.cost(), 1));
  terms.life_timeout = record.life_timeout();
  return terms;
}

SlotExtras ReadExtras(const records::SpecRecord& record) {
  SlotExtras extras;
  if (!record.has_terms()) {
    extras.terms() = ReadOldTerms(record);
  } else {
    // Its envelope has a checksum: what does not fit is from a later version.
    DecodeTerms(record.terms(), &extras);
  }
  extras.unique_key = record.unique_key();
  return extras;
}

}  // namespace

void WriteRetryPolicy(const RetryPolicy& policy, records::RetryPolicyRecord* out) {
  out->set_max_attempts(policy.max_attempts);
  out->set_initial_backoff(policy.initial_backoff);
  out->set_multiplier(policy.multiplier);
  out->set_max_backoff(policy.max_backoff);
  out->set_jitter(policy.jitter);
  out->set_backoff(static_cast<uint32_t>(policy.backoff));
}

RetryPolicy ReadRetryPolicy(const records::RetryPolicyRecord& record) {
  RetryPolicy policy;
  policy.max_attempts = record.max_attempts();
  policy.initial_backoff = record.initial_backoff();
  policy.multiplier = record.multiplier();
  policy.max_backoff = record.max_backoff();
  policy.jitter = record.jitter();
  if (record.backoff() != 0) policy.backoff = static_cast<Backoff>(record.backoff());
  return policy;
}

absl::Status VisitAttempts(const StoreReader& store, const Keys& keys, TaskId task, const records::TaskRecord& record,
                           absl::FunctionRef<bool(const records::AttemptRecord&)> visit) {
  absl::Status broken;
  bool go_on = true;
  if (record.attempt_records() > 0) {
    RETURN_IF_ERROR(store.Scan(Family::kTasks, keys.Attempt(task, 0), keys.Attempt(task, UINT32_MAX),
                               [&](std::string_view key, std::string_view value) {
                                 const auto attempt = OpenRecord<records::AttemptRecord>(key, value);
                                 broken = attempt.status();
                                 go_on = attempt.ok() && visit(*attempt);
                                 return go_on;
                               }));
    RETURN_IF_ERROR(broken);
  }
  for (auto bytes = record.attempts().begin(); go_on && bytes != record.attempts().end(); ++bytes) {
    records::AttemptRecord attempt;
    RETURN_IF_ERROR(ParseRecord(*bytes, &attempt));
    go_on = visit(attempt);
  }
  return absl::OkStatus();
}

ChangedTask::ChangedTask(records::SpecRecord stored) : record(std::move(stored)), extras(ReadExtras(record)) {}

records::SpecRecord MakeSpecRecord(const SlotExtras& extras, std::string_view spec, uint64_t group) {
  records::SpecRecord record;
  record.set_spec(std::string(spec));
  record.set_unique_key(std::string(extras.unique_key));
  EncodeTerms(extras, record.mutable_terms());
  record.set_group(group);
  return record;
}

}  // namespace penstock::broker
