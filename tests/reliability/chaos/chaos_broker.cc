#include "tests/reliability/chaos/chaos_broker.h"

#include <signal.h>

#include <utility>

namespace penstock::chaos {

ChaosBroker::ChaosBroker(std::string data_dir, std::vector<std::string> options)
    : data_dir_(std::move(data_dir)), options_(std::move(options)) {}

absl::Status ChaosBroker::Start() {
  std::vector<std::string> flags = options_;
  flags.insert(flags.begin(), "--grpc.address=" + address());
  process_ = std::make_unique<testing::BrokerProcess>(data_dir_, flags);
  if (!process_->WaitUntilReady()) return absl::InternalError("the broker does not start:\n" + process_->output());
  up_ = true;
  return absl::OkStatus();
}

bool ChaosBroker::End(int signal_number) {
  up_ = false;
  process_->Signal(signal_number);
  process_->Signal(SIGCONT);  // it may stand
  return process_->Wait() == (signal_number == SIGKILL ? 128 + SIGKILL : 0);
}

}  // namespace penstock::chaos
