#include "broker/api/api.h"

#include <utility>

#include "broker/api/broadcast/channels.h"
#include "broker/api/outbound/memory.h"
#include "broker/api/router.h"
#include "broker/api/sign_out/revocation.h"
#include "broker/api/stats/recorder.h"

namespace penstock::broker {

// Reads wait for the disk, not for a processor; two keep one slow read from stopping the others.
constexpr size_t kReadThreads = 2;

Api::Api(ApiOptions options, CommandDoor& door, TicketTable& tickets, const BrokerFacts& broker_facts,
         const Clock& clock)
    : outbound_memory(std::make_shared<outbound::Memory>(options.memory_bytes)),
      reads(kReadThreads, options.reads_waiting),
      held_back(options.limits.held_back),
      context{door, tickets, calls, reads, clock, options.limits, held_back, options.version, options.limits.partition},
      facts(broker_facts),
      limits_shown(std::move(options.limits_shown)),
      backups(options.backups),
      cluster(options.cluster),
      gate(std::move(options.access)),
      audit(context, options.audit),
      policy_audit(context, gate, audit),
      signing_key(context),
      recorder(std::make_shared<stats::Recorder>(context, options.record_stats, options.bulk.tenant_of)),
      broadcasts(std::make_shared<broadcast::Channels>(options.max_polls)),
      status(door, tickets),
      bulk_jobs(context, options.bulk),
      queues_(door, tickets, [this](const std::vector<QueueSample>& changes) { OnQueueChanges(changes); }) {}

absl::Status ApiContext::Read(std::function<void(std::unique_ptr<TaskReader> reader)> read, bool admitted) {
  return reads.Submit(
      [this, read = std::move(read)] {
        std::unique_ptr<StoreReader> store = door.Snapshot();
        read(store == nullptr ? nullptr : std::make_unique<TaskReader>(std::move(store), partition, ReadingNow()));
      },
      admitted);
}

void Api::OnQueueChanges(const std::vector<QueueSample>& changes) {
  rates.Sample(changes, context.clock.Read());
  recorder->Observe(changes);
}

void Api::Housekeep() {
  queues_.Poll();
  shared_answers.Forget(ElapsedNow());
  audit.Expire();
  broadcasts->Expire(context.clock.Read().elapsed);
}

void Api::CheckOpenCalls(absl::Time now) {
  if (gate.controlled()) calls.RevokeUnless([&](const Pass& pass) { return gate.StillHolds(pass, now); });
}

void Api::EnterEngine() {
  audit.EnterEngine();
  recorder->EnterEngine();
  policy_audit.EnterEngine();
  if (const std::unique_ptr<StoreReader> store = context.door.Snapshot()) {
    sign_out::Load(*this, *store);
    signing_key.Read(*store);
  }
  // The other brokers need the key before a link or a cookie comes. Whoever makes one learns of a failure.
  if (cluster != nullptr) signing_key.Keep([](const absl::Status&) {});
  if (router != nullptr) router->EnterEngine(context.partition);
  bulk_jobs.EnterEngine();
}

void Api::LeaveEngine() {
  calls.StopOpen();
  broadcasts->Reset();
  policy_audit.LeaveEngine();
  bulk_jobs.LeaveEngine();
  reads.AwaitIdle();
}

void Api::StopCalls() {
  outbound_memory->Stop();
  calls.StopAll();
  bulk_jobs.Stop();
}

}  // namespace penstock::broker
