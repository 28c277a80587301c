#include "tests/support/broker_process.h"

#include "tests/support/project_paths.h"

namespace penstock::testing {
namespace {

// The last occurrence of a flag wins.
std::vector<std::string> WithDefaults(const std::string& data_dir, std::vector<std::string> flags) {
  flags.insert(flags.begin(), {"--data-dir", data_dir, "--grpc.address", "127.0.0.1:0", "--http.address", ""});
  return flags;
}

int NumberAfter(const std::string& key, const std::string& line) {
  return std::stoi(line.substr(line.find(key)).substr(key.size()));
}

}  // namespace

std::vector<std::string> BrokerCommand(const std::vector<std::string>& arguments,
                                       const std::vector<std::string>& environment) {
  std::vector<std::string> command = environment;
  if (!command.empty()) command.insert(command.begin(), "env");
  command.push_back(BuildPath("bin/penstock-broker"));
  command.insert(command.end(), arguments.begin(), arguments.end());
  return command;
}

BrokerProcess::BrokerProcess(const std::string& data_dir, const std::vector<std::string>& flags,
                             const std::vector<std::string>& environment)
    : Process(BrokerCommand(WithDefaults(data_dir, flags), environment)) {}

bool BrokerProcess::WaitUntilReady(absl::Duration timeout) {
  const std::string line = WaitForLine("ready grpc=", timeout);
  if (line.empty()) return false;
  port_ = NumberAfter(" grpc=", line);
  http_port_ = NumberAfter(" http=", line);
  return true;
}

}  // namespace penstock::testing
