#include "tests/reliability/chaos/chaos_broker.h"

#include <signal.h>

#include <utility>

#include "absl/time/clock.h"

namespace penstock::chaos {
namespace {

constexpr int kPortTaken = 69;  // the broker's exit code
constexpr int kTries = 100;

}  // namespace

ChaosBroker::ChaosBroker(std::string data_dir, std::vector<std::string> options)
    : data_dir_(std::move(data_dir)), options_(std::move(options)) {}

absl::Status ChaosBroker::Start() {
  std::vector<std::string> flags = options_;
  flags.insert(flags.begin(), "--grpc.address=" + address());
  for (int i = 0; i < kTries; ++i) {
    process_ = std::make_unique<testing::BrokerProcess>(data_dir_, flags);
    if (process_->WaitUntilReady()) {
      port_ = process_->port();
      up_ = true;
      return absl::OkStatus();
    }
    // Whoever else on this machine got the port for a moment gives it back.
    if (port_ == 0 || process_->Wait() != kPortTaken) break;
    absl::SleepFor(absl::Milliseconds(100));
  }
  return absl::InternalError("the broker does not start:\n" + process_->output());
}

bool ChaosBroker::End(int signal_number) {
  up_ = false;
  process_->Signal(signal_number);
  process_->Signal(SIGCONT);  // it may stand
  return process_->Wait() == (signal_number == SIGKILL ? 128 + SIGKILL : 0);
}

}  // namespace penstock::chaos
