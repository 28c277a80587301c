#ifndef PENSTOCK_BROKER_API_API_H_
#define PENSTOCK_BROKER_API_API_H_

#include <cstdint>
#include <functional>
#include <string>

#include "broker/api/access/audit_log.h"
#include "broker/api/access/gate.h"
#include "broker/api/access/policy_audit.h"
#include "broker/api/access/signing_key.h"
#include "broker/api/admin/backup_door.h"
#include "broker/api/admin/cluster_door.h"
#include "broker/api/admin/queue_feed.h"
#include "broker/api/admin/rate_meter.h"
#include "broker/api/admin/status_feed.h"
#include "broker/api/api_context.h"
#include "broker/api/bulk/bulk_jobs.h"
#include "broker/api/call_totals.h"
#include "broker/api/output/counters.h"
#include "broker/api/shared_answers.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {

class Router;
class StorageDoor;
namespace broadcast {
class Channels;
}  // namespace broadcast
namespace findings {
class Findings;
}  // namespace findings
namespace outbound {
struct Memory;
}  // namespace outbound
namespace stats {
class Recorder;
}  // namespace stats

// What the server knows of itself beside the core. The API adds what the core and the bulk jobs know.
class BrokerFacts {
 public:
  virtual ~BrokerFacts() = default;
  // Any thread, the commit thread among them: must not wait for a disk.
  virtual v1::BrokerStatus Read() const = 0;
  virtual void AddFindings(findings::Findings* findings) const {}
};

struct ApiOptions {
  ApiLimits limits;
  size_t reads_waiting = 1'000;  // gets and lists that wait for a thread
  v1::GetLimitsResponse limits_shown;
  std::string version;
  BackupDoor* backups = nullptr;   // outlives the API; null: this broker makes no backups
  ClusterDoor* cluster = nullptr;  // outlives the API; null: this broker is standalone
  BulkJobs::Options bulk;
  AuditOptions audit;
  bool record_stats = true;
  std::shared_ptr<const AccessPolicy> access;  // null: everybody may do everything
  size_t memory_bytes = 1 << 30;               // limits.memory
  size_t max_polls = 20'000;                   // limits.polls
};

// What the methods work with (methods.h), once for all transports and for each partition. Transports hand their calls
// to that of partition 0. Owned by the broker's server, which stops it before the engine, so that calls get their
// answers, and destroys it after: the engine answers what no call waits for any more (a sample of the rates, the end of
// a session).
class Api {
 public:
  // All references outlive it.
  Api(ApiOptions options, CommandDoor& door, TicketTable& tickets, const BrokerFacts& facts, const Clock& clock);

  // Shows the status to the rate meter and the recorder, and lets go of what is too old. The server calls it once a
  // second.
  void Housekeep();
  // Ends the streams and waits of callers whose rights have changed or ended. `now` is the machine's time.
  void CheckOpenCalls(absl::Time now);

  // An engine runs behind the door: bulk jobs go on, and what the API keeps in the store is read.
  void EnterEngine();
  // The engine has failed and stopped, and the door takes nothing: ends the calls that are known to that engine only
  // (streams, waits) with UNAVAILABLE, so that their clients connect again, and returns when nothing reads from its
  // store any more. Not from a thread of a transport or the engine.
  void LeaveEngine();

  // In this order: ends streams and waits with UNAVAILABLE; then the transports stop; then what they read with.
  void StopCalls();
  void StopReads() { reads.Stop(); }

  // For the methods and streams of all transports. In the order in which they depend on each other.
  const std::shared_ptr<outbound::Memory> outbound_memory;  // see outbound::MemoryOf
  OpenCalls calls;
  ReadPool reads;
  Allowance held_back;
  ApiContext context;
  const BrokerFacts& facts;
  const v1::GetLimitsResponse limits_shown;
  BackupDoor* const backups;
  ClusterDoor* const cluster;
  Router* router = nullptr;  // set before the first call; null: this broker is standalone
  // Fills Queue.sqs. Set before the first call.
  std::function<void(const QueueView&, v1::Queue*)> show_sqs = [](const QueueView&, v1::Queue*) {};
  const StorageDoor* storage = nullptr;  // set before the first call; null: this broker writes no files
  Gate gate;
  AuditLog audit;
  PolicyAudit policy_audit;
  SigningKey signing_key;
  RateMeter rates;
  const std::shared_ptr<stats::Recorder> recorder;
  const std::shared_ptr<broadcast::Channels> broadcasts;
  StatusFeed status;
  SharedAnswers shared_answers;
  BulkJobs bulk_jobs;
  // Calls from clients, not those that another broker has forwarded. Partition 0 counts for all.
  CallTotals grpc_calls;
  CallTotals web_calls;
  output::Counters output_counters;

 private:
  void OnQueueChanges(const std::vector<QueueSample>& changes);

  QueueFeed queues_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_API_H_
