#include "broker/server/memory_broker.h"

#include <utility>

#include "common/logging.h"
#include "common/status.h"
#include "common/text.h"

namespace penstock::broker {

Now MemoryBroker::MovedClock::Read() const {
  const Now from = runs_ ? SystemClock().Read() : start_;
  MutexLock lock(mu_);
  return {from.wall + moved_, from.elapsed + moved_, moved_};
}

void MemoryBroker::MovedClock::Advance(absl::Duration by) {
  MutexLock lock(mu_);
  moved_ += by;
}

MemoryBroker::MemoryBroker(BrokerOptions options, bool time_runs) : options_(std::move(options)), clock_(time_runs) {
  for (std::string* address :
       {&options_.grpc.address, &options_.http.address, &options_.web.address, &options_.sqs.address}) {
    *address = ports_.Reserve(*address);
  }
}

absl::Status MemoryBroker::Start() {
  if (server_ != nullptr) return absl::OkStatus();
  auto started = Server::StartOn(options_, store_, clock_);
  // Most tests never use the SQS port, so losing it must not fail them.
  if (ToStd(started.status().message()).starts_with("sqs.address") && options_.sqs.address != requested_sqs_address_) {
    options_.sqs.address = ports_.Reserve(requested_sqs_address_);
    started = Server::StartOn(options_, store_, clock_);
    if (started.ok()) LogFor("server").warn("the SQS port is in use; the endpoint is now {}", (*started)->sqs_url());
  }
  RETURN_IF_ERROR(started.status());
  server_ = *std::move(started);
  const auto with_port = [](const std::string& address, int port) {
    return address.substr(0, address.rfind(':') + 1) + std::to_string(port);
  };
  options_.web.address = server_->web_port() == 0 ? "" : with_port(options_.WebAddress(), server_->web_port());
  if (server_->sqs_port() != 0) options_.sqs.address = with_port(options_.sqs.address, server_->sqs_port());
  options_.grpc.address = with_port(options_.grpc.address, server_->grpc_port());
  return absl::OkStatus();
}

void MemoryBroker::Stop() {
  if (server_ == nullptr) return;
  server_->Stop();
  server_.reset();
}

void MemoryBroker::Advance(absl::Duration by) {
  clock_.Advance(by);
  if (server_ != nullptr) server_->LookAtClock();
}

}  // namespace penstock::broker
