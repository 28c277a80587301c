#include "tests/reliability/overload/slow_broker.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>

#include "absl/status/status.h"
#include "absl/time/clock.h"
#include "fmt/format.h"
#include "tests/support/project_paths.h"

namespace penstock::overload {
namespace {

uint64_t ResidentBytes(pid_t pid) {
  uint64_t pages = 0;
  std::ifstream(fmt::format("/proc/{}/statm", pid)) >> pages >> pages;
  return pages * static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
}

}  // namespace

SlowBroker::SlowBroker(const Disk& disk)
    : process_(folder_ / "data",
               {"--log.level", "warn,server=info", "--limits.memory", fmt::format("{}MiB", kMemoryLimit >> 20),
                "--storage.block-cache", "64MiB", "--storage.memtables", "32MiB"},
               {"LD_PRELOAD=" + BuildPath("tests/libpenstock_slow_disk_shim.so"),
                fmt::format("PENSTOCK_SLOW_SYNC_US={}", absl::ToInt64Microseconds(disk.sync)),
                fmt::format("PENSTOCK_SLOW_BYTES_PER_SECOND={}", disk.bytes_per_second),
                "PENSTOCK_SLOW_DELAYS=" + folder_ / "delays"}) {}

absl::StatusOr<std::unique_ptr<SlowBroker>> SlowBroker::Start(const Disk& disk) {
  auto broker = std::unique_ptr<SlowBroker>(new SlowBroker(disk));
  if (!broker->process_.WaitUntilReady()) return absl::InternalError("the broker does not start:\n" + broker->output());
  broker->watcher_ = std::thread([watched = broker.get()] {
    for (; !watched->stop_; absl::SleepFor(absl::Milliseconds(20))) {
      watched->memory_max_ = std::max(watched->memory_max_.load(), ResidentBytes(watched->process_.pid()));
    }
  });
  return broker;
}

absl::Duration SlowBroker::DiskTime() const {
  std::ifstream delays(folder_ / "delays");
  absl::Duration sum;
  for (int64_t micros = 0; delays >> micros;) sum += absl::Microseconds(micros);
  return sum;
}

SlowBroker::~SlowBroker() {
  stop_ = true;
  if (watcher_.joinable()) watcher_.join();
}

}  // namespace penstock::overload
