// penstock-worker: handles tasks with plug-ins, commands and HTTP endpoints.

#include <signal.h>
#include <sys/wait.h>
#include <sysexits.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>

#include "common/cgroup/limits.h"
#include "common/config/loader.h"
#include "common/grpc/grpc_log.h"
#include "common/hangup.h"
#include "common/lock_checks.h"
#include "common/logging.h"
#include "common/profiling/routes.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/version.h"
#include "worker/daemon/daemon_options.h"
#include "worker/daemon/launcher.h"
#include "worker/daemon/plugin_host.h"
#include "worker/daemon/program.h"
#include "worker/daemon/push/handler.h"
#include "worker/daemon/run_directory.h"
#include "worker/monitoring/routes.h"
#include "worker/worker.h"

namespace {

// The first process of a container inherits every orphan there (of a plug-in, of `docker exec`) and has to take in what
// ends, or it stays as a zombie. Beside its own work it cannot: it would take exit codes that others wait for.
//
// So if this process is the first one, it makes a child, in which this function returns, and stays behind: it passes
// signals on, takes in orphans, and ends as the child does. Call it before there are threads.
void LeaveFirstProcess() {
  if (getpid() != 1) return;
  sigset_t all, before;
  sigfillset(&all);
  sigprocmask(SIG_SETMASK, &all, &before);
  const pid_t worker = fork();
  if (worker <= 0) {  // without a process to spare it works as it is
    // A terminal's signals go to its foreground group: the worker gets them from here, and once.
    if (worker == 0) setpgid(0, 0);
    sigprocmask(SIG_SETMASK, &before, nullptr);
    return;
  }
  while (true) {
    const int number = sigwaitinfo(&all, nullptr);
    if (number > 0 && number != SIGCHLD) kill(worker, number);
    int status;
    pid_t ended;
    while ((ended = waitpid(-1, &status, WNOHANG)) > 0) {
      // The kernel kills what is left in the container.
      if (ended == worker) _exit(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    }
  }
}

// Undoes what the parent process may have passed on.
void ResetSignals() {
  signal(SIGCHLD, SIG_DFL);  // if it is ignored, exit codes are lost
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  // A command may exit without reading its payload. Unlike SIG_IGN, a handler does not pass to what plug-ins execute.
  signal(SIGPIPE, [](int) {});
}

void CheckResources(const penstock::DaemonOptions& options) {
  const penstock::cgroup::Limits& limits = penstock::cgroup::ProcessLimits();
  const int concurrency = options.worker.concurrency;
  penstock::LogFor("worker").debug("resources cpus={}", limits.cpus);
  if (!limits.memory_bytes) return;
  for (const penstock::HandlerEntry& entry : options.handlers) {
    const int slots =
        entry.options.max_concurrency > 0 ? std::min(entry.options.max_concurrency, concurrency) : concurrency;
    if (entry.command.memory_max <= *limits.memory_bytes / static_cast<uint64_t>(slots)) continue;
    penstock::LogFor("worker").warn(
        "concurrent programs may exceed the cgroup's memory limit; lower memory_max or the concurrency type={} "
        "slots={} memory_max={} memory_limit={}",
        entry.type, slots, entry.command.memory_max, *limits.memory_bytes);
  }
}

bool RunsPrograms(const penstock::HandlerEntry& entry) {
  return entry.http ? !entry.http->token_command.empty() : entry.plugin.empty();
}

void PrepareTaskDirectories(const penstock::DaemonOptions& options) {
  const auto only_pushes = [](const penstock::HandlerEntry& entry) { return entry.http && !RunsPrograms(entry); };
  if (std::all_of(options.handlers.begin(), options.handlers.end(), only_pushes)) return;
  if (const int removed = penstock::RemoveLeftRunFolders(); removed > 0) {
    penstock::LogFor("worker").info("removed temporary directories left by killed workers folders={}", removed);
  }
  if (const std::string directory = penstock::TaskFileDirectory(); penstock::IsInMemory(directory)) {
    penstock::LogFor("worker").warn(
        "task files will use memory; set TMPDIR to a directory on a disk, or mount one at /var/tmp directory={}",
        directory);
  }
}

bool RaiseFileLimit(const penstock::DaemonOptions& options, bool has_commands) {
  int programs = has_commands ? options.worker.concurrency : 0;
  for (const penstock::HandlerEntry& entry : options.handlers) {
    // With its idle connections, an HTTP client needs up to twice the descriptors of a program.
    if (entry.http) programs += 2 * options.worker.concurrency;
  }
  return programs == 0 || penstock::AllowPrograms(programs);
}

absl::Status Register(const penstock::HandlerEntry& entry, penstock::Worker* worker) {
  if (!entry.plugin.empty()) return penstock::LoadPlugin(entry.plugin, entry.options_json, entry.options, worker);
  penstock::RawHandler handler;
  if (entry.http) {
    ASSIGN_OR_RETURN(handler, penstock::push::MakeHandler(*entry.http));
  } else {
    handler = [command = entry.command](penstock::TaskContext& context, std::string_view payload) {
      return penstock::RunCommand(command, context, payload);
    };
  }
  worker->RegisterRaw(entry.type, std::move(handler), entry.options);
  return absl::OkStatus();
}

}  // namespace

int main(int argc, char** argv) {
  ResetSignals();
  LeaveFirstProcess();  // before the check of plug-ins loads them: they may start threads
  penstock::TurnOffLockChecks();
  penstock::Environment environment = penstock::ReadEnvironment();
  if (environment["PENSTOCK_TOKEN_FILE"].empty()) environment.erase("PENSTOCK_TOKEN_FILE");  // empty means unset
  penstock::DaemonOptions options;
  penstock::OptionSet set;
  penstock::DeclareOptions(&options, &set);
  const penstock::ProgramText program = {"penstock-worker", penstock::kVersion,
                                         "Process tasks from a Penstock broker with plug-ins, commands and HTTP push.",
                                         "  penstock-worker --config worker.yaml\n"
                                         "  penstock-worker --config worker.yaml --check-config"};
  if (auto code = penstock::LoadOptions(
          program, argc, argv, environment,
          [&] {
            penstock::ConfigErrors errors = options.Validate();
            return errors.empty() ? penstock::CheckHandlers(options.handlers) : errors;
          },
          &set, std::cout, std::cerr)) {
    return *code;
  }
  auto fail = [](const absl::Status& status) {
    std::cerr << "penstock-worker: " << status.message() << "\n";
    // A service manager restarts the worker until the broker is upgraded.
    return penstock::IsBrokerOlder(status) ? EX_TEMPFAIL : penstock::kExitConfig;
  };
  const bool has_commands = std::any_of(options.handlers.begin(), options.handlers.end(), RunsPrograms);
  if (has_commands) penstock::StartLauncher().IgnoreError();  // the first program tries again
  if (absl::Status status = penstock::SetUpLogging(options.log); !status.ok()) return fail(status);
  penstock::HandleHangups(options.log);
  CheckResources(options);
  // After the launcher, whose programs keep the limit that this process was started with.
  if (!RaiseFileLimit(options, has_commands)) {
    penstock::LogFor("worker").warn(
        "the open file limit is too low for this concurrency; lower concurrency, or raise ulimit -n or LimitNOFILE "
        "concurrency={}",
        options.worker.concurrency);
  }
  PrepareTaskDirectories(options);
  // The worker says itself why it is not connected.
  penstock::LogForGrpc(spdlog::level::debug);
  // Before plug-ins initialize, so that heap profiles include their memory.
  auto profiles = penstock::profiling::SetUpRoutes(options.profiling, "profiling");
  penstock::WorkerOptions worker_options = options.worker;
  worker_options.durable_steps = false;  // programs and plug-ins cannot resume from stored steps
  penstock::Worker worker(std::move(worker_options));
  for (const penstock::HandlerEntry& entry : options.handlers) {
    if (absl::Status status = Register(entry, &worker); !status.ok()) return fail(status);
  }
  std::unique_ptr<penstock::MetricsServer> http;
  if (!options.health_address.empty()) {
    auto server = penstock::monitoring::Serve(worker, options.health_address, std::move(profiles));
    if (!server.ok()) return fail(server.status());
    http = *std::move(server);
  }
  const absl::Status status = worker.RunAsMain();
  if (absl::IsAborted(status)) {
    std::cerr << "penstock-worker: " << status.message() << "\n";
    // Stuck handlers still run, so static destructors could crash or hang.
    penstock::LogFor("worker").flush();
    _exit(EX_SOFTWARE);
  }
  return status.ok() ? 0 : fail(status);
}
