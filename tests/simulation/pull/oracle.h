#ifndef PENSTOCK_TESTS_SIMULATION_PULL_ORACLE_H_
#define PENSTOCK_TESTS_SIMULATION_PULL_ORACLE_H_

#include <map>
#include <set>
#include <string>
#include <vector>

#include "broker/core/effects.h"

namespace penstock::broker::pullsim {

inline constexpr uint32_t kMaxAttempts = 3;
inline constexpr Span kRunTimeout = 8 * kSecond;

struct IssuedReceipt {
  std::string queue;
  TaskId task;
  FencingToken token;
  Ticket poll;
};

// An independent model of pull leases. It predicts the core's replies, and reports differences to GoogleTest.
class LeaseOracle {
 public:
  explicit LeaseOracle(std::set<std::string>& covered) : covered_(covered) {}

  // Checks one committed batch.
  void Check(const std::vector<Command>& commands, const Effects& effects, Time now);
  // Waiting polls do not survive a restart.
  void Restart();
  const std::vector<IssuedReceipt>& receipts() const { return receipts_; }

 private:
  // An unfinished task.
  struct ModelMessage {
    std::string queue;
    std::string key;
    Time due = 0;
    uint32_t receives = 0;
    uint32_t failures = 0;
    Time first_receive = 0;  // of an expired SQS lease
    FencingToken token;      // empty: it waits, and the remaining fields have no meaning
    pull::PollCommand poll;
    Time start = 0;
    Time deadline = 0;
  };

  void Apply(const EnqueueCommand& command);
  void Apply(const QueueCommand& command);
  void Apply(const pull::PollCommand& command);
  void Apply(const pull::AbandonCommand& command);
  void Apply(const pull::ReportCommand& command);
  void Apply(const pull::ReceiptsCommand& command);
  void Apply(const auto&) {}
  pull::ReceiptResult Predict(const pull::ReceiptsCommand& command);
  void Renew(ModelMessage& message, Span duration) const;
  void Fail(TaskId task, Span delay, bool unlimited);
  void Expire(TaskId task);
  void Deliver(const pull::PollCommand& poll, const pull::LeasedTask& leased);
  // Earlier tasks of the same key block it, unless the poll `batch` has leased them.
  bool IsReady(TaskId task, Ticket batch) const;
  template <class Value>
  const Value& ReplyOf(Ticket ticket) const {
    return std::get<Value>(replies_.at(ticket)->value);
  }

  std::set<std::string>& covered_;
  Time now_ = 0;
  Time restart_ = 0;
  std::map<Ticket, const Reply*> replies_;  // of the current batch
  std::map<TaskId, ModelMessage> messages_;
  std::map<Ticket, std::pair<pull::PollCommand, Time>> waiting_;  // with the end of the wait
  std::map<std::string, uint64_t> completed_;                     // by queue
  std::vector<IssuedReceipt> receipts_;
};

}  // namespace penstock::broker::pullsim

#endif  // PENSTOCK_TESTS_SIMULATION_PULL_ORACLE_H_
