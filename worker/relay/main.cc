// penstock-relay: creates tasks from outbox tables and message brokers, and publishes tasks to message brokers.

#include <signal.h>
#include <sysexits.h>
#include <unistd.h>

#include <iostream>

#include "common/config/loader.h"
#include "common/grpc/grpc_log.h"
#include "common/hangup.h"
#include "common/lock_checks.h"
#include "common/service_manager.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/version.h"
#include "worker/relay/monitoring.h"
#include "worker/relay/relay.h"
#include "worker/relay/schema_command.h"

namespace penstock::relay {
namespace {

// Call before any thread starts.
sigset_t BlockStopSignals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGTERM);
  sigaddset(&signals, SIGINT);
  sigprocmask(SIG_SETMASK, &signals, nullptr);
  return signals;
}

absl::Status RunUntilSignal(const RelayOptions& options, const sigset_t& signals) {
  RETURN_IF_ERROR(SetUpLogging(options.log));
  HandleHangups(options.log);
  LogForGrpc(spdlog::level::debug);
  Relay relay(options);
  RETURN_IF_ERROR(relay.Init());
  std::unique_ptr<MetricsServer> http;
  if (!options.health_address.empty()) {
    ASSIGN_OR_RETURN(http, ServeMonitoring(relay, options.health_address));
  }
  relay.Start([] { kill(getpid(), SIGTERM); });
  LogFor("relay").info("started sources={} handlers={}", options.sources.size(), options.handlers.size());
  NotifyServiceManager("READY=1");
  int number = 0;
  sigwait(&signals, &number);
  LogFor("relay").info("stopping");
  NotifyServiceManager("STOPPING=1");
  return relay.Stop();
}

int RunRelayProgram(int argc, char** argv) {
  signal(SIGPIPE, SIG_IGN);
  const sigset_t signals = BlockStopSignals();
  TurnOffLockChecks();
  Environment environment = ReadEnvironment();
  if (environment["PENSTOCK_TOKEN_FILE"].empty()) environment.erase("PENSTOCK_TOKEN_FILE");  // empty means unset
  RelayOptions options;
  OptionSet set;
  options.Declare(&set);
  const ProgramText program = {"penstock-relay", kVersion,
                               "Connect a Penstock broker to outbox tables, Kafka, Redis and RabbitMQ.",
                               "  penstock-relay --config relay.yaml\n"
                               "  penstock-relay --config relay.yaml --check-config\n"
                               "  penstock-relay schema postgres|mysql|sqlite [--table NAME]"};
  const auto validate = [&] { return options.Validate(); };
  if (auto code = LoadOptions(program, argc, argv, environment, validate, &set, std::cout, std::cerr)) return *code;
  const absl::Status status = RunUntilSignal(options, signals);
  if (status.ok()) return 0;
  std::cerr << "penstock-relay: " << status.message() << "\n";
  if (IsBrokerOlder(status)) return EX_TEMPFAIL;  // a service manager restarts it
  if (!absl::IsAborted(status)) return kExitConfig;
  // Stuck handlers still run, so static destructors could crash or hang.
  LogFor("relay").flush();
  _exit(EX_SOFTWARE);
}

}  // namespace
}  // namespace penstock::relay

int main(int argc, char** argv) {
  if (argc > 1 && std::string_view(argv[1]) == "schema") {
    return penstock::relay::RunSchemaCommand(std::vector<std::string_view>(argv + 2, argv + argc));
  }
  return penstock::relay::RunRelayProgram(argc, argv);
}
