#include "tests/reliability/faults/faulty_broker.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <utility>

#include "fmt/format.h"
#include "tests/support/project_paths.h"

namespace penstock::broker {

using penstock::testing::FaultPlan;
using penstock::testing::NewName;
using penstock::testing::TrackedFile;

FaultPlanFile::FaultPlanFile(std::string path) : path_(std::move(path)) {
  std::filesystem::create_directory(penstock::testing::ReplacedFolder(path_));
  const int fd = open(path_.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (fd < 0 || ftruncate(fd, sizeof(FaultPlan)) != 0) std::abort();
  void* const mapped = mmap(nullptr, sizeof(FaultPlan), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
  close(fd);
  if (mapped == MAP_FAILED) std::abort();
  plan_ = static_cast<FaultPlan*>(mapped);  // zeros are a plan without faults
}

FaultPlanFile::~FaultPlanFile() { munmap(plan_, sizeof(FaultPlan)); }

void FaultPlanFile::LoseUnsynced(const std::string& folder, uint64_t seed) {
  for (const TrackedFile& file : plan_->files) {
    if (file.name[0] == 0) continue;
    const std::string path = folder + "/" + file.name;
    std::error_code error;
    const uint64_t size = std::filesystem::file_size(path, error);
    if (error || size <= file.synced) continue;
    // All of the tail, half of it, or none.
    const uint64_t kept = (size - file.synced) * (seed % 3) / 2;
    seed = seed * 6364136223846793005u + 1442695040888963407u;
    std::filesystem::resize_file(path, file.synced + (kept == size - file.synced ? 0 : kept), error);
  }
  std::vector<const NewName*> names;
  for (const NewName& given : plan_->names) {
    if (given.name[0] != 0) names.push_back(&given);
  }
  // Names change in order, so the last are undone.
  std::sort(names.begin(), names.end(), [](const NewName* a, const NewName* b) { return a->order > b->order; });
  if (const uint64_t draw = seed >> 32; draw % 2 == 0) names.resize(names.size() * (draw % 16) / 16);
  for (const NewName* given : names) {
    const std::string path = folder + "/" + given->name;
    std::error_code error;
    if (given->from[0] == 0) {
      std::filesystem::remove_all(path, error);
      continue;
    }
    std::filesystem::rename(path, folder + "/" + given->from, error);
    if (!given->replaces) continue;
    std::filesystem::rename(penstock::testing::ReplacedFile(path_, given->order), path, error);
  }
}

namespace {

// The environment variables that load the shim; none without a plan.
std::vector<std::string> Shim(FaultPlanFile* plan, const std::string& folder) {
  if (plan == nullptr) return {};
  return {fmt::format("{}={}", penstock::testing::kFaultPlanVariable, plan->path()),
          fmt::format("{}={}", penstock::testing::kFaultFolderVariable, folder),
          "LD_PRELOAD=" + BuildPath("tests/libpenstock_fault_shim.so")};
}

std::vector<std::string> WithFaultDefaults(std::vector<std::string> flags) {
  // A blocking gRPC client that makes no call takes 5 s to answer a server's goodbye.
  flags.insert(flags.begin(), {"--shutdown-grace=50ms", "--disk.watermark=0", "--sessions.grace=300ms",
                               "--sessions.reclaim-window=500ms"});
  return flags;
}

}  // namespace

FaultyBroker::FaultyBroker(const std::string& data_dir, const std::vector<std::string>& flags, FaultPlanFile* plan,
                           const std::string& folder)
    : process_(data_dir, WithFaultDefaults(flags), Shim(plan, folder)) {}

std::optional<int> FaultyBroker::WaitEnd() {
  if (process_.WaitUntilClosed(kPatience)) return process_.Wait();
  Kill();
  return std::nullopt;
}

std::optional<int> FaultyBroker::Stop() {
  process_.Signal(SIGTERM);
  return WaitEnd();
}

void FaultyBroker::Kill() {
  process_.Signal(SIGKILL);
  process_.Wait();
}

ProgramRun RunBroker(const std::vector<std::string>& arguments, FaultPlanFile* plan, const std::string& folder) {
  penstock::testing::Process process(penstock::testing::BrokerCommand(arguments, Shim(plan, folder)));
  ProgramRun run;
  if (!process.WaitUntilClosed(kPatience)) process.Signal(SIGABRT);
  run.code = process.Wait();
  run.output = process.output();
  return run;
}

}  // namespace penstock::broker
