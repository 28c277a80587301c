#ifndef PENSTOCK_BROKER_RPC_STREAM_SEAT_H_
#define PENSTOCK_BROKER_RPC_STREAM_SEAT_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "broker/api/command_poster.h"
#include "broker/api/router.h"
#include "common/status.h"

namespace penstock::broker {

// The partition that a stream both ways works on. Where there are several, the stream's first request tells which, and
// its owner asks for nothing of it before.
class StreamSeat {
 public:
  // `holds_back`: the stream's commands count against ApiContext::held_back.
  StreamSeat(Api& front, std::shared_ptr<const Pass> pass, CommandPoster::Owner& owner, bool holds_back)
      : front_(front), pass_(std::move(pass)), owner_(owner), holds_back_(holds_back) {}

  // Null: there is one partition.
  Router* router() const { return front_.context.limits.placement.partitions() > 1 ? front_.router : nullptr; }

  // From now on a stopping broker ends the stream.
  void Enter(const std::shared_ptr<OpenCall>& stream) {
    if (router() != nullptr) return front_.router->calls.Add(stream, pass_);
    Sit(front_, stream);
  }
  // NotLeader: another broker leads that partition. REQUIRES: there is a router, and the seat is not taken.
  absl::Status Take(uint8_t partition, const std::shared_ptr<OpenCall>& stream) {
    Api& api = front_.router->api(partition);
    RETURN_IF_ERROR(api.cluster->Refusal());
    Sit(api, stream);
    return absl::OkStatus();
  }
  void Leave(const OpenCall* stream) {
    if (router() != nullptr) front_.router->calls.Remove(stream);
    if (taken()) context_->calls.Remove(stream);
  }

  bool taken() const { return context_ != nullptr; }
  ApiContext& context() const { return *context_; }
  CommandPoster& poster() { return *poster_; }
  Api& front() const { return front_; }
  std::shared_ptr<const std::string> principal() const { return PrincipalOf(pass_); }
  const Pass* pass() const { return pass_.get(); }

 private:
  void Sit(Api& api, const std::shared_ptr<OpenCall>& stream) {
    context_ = &api.context;
    poster_.emplace(context_->door, owner_, holds_back_ ? &context_->held_back : nullptr);
    context_->calls.Add(stream, pass_);
  }

  Api& front_;
  const std::shared_ptr<const Pass> pass_;
  CommandPoster::Owner& owner_;
  const bool holds_back_;
  ApiContext* context_ = nullptr;
  std::optional<CommandPoster> poster_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_STREAM_SEAT_H_
