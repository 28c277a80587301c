#include "tests/simulation/sharing/world.h"

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>

#include "gtest/gtest.h"

namespace penstock::broker::sharing {

World::World(std::vector<Flow> flows)
    : flows_(std::move(flows)), started_(flows_.size()), undelivered_(flows_.size()) {}

std::vector<TaskId> World::Enqueue(size_t flow, size_t count) {
  NewTask task;
  task.queue = flows_.at(flow).queue;
  task.type = flows_[flow].type;
  task.priority = flows_[flow].priority;
  task.group = flows_[flow].group;
  task.spec = "spec";
  EnqueueCommand command;
  command.ticket = driver_.NewTicket();
  command.tasks.assign(count, task);
  const Effects effects = driver_.Step(Command(std::move(command)));
  std::vector<TaskId> tasks;
  for (const Reply& reply : effects.replies) {
    const auto* enqueued = std::get_if<EnqueueReply>(&reply.value);
    if (enqueued == nullptr) continue;
    for (const EnqueueResult& result : enqueued->results) tasks.push_back(result.task);
  }
  EXPECT_EQ(tasks.size(), count);
  for (const TaskId id : tasks) flow_of_[id] = flow;
  undelivered_[flow] += count;
  Take(effects);
  return tasks;
}

void World::KeepBacklogs() {
  constexpr size_t kBacklog = 500;
  keeps_backlogs_ = true;
  for (size_t flow = 0; flow < flows_.size(); ++flow) {
    if (undelivered_[flow] < kBacklog) Enqueue(flow, kBacklog);
  }
}

void World::AddWorker(const WorkerShape& shape) {
  const size_t index = workers_.size();
  const Worker& worker = workers_.emplace_back(Worker{shape, "w" + std::to_string(index), driver_.NewTicket()});
  if (!shape.pull) {
    OpenSessionCommand open;
    open.stream = worker.stream;
    open.session_id = worker.name;
    open.worker_name = worker.name;
    open.labels = {{"host", worker.name}};
    open.queues = {"a", "b", "c"};
    open.types = {{"t", 0}, {"u", 0}};
    open.concurrency = shape.slots;
    open.lease = 12 * kHour;
    worker_of_[worker.stream] = index;
    Apply(Command(std::move(open)));
  }
  Request(index, shape.slots + shape.prefetch, {});
}

void World::Request(size_t worker, uint32_t count, std::vector<TaskOutcome> outcomes) {
  if (!workers_[worker].shape.pull) {
    SessionInput input;
    input.stream = workers_[worker].stream;
    input.credit = count;
    input.outcomes = std::move(outcomes);
    return Apply(Command(std::move(input)));
  }
  for (const TaskOutcome& outcome : outcomes) {
    pull::ReportCommand report;
    report.ticket = driver_.NewTicket();
    report.queue = flows_[flow_of_.at(outcome.task)].queue;
    report.input = std::make_shared<SessionInput>();
    report.input->outcomes = {outcome};
    Apply(Command(std::move(report)));
  }
  pull::PollCommand poll;
  poll.ticket = driver_.NewTicket();
  poll.poller.worker_name = workers_[worker].name;
  poll.poller.queues = {"a", "b", "c"};
  poll.max_tasks = count;
  poll.duration = 20 * kMinute;
  worker_of_[poll.ticket] = worker;
  Apply(Command(std::move(poll)));
}

void World::Take(const Effects& effects) {
  for (const SessionMessage& message : effects.session_messages) {
    EXPECT_TRUE(message.refusals.empty());
    for (const Delivery& delivery : message.deliveries) Receive(worker_of_.at(message.stream), delivery);
  }
  for (const Reply& reply : effects.replies) {
    EXPECT_TRUE(reply.status.ok()) << reply.status;
    const auto* poll = std::get_if<pull::PollReply>(&reply.value);
    if (poll == nullptr) continue;
    const size_t worker = worker_of_.extract(reply.ticket).mapped();
    for (const auto& leased : poll->tasks) Receive(worker, leased.delivery);
  }
}

void World::Receive(size_t worker, const Delivery& delivery) {
  --undelivered_[flow_of_.at(delivery.task)];
  TaskOutcome& outcome = workers_[worker].prefetched.emplace_back();
  outcome.task = delivery.task;
  outcome.token = delivery.token;
  StartTasks(worker);
}

void World::StartTasks(size_t worker) {
  auto& [shape, name, stream, running, prefetched] = workers_[worker];
  for (; running < shape.slots && !prefetched.empty(); ++running, prefetched.pop_front()) {
    TaskOutcome& outcome = prefetched.front();
    const size_t flow = flow_of_.at(outcome.task);
    outcome.run_duration = flows_[flow].run;
    ++started_[flow];
    runs_.push_back({flow, outcome.task, now_, outcome.run_duration});
    endings_.emplace(now_ + outcome.run_duration, Ending{worker, outcome});
  }
}

void World::EndNext() {
  const auto ending = endings_.extract(endings_.begin());
  const Span step = ending.key() - std::exchange(now_, ending.key());
  if (step > 0) Take(driver_.Advance(step));
  const size_t worker = ending.mapped().worker;
  --workers_[worker].running;
  StartTasks(worker);
  Request(worker, 1, {ending.mapped().outcome});
  flow_of_.erase(ending.mapped().outcome.task);
  if (keeps_backlogs_) KeepBacklogs();
}

void World::RunUntil(const std::function<bool()>& done) {
  while (!done()) {
    ASSERT_FALSE(endings_.empty()) << "the workers are idle";
    EndNext();
  }
}

void World::RunFor(Span duration) {
  RunUntil([&, end = now_ + duration] { return now_ >= end; });
}

ExplainReply World::Explain(TaskId task) {
  const Effects effects = driver_.Step(Command(ExplainTaskCommand{driver_.NewTicket(), task}));
  return std::get<ExplainReply>(effects.replies.at(0).value);
}

std::vector<double> World::Shares(Span begin) const {
  std::vector<double> shares(flows_.size());
  for (const Run& run : runs_) {
    const Span time = std::min(run.start + run.duration, now_) - std::max(run.start, begin);
    shares[run.flow] += static_cast<double>(std::max<Span>(time, 0));
  }
  const double total = std::accumulate(shares.begin(), shares.end(), 0.0);
  for (double& share : shares) share /= total;
  return shares;
}

}  // namespace penstock::broker::sharing
