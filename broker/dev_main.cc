#include "broker/dev_main.h"

#include <unistd.h>

#include <memory>
#include <ostream>
#include <thread>

#include "broker/api/fields.h"
#include "broker/server/memory_broker.h"
#include "common/grpc/grpc_time.h"
#include "common/grpc/status_grpc.h"
#include "common/logging.h"
#include "common/mutex.h"
#include "common/text.h"
#include "grpcpp/server.h"
#include "grpcpp/server_builder.h"
#include "penstock/v1/dev_service.grpc.pb.h"

namespace penstock::broker {
namespace {

constexpr Span kAdvanceMax = Span{100} * 365 * 24 * 3600 * 1'000'000;  // 100 years

// Its calls block, while the broker goes and comes. So it is a server with threads of its own, not one of callbacks.
class DevControl : public v1::DevService::Service {
 public:
  explicit DevControl(MemoryBroker* broker) : broker_(broker) {}

  grpc::Status AdvanceClock(grpc::ServerContext*, const v1::AdvanceClockRequest* request,
                            v1::AdvanceClockResponse* response) override {
    Span by = 0;
    const absl::Status status = ReadSpan(FieldPath("by"), request->has_by(), request->by(), 0, kAdvanceMax, &by);
    if (!status.ok()) return ToGrpc(status);
    MutexLock lock(mu_);
    if (!broker_->runs())
      return ToGrpc(absl::FailedPreconditionError("the broker was stopped; call StartBroker first"));
    broker_->Advance(absl::Microseconds(by));
    SetTimestamp(ToMicros(broker_->now()), response->mutable_time());
    return grpc::Status::OK;
  }

  grpc::Status StopBroker(grpc::ServerContext*, const v1::StopBrokerRequest*, v1::StopBrokerResponse*) override {
    MutexLock lock(mu_);
    broker_->Stop();
    return grpc::Status::OK;
  }

  grpc::Status StartBroker(grpc::ServerContext*, const v1::StartBrokerRequest*, v1::StartBrokerResponse*) override {
    MutexLock lock(mu_);
    return ToGrpc(broker_->Start());
  }

 private:
  Mutex mu_;
  MemoryBroker* const broker_;
};

}  // namespace

std::vector<ProgramFlag> DeclareDevFlags(DevFlags* out) {
  return {{"--dev", "",
           "Run in development mode: keep all data in memory, listen on a free port, and print the address. Tests can "
           "use DevService to advance the clock and simulate downtime.",
           &out->dev},
          {"--still-clock", "", "With --dev: freeze the clock, so that only DevService.AdvanceClock moves it.",
           &out->still_clock},
          {"--until-input-ends", "",
           "With --dev: exit when standard input closes, for example when the parent process exits.",
           &out->until_input_ends}};
}

absl::Status PrepareDev(const DevFlags& flags, const OptionSet& set, BrokerOptions* options) {
  if (!flags.dev) {
    if (flags.still_clock) return absl::InvalidArgumentError("--still-clock requires --dev");
    if (flags.until_input_ends) return absl::InvalidArgumentError("--until-input-ends requires --dev");
    return absl::OkStatus();
  }
  const auto is_default = [&](const char* path) { return set.Find(path)->origin() == Option::kDefault; };
  if (options->http.profiling && is_default("http.address")) {
    return absl::InvalidArgumentError("http.profiling: --dev opens no metrics port by default; set http.address");
  }
  if (is_default("grpc.address")) options->grpc.address = "127.0.0.1:0";
  if (is_default("http.address")) options->http.address = "";
  if (is_default("sqs.address")) options->sqs.address = "127.0.0.1:0";
  if (is_default("log.level")) options->log.level = "warn";
  return absl::OkStatus();
}

int RunDev(const DevFlags& flags, const BrokerOptions& options, const sigset_t& signals, std::ostream& out) {
  MemoryBroker broker(options, !flags.still_clock);
  if (const absl::Status status = broker.Start(); !status.ok()) {
    LogFor("server").critical("cannot start: {}", ToStd(status.message()));
    return ExitCodeOf(status);
  }
  const std::string web_url = broker.web_url();
  const std::string sqs_url = broker.sqs_url();
  DevControl control(&broker);
  int control_port = 0;
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &control_port);
  builder.RegisterService(&control);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  if (server == nullptr || control_port == 0) {
    LogFor("server").critical("cannot start: no free port on 127.0.0.1 for DevService");
    return kExitUnavailable;
  }
  // As variables, so that a shell and a library read them alike.
  out << "PENSTOCK_ENDPOINT=" << broker.address() << "\nPENSTOCK_DEV_ENDPOINT=127.0.0.1:" << control_port << "\n";
  if (!web_url.empty()) out << "PENSTOCK_WEB=" << web_url << "\n";
  if (!sqs_url.empty()) out << "PENSTOCK_SQS=" << sqs_url << "\n";
  out.flush();
  if (flags.until_input_ends) {
    std::thread([] {
      char ignored[256];
      while (read(STDIN_FILENO, ignored, sizeof(ignored)) > 0) {
      }
      kill(getpid(), SIGTERM);
    }).detach();
  }
  int signal_number = 0;
  while (sigwait(&signals, &signal_number) != 0 || signal_number == SIGUSR1) {
  }
  server->Shutdown(GrpcDeadline(absl::ZeroDuration()));
  broker.Stop();
  return 0;
}

}  // namespace penstock::broker
