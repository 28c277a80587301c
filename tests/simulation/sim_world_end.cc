// The end of a simulation: faults stop, the queues drain, and the history is judged.

#include <algorithm>
#include <set>

#include "broker/api/tasks/task_walk.h"
#include "broker/storage/history.h"
#include "broker/storage/history_reader.h"
#include "broker/storage/keys.h"
#include "broker/storage/records.h"
#include "broker/storage/task_records.h"
#include "common/coding.h"
#include "common/status_details.h"
#include "fmt/format.h"
#include "tests/simulation/resilience/workload.h"
#include "tests/simulation/sim_bulk.h"
#include "tests/simulation/sim_operator.h"
#include "tests/simulation/sim_producer.h"
#include "tests/simulation/sim_schedules.h"
#include "tests/simulation/sim_searches.h"
#include "tests/simulation/sim_worker.h"
#include "tests/simulation/sim_workload.h"
#include "tests/simulation/sim_world.h"

namespace penstock::broker {
namespace {

using histcheck::Op;
using histcheck::Phase;

// When all is deleted, so much may be left on the disk after so long: queues, types, a checkpoint.
constexpr absl::Duration kSpaceBack = absl::Minutes(15);
constexpr uint64_t kBytesLeft = 64 << 10;

}  // namespace

void SimWorld::BeginQuiet() {
  quiet_ = true;
  quiet_since_ = loop_.now();
  Log(Op::kQuiet, "");
  broker_.store().set_full(false);
  broker_.set_slow(false);
  clock_.Set(0);
  // Of those who finish everything, none has all labels.
  const size_t finishers = has(Feature::kLabels) ? 2 : 1;
  size_t stay = 0;
  for (auto& worker : workers_) {
    // All behave; most leave, for their heartbeats would be most of what happens.
    const bool stays = stay + finishers < 3 && faults_.OneIn(2);
    stay += stays;
    worker->BeGood(stays);
  }
  for (size_t i = 0; i < finishers; ++i) {
    workers_.push_back(std::make_unique<SimWorker>(*this, 900 + static_cast<int>(i), true));
    workers_.back()->Start();
  }
  loop_.After(20 * kSecond, [this] {
    operator_->ResumeAll([this] { resumed_ = true; });
    if (scheduler_ != nullptr) scheduler_->PauseAll();
    PollDrained();
  });
}

void SimWorld::PollDrained() {
  loop_.After(kSecond, [this] {
    const bool settled =
        resumed_ && BulkJobsEnded() && (scheduler_ == nullptr || scheduler_->idle()) &&
        (workload_ == nullptr || workload_->idle()) &&
        std::all_of(producers_.begin(), producers_.end(), [](const auto& producer) { return producer->idle(); }) &&
        std::all_of(workers_.begin(), workers_.end(), [](const auto& worker) { return worker->settled(); });
    if (!settled) return PollDrained();
    Call(StatusCommand(), 100, 5 * kSecond, [this](const absl::Status& status, const Reply* reply) {
      if (!status.ok()) return PollDrained();
      for (const QueueView& queue : std::get<StatusReply>(reply->value).queues) {
        const QueueCounters& counters = queue.counters;
        if (counters.scheduled + counters.available + counters.running + counters.retryable + counters.blocked > 0) {
          return PollDrained();
        }
      }
      drained_ = true;
    });
  });
}

void SimWorld::Finish() {
  if (drained_) {
    Cover(Point::kDrained);
    Log(Op::kDrained);
    // What was still being written or said.
    for (int i = 0; i < 2'000 && !broker_.at_rest() && loop_.RunOne(); ++i) {
    }
    broker_.Check();
    LogEnd();
  }
  workload_ != nullptr ? workload_->Finish() : Judge();
}

void SimWorld::LogEnd() {
  std::set<uint64_t> tasks;
  for (const histcheck::Event& event : history_) {
    if (event.op == Op::kDeliver || (event.op == Op::kEnqueued && event.phase == Phase::kOk)) tasks.insert(event.task);
  }
  for (uint64_t task : tasks) {
    static constexpr const char* kReasons[] = {"",        "attempts",  "rejected",   "expired",
                                               "dropped", "timed_out", "quarantined"};
    EndState end = StateOf(TaskId(task));
    histcheck::Event& line = Log(Op::kTask);
    line.task = task;
    line.state = std::move(end.state);
    line.reason = kReasons[static_cast<size_t>(end.reason)];
    line.until = end.end_time;
    if (has(Feature::kResults)) {
      line.result = std::move(end.result);
      line.error = std::move(end.errors);
      line.text = std::move(end.log);
    }
    if (end.reason == DeadReason::kDropped) Cover(Point::kDropped);
    if (end.reason == DeadReason::kTimedOut) Cover(Point::kTimedOut);
  }
  if (bulk_ != nullptr) {
    if (const auto jobs = bulk_->core().List(); jobs.ok()) {
      for (const v1::BulkJob& job : *jobs) LogBulk(job, "");
    }
  }
  Effects effects = broker_.AskAtRest(StatusCommand{Ticket(next_ticket_++)});
  for (const Reply& reply : effects.replies) {
    const auto* status = std::get_if<StatusReply>(&reply.value);
    if (status == nullptr) continue;
    for (const QueueView& queue : status->queues) {
      if (queue.name == resilience::Workload::kQueue) continue;
      const QueueCounters& c = queue.counters;
      histcheck::Event& line = Log(Op::kCounters);
      line.q = queue.name;
      auto number = [](uint64_t count) { return static_cast<int64_t>(count); };
      line.counts = {number(c.scheduled),       number(c.available),    number(c.running),
                     number(c.retryable),       number(c.dead),         number(c.enqueued_total),
                     number(c.completed_total), number(c.failed_total), number(c.cancelled_total),
                     number(c.dead_total)};
    }
  }
}

std::string SimWorld::StoredResult(TaskId task) const {
  const Keys keys(config_.core.partition);
  auto record = GetRecord<records::ResultRecord>(broker_.store(), Family::kTasks, keys.Result(task));
  return record.ok() ? record->result() : "";
}

// The errors that workers told, and what they logged, each with commas between.
void SimWorld::AddKept(TaskId task, const records::TaskRecord& record, EndState* end) const {
  const SimStore& store = broker_.store();
  const Keys keys(config_.core.partition);
  const auto add = [](const std::string& text, std::string* to) { *to += (to->empty() ? "" : ",") + text; };
  const absl::Status read = VisitAttempts(store, keys, task, record, [&](const records::AttemptRecord& attempt) {
    if (attempt.error_type() == "E") add(attempt.error_message(), &end->errors);
    return true;
  });
  if (!read.ok()) add(std::string(read.message()), &end->errors);
  for (uint32_t i = 0; i < record.log_records(); ++i) {
    const auto log = GetRecord<records::LogRecord>(store, Family::kTasks, keys.Log(task, i));
    if (!log.ok()) continue;
    for (const auto& line : log->lines()) {
      const bool right = line.text().starts_with(fmt::format("{}{}", SimWorker::kLogged, line.time()));
      add(right ? line.text() : fmt::format("{} kept as of {}", line.text(), line.time()), &end->log);
    }
  }
  if (record.log_truncated()) add("...", &end->log);
}

// As api/task_reader.h joins them: what the core knows, then the task's record, its block, and history.
SimWorld::EndState SimWorld::StateOf(TaskId task) {
  Effects effects = broker_.AskAtRest(GetTaskCommand{Ticket(next_ticket_++), task});
  const TaskSnapshot snapshot = std::get<TaskReply>(effects.replies.at(0).value).snapshot;
  if (snapshot.place == TaskSnapshot::Place::kRunning) return {"running"};
  if (snapshot.place == TaskSnapshot::Place::kGone) return {"gone"};
  const SimStore& store = broker_.store();
  const Keys keys(config_.core.partition);
  auto record = GetRecord<records::TaskRecord>(store, Family::kTasks, keys.TaskRecord(task));
  if (record.ok()) {
    EndState end{WordOf(static_cast<State>(record->state())), static_cast<DeadReason>(record->dead_reason()),
                 record->end_time()};
    if (record->has_result()) end.result = StoredResult(task);
    AddKept(task, *record, &end);
    return end;
  }
  std::vector<HistoryAddress> finishes = snapshot.finishes;
  if (snapshot.place != TaskSnapshot::Place::kFinished) {
    const BlockId block(task.block());
    if (store.Get(Family::kBlocks, keys.Block(block)).ok() ||
        store.Get(Family::kTasks, keys.CompactedBlock(block)).ok()) {
      return {WordOf(snapshot.state)};
    }
    finishes = ReadAddresses(store, keys, task).value_or(finishes);
  }
  EndState end{"gone"};
  const auto read = [&](const FinishedTask& finished, uint32_t bucket) -> absl::Status {
    end.state = "completed";
    ASSIGN_OR_RETURN(end.result, ReadResult(store, keys, finished, bucket));
    if (records::TaskRecord past; !finished.record.empty() && past.ParseFromString(std::string(finished.record))) {
      AddKept(task, past, &end);
    }
    return absl::OkStatus();
  };
  if (const auto found = FindFinished(store, keys, finishes, task, read); !found.ok()) {
    OnProblem("unreadable", found.status().ToString());
  }
  return end;
}

// Everything that is kept ends some day: the machine is switched off until then.
void SimWorld::ExpectNothingLeft() {
  auto run = [&](Span span) {
    const Span until = loop_.now() + span;
    while (loop_.now() < until && loop_.RunOne()) {
    }
  };
  for (int i = 0; i < 2; ++i) {
    StopBroker();
    while (broker_.running() && loop_.RunOne()) {
    }
    clock_.SwitchedOff(40 * 24 * kHour);
    broker_.Reboot();
    if (bulk_ != nullptr) bulk_->Wake();
    run(25 * kSecond);
    // Each start keeps request IDs for one more window. Waiting for it would double the events of a world.
    config_.core.request_window = 0;
  }
  // A full mailbox lets one stay until the next start.
  if (const Keys keys(config_.core.partition); bulk_client_ != nullptr && !has(Feature::kSmallLimits)) {
    (void)broker_.store().Scan(Family::kMeta, keys.First('b'), keys.Past('b'),
                               [&](std::string_view key, std::string_view) {
                                 OnProblem("leftover", fmt::format("bulk job {}", key.substr(2)));
                                 return false;
                               });
  }
  // A start writes a checkpoint and clears away what only a replay needed.
  StopBroker();
  run(30 * kSecond);
  for (Family family : {Family::kBlocks, Family::kTasks, Family::kHistory, Family::kIndex, Family::kFiles}) {
    std::string left;
    (void)broker_.store().Scan(family, "", "", [&](std::string_view key, std::string_view) {
      for (unsigned char c : key) left += fmt::format("{:02x}", c);
      left += " ";
      return left.size() < 500;
    });
    if (!left.empty()) OnProblem("leftover", fmt::format("family {}: {}", static_cast<int>(family), left));
  }
  // And the disk becomes free again, with no more traffic.
  SimFiles& files = broker_.store().files();
  const uint64_t before = files.bytes();
  files.Pass(kSpaceBack);
  if (files.bytes() > kBytesLeft) {
    OnProblem("space", fmt::format("{} bytes are taken by what was deleted, of {}", files.bytes(), before));
  }
  if (problems_.empty()) Cover(Point::kForgotten);
}

void SimWorld::Judge() {
  const histcheck::Verdict verdict = histcheck::Check(history_);
  if (verdict.judged_places > 0) Cover(Point::kJudgedPlace);
  if (verdict.judged_searches > 0) Cover(Point::kJudgedSearch);
  if (verdict.judged_shares > 0) Cover(Point::kJudgedShare);
  for (const histcheck::Violation& violation : verdict.violations) {
    std::string what = violation.what;
    for (size_t line : violation.lines) what += fmt::format("\n  {}: {}", line, histcheck::ToJson(history_[line - 1]));
    problems_.push_back({violation.rule, std::move(what)});
  }
}

}  // namespace penstock::broker
