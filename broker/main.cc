// penstock-broker: options, signals, a Server, and nothing that a test would miss.

#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>

#include <iostream>
#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "broker/allocator.h"
#include "broker/dev_main.h"
#include "broker/kubernetes/node_zone.h"
#include "broker/kubernetes/rollout_controller.h"
#include "broker/offline/active_directory.h"
#include "broker/offline_main.h"
#include "broker/oidc/backend.h"
#include "broker/oidc/key_store.h"
#include "broker/options/memory_defaults.h"
#include "broker/options/options.h"
#include "broker/rpc/grpc_process.h"
#include "broker/server/server.h"
#include "common/cgroup/limits.h"
#include "common/config/loader.h"
#include "common/grpc/grpc_log.h"
#include "common/hangup.h"
#include "common/lock_checks.h"
#include "common/logging.h"
#include "common/profiling/heap_profiler.h"
#include "common/service_manager.h"
#include "common/text.h"
#include "common/version.h"
#include "fmt/format.h"

int main(int argc, char** argv) {
  penstock::TurnOffLockChecks();
  penstock::broker::oidc::ProcessBackend() = penstock::broker::oidc::LinkedBackend();
  if (argc > 1 && std::string(argv[1]) == "--kubernetes-rollout") {
    return penstock::broker::kubernetes::RunRolloutController({argv + 2, argv + argc});
  }
  using penstock::broker::Server;
  penstock::broker::BrokerOptions options;
  penstock::OptionSet set;
  penstock::broker::DeclareOptions(&options, &set);
  penstock::broker::OfflineFlags offline;
  penstock::broker::DevFlags dev;
  std::vector<penstock::ProgramFlag> flags = penstock::broker::DeclareDevFlags(&dev);
  for (penstock::ProgramFlag& flag : penstock::broker::DeclareOfflineFlags(&offline)) flags.push_back(std::move(flag));
  std::string node;
  flags.push_back({"--kubernetes-node", "NAME", "In a pod, read cluster.zone from this node's label", nullptr, &node});
  const penstock::ProgramText program = {
      "penstock-broker",
      penstock::kVersion,
      "Run the Penstock broker, which stores tasks durably and dispatches them to workers.",
      "  penstock-broker                                   listen on 127.0.0.1:7420, data in ./penstock-data\n"
      "  penstock-broker --data-dir /var/lib/penstock      use another data directory\n"
      "  penstock-broker --config broker.yaml --check-config\n"
      "  penstock-broker --data-dir /var/lib/penstock --verify\n"
      "  penstock-broker --restore /backup/penstock/default --data-dir /var/lib/penstock-new\n"
      "  penstock-broker --data-dir /var/lib/penstock --repair --to /var/lib/penstock-saved\n"
      "  penstock-broker --data-dir /backup/copy --paused-fork     inspect the data read-only\n"
      "  penstock-broker --dev                             for tests: in memory, on a free port",
      std::move(flags),
      [&options] { return options.Warnings(); },
      {"data_dir", "grpc.address", "web.address", "http.address"}};
  const penstock::cgroup::Limits& limits = penstock::cgroup::ProcessLimits();
  const auto validate = [&] {
    if (limits.memory_bytes) penstock::broker::FitMemoryDefaults(*limits.memory_bytes, set, &options);
    return options.Validate();
  };
  if (auto code = penstock::LoadOptions(program, argc, argv, penstock::ReadEnvironment(), validate, &set, std::cout,
                                        std::cerr)) {
    return *code;
  }
  if (absl::Status status = penstock::broker::PrepareDev(dev, set, &options); !status.ok()) {
    std::cerr << "penstock-broker: " << status.message() << "\n";
    return penstock::kExitConfig;
  }
  // A program that only prints a report says nothing beside it, unless something is wrong.
  if (penstock::broker::IsOffline(offline)) options.log.level = "warn";
  if (absl::Status status = penstock::SetUpLogging(options.log); !status.ok()) {
    std::cerr << "penstock-broker: " << status.message() << "\n";
    return penstock::kExitConfig;
  }
  if (auto code = penstock::broker::RunOffline(offline, options, std::cout, std::cerr)) return *code;
  penstock::HandleHangups(options.log);
  // As many files as the system allows: the limit that programs start with is for those that use select().
  rlimit files{};
  if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
    files.rlim_cur = files.rlim_max;
    setrlimit(RLIMIT_NOFILE, &files);
  }
  // Every thread inherits the mask; one waits for the signals.
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGUSR1);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  signal(SIGPIPE, SIG_IGN);

  if (!node.empty()) options.cluster.zone = penstock::broker::kubernetes::ZoneOfNode(node);
  // Before recovery, so that heap profiles include its memory. The HTTP server repeats the call and logs a failure.
  if (options.http.profiling) penstock::profiling::StartHeapSampling().IgnoreError();
  penstock::LogForGrpc(spdlog::level::warn);
  const penstock::broker::GrpcProcess grpc_process;
  if (dev.dev) return penstock::broker::RunDev(dev, options, signals, std::cout);
  penstock::LogFor("server").info("resources cpus={} memory_budget={}", limits.cpus, options.grpc.memory_max);
  if (penstock::broker::FitAllocatorTo != nullptr) {
    if (const absl::Status status = penstock::broker::FitAllocatorTo(options.grpc.memory_max); !status.ok()) {
      penstock::LogFor("server").error("cannot configure the allocator error=\"{}\"", status.ToString());
    }
  }
  if (limits.memory_bytes && options.grpc.memory_max > *limits.memory_bytes) {
    penstock::LogFor("server").warn(
        "limits.memory exceeds the cgroup's memory limit, so the kernel may kill the broker; raise that limit, or "
        "lower limits.memory memory_limit={}",
        *limits.memory_bytes);
  }
  auto server = [&]() -> absl::StatusOr<std::unique_ptr<Server>> {
    if (offline.paused_fork) return Server::StartPausedFork(options);
    if (absl::Status status = penstock::broker::CheckActive(options.data_dir); !status.ok()) return status;
    penstock::broker::oidc::SetKeyDirectory(options.data_dir);
    return Server::Start(options);
  }();
  if (!server.ok()) {
    const std::string reason = fmt::format("cannot start: {}", penstock::ToStd(server.status().message()));
    penstock::LogFor("server").critical("{}", reason);
    penstock::TellServiceManagerWhy(reason);
    return penstock::broker::ExitCodeOf(server.status());
  }
  std::thread([&signals, &server] {
    int signal_number = 0;
    while (sigwait(&signals, &signal_number) != 0 || signal_number == SIGUSR1) {
      (*server)->ScrubNow();
    }
    penstock::LogFor("server").info("signal {}", signal_number);
    (*server)->RequestStop();
    // A second signal does not wait for anything.
    while (sigwait(&signals, &signal_number) != 0 || signal_number == SIGUSR1) {
    }
    penstock::LogFor("server").warn("signal {} received again: exiting immediately", signal_number);
    _exit(128 + signal_number);
  }).detach();
  penstock::NotifyServiceManager("READY=1");
  const absl::Status failure = (*server)->Wait();
  penstock::NotifyServiceManager("STOPPING=1");
  (*server)->Stop();
  if (!failure.ok()) {
    const bool damaged = absl::IsDataLoss(failure);
    const std::string reason = fmt::format("the storage failed: {}", penstock::ToStd(failure.message()));
    penstock::LogFor("server").critical("{}{}", reason, damaged ? "" : "; restart the broker");
    penstock::TellServiceManagerWhy(reason);
    return damaged ? penstock::broker::ExitCodeOf(failure) : penstock::broker::kExitStorage;
  }
  return 0;
}
