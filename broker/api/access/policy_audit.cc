#include "broker/api/access/policy_audit.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker {
namespace {

constexpr char kUnauditedRecordId[] = "unaudited";

using records::AccessRecord;
// By principal and queue pattern.
using PermissionSets = std::map<std::pair<std::string, std::string>, std::set<std::string>>;

PermissionSets PermissionsIn(const AccessRecord& record) {
  PermissionSets sets;
  for (const AccessRecord::Rule& rule : record.rules()) {
    for (const std::string& who : rule.who()) {
      for (const std::string& queues : rule.queues())
        sets[{who, queues}].insert(rule.rights().begin(), rule.rights().end());
    }
  }
  return sets;
}

AccessRecord ToAccessRecord(const AccessPolicy* policy) {
  AccessRecord record;
  record.set_enabled(policy != nullptr);
  if (policy == nullptr) return record;
  for (const AccessRule& rule : policy->rules()) {
    AccessRecord::Rule& out = *record.add_rules();
    out.mutable_who()->Assign(rule.who.begin(), rule.who.end());
    out.mutable_queues()->Assign(rule.queues.begin(), rule.queues.end());
    for (const std::string_view right : rule.rights.Names()) out.add_rights(std::string(right));
  }
  for (const Issuer& issuer : policy->issuers()) record.add_issuers(issuer.Describe());
  for (const Quota& quota : policy->quotas()) record.add_quotas(quota.Describe());
  for (const KnownToken& token : policy->tokens()) {
    AccessRecord::Token& out = *record.add_tokens();
    out.set_who(token.who);
    out.set_id(token.id());
    out.set_ends(absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", token.ends, absl::UTCTimeZone()));
  }
  return record;
}

// The summary repeats the details for the table of `penstock audit`, which may have no room for the request.
v1::AuditEntry FileEvent(std::string_view event, const std::vector<std::string>& queues,
                         const google::protobuf::Message& details, const std::string& summary) {
  v1::AuditEntry entry = MakeAuditEvent(event, "(access file)", {.address = "", .via = "file"}, queues, details);
  entry.set_result(summary);
  return entry;
}

// Adds an entry for everything that `record` has and `other` lacks.
void AddDifference(const AccessRecord& record, const AccessRecord& other, std::string_view permission_event,
                   std::string_view token_event, std::vector<v1::AuditEntry>* entries) {
  PermissionSets other_permissions = PermissionsIn(other);
  for (const auto& [holder, rights] : PermissionsIn(record)) {
    AccessRecord::Rule rule;
    rule.add_who(holder.first);
    rule.add_queues(holder.second);
    for (const std::string& right : rights) {
      if (!other_permissions[holder].contains(right)) rule.add_rights(right);
    }
    if (rule.rights().empty()) continue;
    entries->push_back(FileEvent(permission_event, {holder.second}, rule,
                                 fmt::format("who={} rights={}", holder.first, fmt::join(rule.rights(), ","))));
  }
  std::set<std::string> other_tokens;
  for (const AccessRecord::Token& token : other.tokens()) other_tokens.insert(token.SerializeAsString());
  for (const AccessRecord::Token& token : record.tokens()) {
    if (other_tokens.contains(token.SerializeAsString())) continue;
    entries->push_back(FileEvent(token_event, {}, token, fmt::format("who={} token={}", token.who(), token.id())));
  }
}

using Descriptions = google::protobuf::RepeatedPtrField<std::string>;

void AddListDifference(const Descriptions& list, const Descriptions& other, std::string_view event,
                       std::vector<v1::AuditEntry>* entries) {
  for (const std::string& description : list) {
    if (std::find(other.begin(), other.end(), description) != other.end()) continue;
    entries->push_back(FileEvent(event, {}, AccessRecord(), description));
  }
}

std::vector<v1::AuditEntry> AccessChanges(const AccessRecord& before, const AccessRecord& after) {
  std::vector<v1::AuditEntry> entries;
  if (before.enabled() != after.enabled()) {
    entries.push_back(
        FileEvent(after.enabled() ? "EnableAccessControl" : "DisableAccessControl", {}, AccessRecord(), ""));
  }
  if (!after.enabled()) return entries;
  AddDifference(before, after, "RevokePermissions", "RevokeToken", &entries);
  AddDifference(after, before, "GrantPermissions", "AddToken", &entries);
  AddListDifference(before.issuers(), after.issuers(), "RemoveIssuer", &entries);
  AddListDifference(after.issuers(), before.issuers(), "AddIssuer", &entries);
  AddListDifference(before.quotas(), after.quotas(), "RemoveQuota", &entries);
  AddListDifference(after.quotas(), before.quotas(), "AddQuota", &entries);
  return entries;
}

bool AuditsChanges(const ApiContext& context, const AuditLog& log) { return context.partition == 0 && log.on(); }

// A separate record keeps the last audited permissions while the audit log is off.
std::string AccessRecordId(const ApiContext& context, const AuditLog& log) {
  return AuditsChanges(context, log) ? "" : kUnauditedRecordId;
}

}  // namespace

absl::StatusOr<bool> HadAccessControl(const StoreReader& store, uint8_t partition) {
  for (const char* id : {"", kUnauditedRecordId}) {
    const auto record = GetRecord<AccessRecord>(store, Family::kMeta, Keys(partition).OfApi(ApiRecord::kAccess, id));
    if (absl::IsNotFound(record.status())) continue;
    RETURN_IF_ERROR(record.status());
    if (record->enabled()) return true;
  }
  return false;
}

void PolicyAudit::EnterEngine() {
  const std::unique_ptr<StoreReader> store = context_.door.Snapshot();
  if (store == nullptr) return;
  const auto stored = GetRecord<AccessRecord>(
      *store, Family::kMeta, Keys(context_.partition).OfApi(ApiRecord::kAccess, AccessRecordId(context_, log_)));
  const bool is_first = absl::IsNotFound(stored.status());
  if (!stored.ok() && !is_first) {
    LogFor("audit").error("cannot read the last audited permissions; recording all of them as new: {}",
                          ToStd(stored.status().message()));
  }
  {
    MutexLock lock(mu_);
    leads_ = true;
    audited_ = is_first ? std::nullopt : std::optional(stored.value_or(AccessRecord()));
  }
  Update();
}

void PolicyAudit::LeaveEngine() {
  MutexLock lock(mu_);
  leads_ = false;
}

void PolicyAudit::Update() {
  AccessRecord current;
  std::optional<AccessRecord> before;
  {
    MutexLock lock(mu_);
    if (!leads_ || (!audited_ && !gate_.controlled())) return;
    current = ToAccessRecord(gate_.policy().get());
    before = std::exchange(audited_, current);
  }
  if (!before) return Store(current);
  std::vector<v1::AuditEntry> entries = AccessChanges(*before, current);
  if (entries.empty()) return;
  if (!AuditsChanges(context_, log_)) return Store(current);
  for (size_t i = 0; i + 1 < entries.size(); ++i) log_.Add(std::move(entries[i]), [] {});
  // After the entries: a crash in between repeats them instead of losing them.
  log_.Add(std::move(entries.back()), [this, current] { Store(current); });
}

void PolicyAudit::Store(const AccessRecord& record) {
  Ask(context_.door, context_.tickets,
      PutRecordsCommand{{}, ApiRecord::kAccess, {{AccessRecordId(context_, log_), record.SerializeAsString()}}},
      kSmallCommandBytes + record.ByteSizeLong(), [](const Reply& reply) {
        // A paused fork stores nothing.
        if (reply.status.ok() || absl::IsFailedPrecondition(reply.status)) return;
        LogFor("audit").warn("cannot store the audited permissions: {}", ToStd(reply.status.message()));
      });
}

}  // namespace penstock::broker
