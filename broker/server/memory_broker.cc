#include "broker/server/memory_broker.h"

#include "common/status.h"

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

absl::Status MemoryBroker::Start() {
  if (server_ != nullptr) return absl::OkStatus();
  ASSIGN_OR_RETURN(server_, Server::StartOn(options_, store_, clock_));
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
