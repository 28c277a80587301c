#ifndef PENSTOCK_TESTS_SIMULATION_RESULT_CACHE_CACHE_CORE_H_
#define PENSTOCK_TESTS_SIMULATION_RESULT_CACHE_CACHE_CORE_H_

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "broker/api/tasks/convert.h"
#include "broker/storage/keys.h"
#include "gtest/gtest.h"
#include "tests/support/core_driver.h"

namespace penstock::broker::result_cache {

// A task of the queue "q". Without the cache, its result would be deleted immediately.
inline v1::TaskSpec CachedSpec(const std::string& key, Span ttl = kMinute, Span revalidate = 0, Span if_error = 0) {
  v1::TaskSpec spec;
  spec.set_queue("q");
  spec.set_type("t");
  SetDuration(0, spec.mutable_result_retention());
  SetDuration(kDay, spec.mutable_run_timeout());
  spec.mutable_retry_policy()->set_max_attempts(1'000);
  v1::CachePolicy& policy = *spec.mutable_cache();
  policy.set_key(key);
  SetDuration(ttl, policy.mutable_ttl());
  SetDuration(revalidate, policy.mutable_stale_while_revalidate());
  SetDuration(if_error, policy.mutable_stale_if_error());
  return spec;
}

// The real core behind the API's request conversion, with a pull worker.
class CacheCore : public CoreDriver {
 public:
  CacheCore() {
    set_check_every(1);
    Manage(QueueVerb::kCreate);
  }

  // Runs the core until it is idle.
  template <class Request>
  Reply Ask(Request request) {
    request.ticket = NewTicket();
    Effects effects = Step(Command(std::move(request)));
    AppendEffects(Advance(0), &effects);
    return effects.replies.at(0);
  }
  void Manage(QueueVerb verb) {
    QueueCommand command;
    command.verb = verb;
    command.queue = "q";
    command.force = true;
    EXPECT_EQ(Ask(command).status, absl::OkStatus());
  }

  EnqueueCommand EnqueueOf(const std::vector<v1::TaskSpec>& specs, const std::string& request_id = "") {
    v1::EnqueueManyRequest request;
    request.set_request_id(request_id);
    for (const v1::TaskSpec& spec : specs) *request.add_tasks() = spec;
    EnqueueCommand command = ToCommand(request, ApiLimits(), now().wall).value().command;
    command.ticket = NewTicket();
    command.single = specs.size() == 1;
    return command;
  }
  EnqueueReply Enqueue(const std::vector<v1::TaskSpec>& specs, const std::string& request_id = "") {
    return std::get<EnqueueReply>(Ask(EnqueueOf(specs, request_id)).value);
  }
  LookupReply Look(const v1::TaskSpec& spec) { return Enqueue({spec}).cache_lookups.at(0); }
  bool Invalidate(const std::optional<std::string>& key) {
    return std::get<InvalidateReply>(Ask(InvalidateCommand{Ticket(), "q", key}).value).found;
  }

  std::optional<Delivery> Take() {
    pull::PollCommand poll;
    poll.poller.worker_name = "w";
    poll.poller.queues = {"q"};
    poll.duration = 12 * kHour;
    const pull::PollReply reply = std::get<pull::PollReply>(Ask(poll).value);
    if (reply.tasks.empty()) return std::nullopt;
    return reply.tasks.front().delivery;
  }
  // The result of a completed task is its ID.
  void End(const Delivery& run, OutcomeKind kind = OutcomeKind::kCompleted) {
    const std::string result = run.task.ToString();
    pull::ReportCommand report;
    report.queue = "q";
    report.input = std::make_shared<SessionInput>();
    TaskOutcome& outcome = report.input->outcomes.emplace_back();
    outcome.task = run.task;
    outcome.token = run.token;
    outcome.kind = kind;
    outcome.result = result;
    EXPECT_TRUE(std::get<pull::ReportReply>(Ask(report).value).refusals.empty());
  }
  TaskId Fill(const v1::TaskSpec& spec) {
    EXPECT_EQ(Look(spec).status, LookupStatus::kMiss);
    const Delivery run = Take().value();
    End(run);
    return run.task;
  }

  bool Retains(TaskId task) { return Ask(ExplainTaskCommand{Ticket(), task}).status.ok(); }
  int StoredEntries() {
    int count = 0;
    const Keys keys(0);
    const auto visit = [&](std::string_view, std::string_view) { return ++count > 0; };
    EXPECT_EQ(store().Scan(Family::kIndex, keys.First('C'), keys.Past('C'), visit), absl::OkStatus());
    return count;
  }
};

}  // namespace penstock::broker::result_cache

#endif  // PENSTOCK_TESTS_SIMULATION_RESULT_CACHE_CACHE_CORE_H_
