#ifndef PENSTOCK_TESTS_SUPPORT_BROKER_PROCESS_H_
#define PENSTOCK_TESTS_SUPPORT_BROKER_PROCESS_H_

#include <string>
#include <vector>

#include "absl/time/time.h"
#include "tests/support/process.h"

namespace penstock::testing {

// This build's penstock-broker, listening on loopback. The destructor kills it.
class BrokerProcess : public Process {
 public:
  // The broker takes any free gRPC port and has no monitoring port, unless `flags` sets their addresses.
  // `environment` holds additional variables as NAME=VALUE.
  explicit BrokerProcess(const std::string& data_dir, const std::vector<std::string>& flags = {},
                         const std::vector<std::string>& environment = {});

  // Returns false if the broker exits, or the timeout expires, before it listens.
  [[nodiscard]] bool WaitUntilReady(absl::Duration timeout = absl::InfiniteDuration());

  // The ports are 0 until WaitUntilReady has succeeded.
  int port() const { return port_; }
  int http_port() const { return http_port_; }
  std::string address() const { return "127.0.0.1:" + std::to_string(port_); }

 private:
  int port_ = 0;
  int http_port_ = 0;
};

// The command line for a run that does not serve, such as --verify.
std::vector<std::string> BrokerCommand(const std::vector<std::string>& arguments,
                                       const std::vector<std::string>& environment);

}  // namespace penstock::testing

#endif  // PENSTOCK_TESTS_SUPPORT_BROKER_PROCESS_H_
