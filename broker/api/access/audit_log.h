#ifndef PENSTOCK_BROKER_API_ACCESS_AUDIT_LOG_H_
#define PENSTOCK_BROKER_API_ACCESS_AUDIT_LOG_H_

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "broker/api/access/audit_changes.h"
#include "broker/api/access/audit_options.h"
#include "broker/api/access/gate.h"
#include "broker/api/access/hourly_counts.h"
#include "broker/api/api_context.h"
#include "common/mutex.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock::broker {

// Without payloads, headers and links. `response` null: it has failed, or its answer is a stream.
v1::AuditEntry MakeAuditEntry(std::string_view method, std::string_view who, const Caller& caller,
                              const std::vector<std::string>& queues, const google::protobuf::Message& request,
                              const google::protobuf::Message* response, const absl::Status& status);

// An entry with the outcome "ok" for something that is not a method of the API.
v1::AuditEntry MakeAuditEvent(std::string_view event, std::string_view who, const Caller& caller,
                              const std::vector<std::string>& queues, const google::protobuf::Message& details);

// Who changed what, in the store. One command is under way at a time, with all that came meanwhile: so entries are
// stored in the order of their positions, and a reader that has seen one misses none before it. Any thread.
class AuditLog {
 public:
  AuditLog(ApiContext& context, AuditOptions options) : context_(context), options_(options) {}

  bool on() const { return options_.retention > 0; }
  // Reads how far the store's entries go.
  void EnterEngine();

  // Calls `done` when the entry is on disk, or, where it cannot be stored, in the broker's log.
  void Add(v1::AuditEntry entry, std::function<void()> done);
  static void LogUnstored(const v1::AuditEntry& entry, const absl::Status& why);
  // How many more cooldowns of the queue may be recorded in this hour, including this one. Handlers can start
  // thousands per second, which must not displace other entries.
  int TakeCooldownAllowance(const std::string& queue);
  // For the allowances of producer_audit.h.
  HourlyCounts& change_counts() { return change_counts_; }
  OpenUpdates& open_updates() { return open_updates_; }
  // Deletes what is too old or too much. Once a second, from a thread that may wait for the disk.
  void Expire();

  // The last entry that was deleted was younger than the retention: there are too many.
  bool crowded() const { return crowded_; }

  // Of the newest entry that is stored; 0: there is none.
  uint64_t last_position() const;
  // Calls `wake` once, when there is a newer one than `position`; unless its owner has let go of it by then.
  void WhenBeyond(uint64_t position, const std::shared_ptr<std::function<void()>>& wake);

  // Visits the entries behind `position`, or, backward, those before it, until `visit` returns false.
  static absl::Status Scan(const TaskReader& reader, uint64_t position, bool backward,
                           absl::FunctionRef<bool(v1::AuditEntry entry)> visit);

 private:
  struct Waiting {
    v1::AuditEntry entry;
    Time time = 0;  // partition time
    std::function<void()> done;
  };

  void StoreWaiting();
  void OnStored(const std::vector<Waiting>& stored, uint64_t last, const absl::Status& status);

  ApiContext& context_;
  const AuditOptions options_;
  // Of the thread that expires: all before it is deleted, and nothing behind it is too old before `next_expiry_`.
  uint64_t first_kept_ = 0;
  Time next_expiry_ = 0;
  std::atomic<bool> crowded_ = false;
  HourlyCounts change_counts_;
  OpenUpdates open_updates_;

  mutable Mutex mu_;
  std::vector<Waiting> waiting_ ABSL_GUARDED_BY(mu_);
  bool storing_ ABSL_GUARDED_BY(mu_) = false;
  uint64_t last_given_ ABSL_GUARDED_BY(mu_) = 0;
  uint64_t last_stored_ ABSL_GUARDED_BY(mu_) = 0;
  bool expiry_failed_ ABSL_GUARDED_BY(mu_) = false;
  std::vector<std::weak_ptr<std::function<void()>>> followers_ ABSL_GUARDED_BY(mu_);
  // Refusals cost their callers nothing, so they must not push the rest out.
  Time refusals_second_ ABSL_GUARDED_BY(mu_) = 0;
  int refusals_ ABSL_GUARDED_BY(mu_) = 0;
  Time cooldowns_hour_ ABSL_GUARDED_BY(mu_) = 0;
  std::map<std::string, int> cooldowns_left_ ABSL_GUARDED_BY(mu_);  // by queue
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_AUDIT_LOG_H_
