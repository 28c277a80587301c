#include "tests/simulation/pull/oracle.h"

#include <algorithm>
#include <iterator>

#include "gtest/gtest.h"

namespace penstock::broker::pullsim {

using pull::ReceiptResult;

constexpr Span kRestartGrace = 30 * kSecond;

void LeaseOracle::Check(const std::vector<Command>& commands, const Effects& effects, Time now) {
  now_ = now;
  replies_.clear();
  for (const Reply& reply : effects.replies) {
    ASSERT_TRUE(reply.status.ok()) << reply.status;
    replies_.emplace(reply.ticket, &reply);
  }
  for (const Command& command : commands) std::visit([this](const auto& one) { this->Apply(one); }, command);
  for (auto next = messages_.begin(); next != messages_.end();) {
    auto& [task, message] = *next++;
    if (message.token.empty() || message.deadline > now_) continue;
    if (!message.poll.poller.sqs && message.start < restart_ && now_ < restart_ + kRestartGrace) {
      covered_.insert("restart grace");
      message.deadline = restart_ + kRestartGrace;
    } else {
      Expire(task);
    }
  }
  for (const Reply& reply : effects.replies) {
    const auto found = waiting_.find(reply.ticket);
    if (found == waiting_.end()) continue;
    const auto& tasks = std::get<pull::PollReply>(reply.value).tasks;
    if (tasks.empty()) continue;
    EXPECT_TRUE(effects.needs_sync);
    EXPECT_LE(tasks.size(), found->second.first.max_tasks);
    for (const pull::LeasedTask& task : tasks) Deliver(found->second.first, task);
    waiting_.erase(found);
  }
  for (const auto& [ticket, wait] : waiting_) {
    EXPECT_EQ(replies_.contains(ticket), wait.second <= now_) << "an empty poll must end with its wait";
    for (const auto& [task, message] : messages_) {
      EXPECT_FALSE(message.queue == wait.first.poller.queues[0] && IsReady(task, Ticket()))
          << "a poll missed " << task.ToString();
    }
  }
  std::erase_if(waiting_, [this](const auto& entry) { return replies_.contains(entry.first); });
}

void LeaseOracle::Restart() {
  restart_ = now_;
  waiting_.clear();
  for (auto& [task, message] : messages_) message.poll.ticket = Ticket();
  Check({}, {}, now_);
}

bool LeaseOracle::IsReady(TaskId task, Ticket batch) const {
  const ModelMessage& message = messages_.at(task);
  if (!message.token.empty() || message.due > now_) return false;
  return message.key.empty() || std::all_of(messages_.begin(), messages_.find(task), [&](const auto& entry) {
           const ModelMessage& earlier = entry.second;
           return earlier.key != message.key ||
                  (!batch.empty() && !earlier.token.empty() && earlier.poll.ticket == batch);
         });
}

void LeaseOracle::Deliver(const pull::PollCommand& poll, const pull::LeasedTask& leased) {
  const TaskId task = leased.delivery.task;
  ASSERT_TRUE(messages_.contains(task)) << "a finished task was leased: " << task.ToString();
  EXPECT_TRUE(IsReady(task, poll.poller.sqs ? poll.ticket : Ticket())) << task.ToString();
  if (!IsReady(task, Ticket())) covered_.insert("batch of one key");
  EXPECT_TRUE(receipts_.empty() || receipts_.back().token < leased.delivery.token);
  ModelMessage& message = messages_.at(task);
  message.token = leased.delivery.token;
  message.poll = poll;
  message.start = now_;
  ++message.receives;
  Renew(message, poll.duration);
  EXPECT_EQ(message.queue, poll.poller.queues[0]);
  EXPECT_EQ(leased.delivery.attempt, message.receives);
  EXPECT_EQ(leased.deadline, message.deadline);
  EXPECT_EQ(leased.first_receive_time, message.first_receive != 0 ? message.first_receive : now_);
  if (message.receives > kMaxAttempts) covered_.insert("unlimited receives");
  receipts_.push_back({message.queue, task, message.token, poll.ticket});
}

void LeaseOracle::Renew(ModelMessage& message, Span duration) const {
  message.deadline = now_ + duration;
  if (!message.poll.poller.sqs) message.deadline = std::min(message.deadline, message.start + kRunTimeout);
}

void LeaseOracle::Fail(TaskId task, Span delay, bool unlimited) {
  ModelMessage& message = messages_.at(task);
  message.token = FencingToken();
  message.due = now_ + delay;
  if (++message.failures < kMaxAttempts || unlimited) return;
  covered_.insert("out of attempts");
  messages_.erase(task);
}

void LeaseOracle::Expire(TaskId task) {
  ModelMessage& message = messages_.at(task);
  if (message.poll.poller.sqs && message.first_receive == 0) message.first_receive = message.start;
  Fail(task, 0, message.poll.poller.sqs);
}

void LeaseOracle::Apply(const EnqueueCommand& command) {
  for (size_t i = 0; i < command.tasks.size(); ++i) {
    ModelMessage& message = messages_[ReplyOf<EnqueueReply>(command.ticket).results.at(i).task];
    message.queue = command.tasks[i].queue;
    message.key = command.tasks[i].key;
  }
}

void LeaseOracle::Apply(const QueueCommand& command) {
  if (command.verb == QueueVerb::kPurge) {
    std::erase_if(messages_, [&](const auto& entry) { return entry.second.queue == command.queue; });
  }
  uint64_t waiting = 0;
  uint64_t running = 0;
  for (const auto& [task, message] : messages_) {
    if (message.queue == command.queue) ++(message.token.empty() ? waiting : running);
  }
  const QueueCounters& counters = ReplyOf<QueueReply>(command.ticket).queue.counters;
  EXPECT_EQ(counters.running, running);
  EXPECT_EQ(counters.scheduled + counters.available + counters.retryable, waiting);
  EXPECT_EQ(counters.completed_total, completed_[command.queue]);
}

void LeaseOracle::Apply(const pull::PollCommand& command) {
  const auto is_retry_of = [&](const pull::PollCommand& first) {
    return command.request != 0 && first.request == command.request && first.poller == command.poller;
  };
  std::erase_if(waiting_, [&](const auto& entry) { return is_retry_of(entry.second.first); });
  std::set<FencingToken> expected;
  for (const auto& [task, message] : messages_) {
    const bool timed_out = !message.poll.poller.sqs && message.start + kRunTimeout <= now_;
    if (message.token.empty() || message.deadline <= now_ || timed_out) continue;
    if (is_retry_of(message.poll)) expected.insert(message.token);
  }
  while (expected.size() > command.max_tasks) expected.erase(std::prev(expected.end()));
  for (auto& [task, message] : messages_) {
    if (!expected.contains(message.token)) continue;
    covered_.insert(message.poll.ticket.empty() ? "replay after a restart" : "replay");
    message.poll.ticket = command.ticket;
    Renew(message, command.duration);
  }
  if (expected.empty()) {
    waiting_[command.ticket] = {command, now_ + command.wait};
    return;
  }
  std::set<FencingToken> replayed;
  for (const auto& task : ReplyOf<pull::PollReply>(command.ticket).tasks) replayed.insert(task.delivery.token);
  EXPECT_EQ(replayed, expected);
}

void LeaseOracle::Apply(const pull::AbandonCommand& command) {
  if (waiting_.erase(command.poll) != 0) {
    covered_.insert("poll withdrawn");
    EXPECT_TRUE(ReplyOf<pull::PollReply>(command.poll).tasks.empty());
  }
  for (TaskId task : command.tasks) {
    const auto found = messages_.find(task);
    if (found == messages_.end() || found->second.token.empty() || found->second.poll.ticket != command.poll) continue;
    covered_.insert("lease recalled");
    found->second.token = FencingToken();
    --found->second.receives;
  }
}

void LeaseOracle::Apply(const pull::ReportCommand& command) {
  const auto& reply = ReplyOf<pull::ReportReply>(command.ticket);
  const auto holds = [&](const auto& report) {
    const bool held = messages_.contains(report.task) && messages_.at(report.task).token == report.token;
    EXPECT_EQ(reply.refusals.empty(), held);
    return held;
  };
  if (command.input == nullptr) {
    const pull::Extension& extension = command.extensions.at(0);
    if (!holds(extension)) return;
    Renew(messages_.at(extension.task), extension.duration);
    EXPECT_EQ(reply.extended.at(0).deadline, messages_.at(extension.task).deadline);
    return;
  }
  const TaskOutcome& outcome = command.input->outcomes.at(0);
  if (!holds(outcome)) return;
  if (outcome.kind == OutcomeKind::kFailed) return Fail(outcome.task, outcome.delay.value_or(0), false);
  ++completed_[command.queue];
  messages_.erase(outcome.task);
}

ReceiptResult LeaseOracle::Predict(const pull::ReceiptsCommand& command) {
  const auto& [task, token, visibility, id_salt] = command.entries.at(0);
  if (!messages_.contains(task)) return ReceiptResult::kGone;
  ModelMessage& message = messages_.at(task);
  const bool waits = message.token.empty();
  if (command.fenced && token != message.token) return ReceiptResult::kStale;
  if (waits ? message.first_receive == 0 : !message.poll.poller.sqs) return ReceiptResult::kStale;
  if (!visibility) {
    if (token != message.token) covered_.insert(waits ? "waiting task deleted" : "later lease deleted");
    ++completed_[command.queue];
    messages_.erase(task);
  } else if (waits) {
    covered_.insert("waiting task hidden");
    message.due = now_ + *visibility;
  } else if (*visibility == 0) {
    Expire(task);
  } else {
    Renew(message, *visibility);
  }
  return ReceiptResult::kApplied;
}

void LeaseOracle::Apply(const pull::ReceiptsCommand& command) {
  EXPECT_EQ(ReplyOf<pull::ReceiptsReply>(command.ticket).results.at(0), Predict(command));
}

}  // namespace penstock::broker::pullsim
