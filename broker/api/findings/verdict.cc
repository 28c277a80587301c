#include "broker/api/findings/verdict.h"

#include <algorithm>
#include <string>
#include <utility>

#include "broker/api/access/shared_workers.h"
#include "broker/api/cursors/source_status.h"
#include "broker/api/findings/queues.h"
#include "broker/api/findings/schedules.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::findings {
namespace {

void AddWorkerFindings(const WorkerView& worker, Findings* findings) {
  if ((worker.connected || worker.pull) && worker.stuck_tasks.empty()) return;
  if (!MayReadWorker(worker, findings->pass())) return;
  const Subject subject = {v1::Finding::KIND_WORKER, worker.name};
  if (const std::vector<TaskId> stuck = VisibleStuckTasks(worker, findings->pass()); !stuck.empty()) {
    findings->Problem("stuck-handler", subject,
                      fmt::format("{} held by a handler that ignores its timeout, such as that of task {}; restart "
                                  "the worker if it does not return",
                                  CountOf(stuck.size(), "slot"), stuck.front().ToString()),
                      "penstock task get " + stuck.front().ToString());
  }
  if (worker.connected || worker.pull) return;
  findings->Notice(
      "worker-disconnected", subject,
      fmt::format("it is disconnected, and was last seen {} ago", penstock::FormatDuration(ToDuration(worker.silence))),
      "penstock worker list");
}

void AddThrottleFindings(const ThrottleLoad& throttle, Findings* findings) {
  if (throttle.open_circuits == 0 || !MayReadThrottle(throttle, findings->pass())) return;
  findings->Notice("circuit-open", {v1::Finding::KIND_THROTTLE, throttle.name},
                   CountOf(throttle.open_circuits, "circuit") + " opened after repeated failures",
                   "penstock throttle get " + throttle.name);
}

void AddSourceFindings(const cursors::Source& source, Findings* findings) {
  if (!findings->MayRead(source.queue)) return;
  const Subject subject = {v1::Finding::KIND_SOURCE, source.name};
  if (source.state != cursors::SourceState::kUp || !source.message.empty()) {
    findings->Add(
        source.state > cursors::SourceState::kUp ? v1::Finding::SEVERITY_PROBLEM : v1::Finding::SEVERITY_NOTICE,
        "source-unhealthy", subject,
        fmt::format("it is {}{}{}", SourceStateName(source.state), source.message.empty() ? "" : ": ", source.message),
        "penstock source get " + source.name);
  }
  if (source.gaps.empty()) return;
  findings->Problem("source-gap", subject, "it has a gap: " + source.gaps.back().message,
                    "penstock source ack " + source.name);
}

void AddQuotaFindings(const quota::View& view, Findings* findings) {
  const auto may_read = [findings](const std::string& queues) { return findings->MayRead(queues); };
  if (!view.exceeded || !std::ranges::all_of(view.quota.queues, may_read)) return;
  findings->Add(view.storage_exceeded ? v1::Finding::SEVERITY_PROBLEM : v1::Finding::SEVERITY_NOTICE, "quota-exceeded",
                {v1::Finding::KIND_QUOTA, view.quota.name},
                fmt::format("its {} rejects or delays tasks; reduce the usage, or raise the quota in the access file",
                            view.storage_exceeded ? "stored_bytes" : "enqueue_rate"),
                "penstock access quotas");
}

}  // namespace

Verdict Judge(const Api& api, const StatusReply* status, const Pass* pass) {
  Verdict verdict;
  Findings findings(pass);
  api.facts.AddFindings(&findings);
  if (api.audit.crowded() && findings.MayAudit()) {
    findings.Notice("audit-log-full", {},
                    "the audit log is full, so entries are deleted before audit.retention has passed; raise "
                    "audit.entries",
                    "penstock limits");
  }
  if (status != nullptr) {
    // The few subjects come before the queues, which may exceed the limit of a response.
    const Time now = api.context.WallNow();
    for (const cursors::Source& source : status->sources) AddSourceFindings(source, &findings);
    for (const quota::View& quota : status->quotas) AddQuotaFindings(quota, &findings);
    for (const ThrottleLoad& throttle : status->throttles) AddThrottleFindings(throttle, &findings);
    AddScheduleFindings(status->schedules, &findings);
    for (const WorkerView& worker : status->workers) AddWorkerFindings(worker, &findings);
    const bool reads_all = findings.MayRead(kAllQueues);
    for (const QueueView& queue : status->queues) {
      if (!reads_all && !findings.MayRead(queue.name)) continue;
      const size_t problems = findings.problem_count();
      AddQueueFindings(queue, now, &findings);
      if (findings.problem_count() > problems) verdict.queues_with_problems.insert(queue.id);
    }
  }
  verdict.findings = findings.Take();
  return verdict;
}

bool MayReadThrottle(const ThrottleLoad& throttle, const Pass* pass) {
  const auto may_read = [pass](std::string_view queue) { return Allows(pass, Right::kRead, queue); };
  return throttle.queues.empty() ? may_read(kAllQueues) : std::ranges::all_of(throttle.queues, may_read);
}

}  // namespace penstock::broker::findings
