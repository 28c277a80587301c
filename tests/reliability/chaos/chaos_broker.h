#ifndef PENSTOCK_TESTS_RELIABILITY_CHAOS_CHAOS_BROKER_H_
#define PENSTOCK_TESTS_RELIABILITY_CHAOS_CHAOS_BROKER_H_

#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "tests/support/broker_process.h"
#include "tests/support/reserved_port.h"

namespace penstock::chaos {

// The real broker on one data folder and one port of this machine, from one life to the next.
class ChaosBroker {
 public:
  // `options`: further flags.
  ChaosBroker(std::string data_dir, std::vector<std::string> options);

  // Internal: it did not start, and why.
  absl::Status Start();
  // SIGKILL or SIGTERM; waits for the end. False: it ended otherwise than it should.
  bool End(int signal_number);
  void Signal(int signal_number) { process_->Signal(signal_number); }

  bool up() const { return up_; }
  int Wait() { return process_->Wait(); }
  bool running() const { return process_ != nullptr && process_->running(); }
  int port() const { return port_.number(); }
  // Of this life; 0: the options name no HTTP address.
  int http_port() const { return process_->http_port(); }
  pid_t pid() const { return process_->pid(); }
  std::string address() const { return port_.address(); }
  const std::string& data_dir() const { return data_dir_; }
  // Of this life.
  std::string output() const { return process_ == nullptr ? "" : process_->output(); }

 private:
  const std::string data_dir_;
  const std::vector<std::string> options_;
  testing::ReservedPort port_;
  bool up_ = false;
  std::unique_ptr<testing::BrokerProcess> process_;
};

}  // namespace penstock::chaos

#endif  // PENSTOCK_TESTS_RELIABILITY_CHAOS_CHAOS_BROKER_H_
