#ifndef PENSTOCK_BROKER_CLUSTER_LINK_SERVER_H_
#define PENSTOCK_BROKER_CLUSTER_LINK_SERVER_H_

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "broker/cluster/wire.h"
#include "broker/rpc/guard/tls_files.h"
#include "broker/rpc/services.h"

namespace penstock::broker {

// The port on which a broker is reached by the others, for all its partitions. Any thread.
class LinkServer {
 public:
  using StreamId = uint64_t;
  using WritePiece = absl::FunctionRef<bool(const wire::CopyPiece&)>;
  // Of one partition. They are called on threads of gRPC, and only the last two may wait.
  struct Handlers {
    std::function<void(StreamId, wire::FromFollower)> on_message;
    std::function<void(StreamId)> on_end;
    std::function<absl::Status(const wire::CopyStoreRequest&, WritePiece)> send_store;
    std::function<absl::Status(const wire::DiscardRequest&, wire::DiscardResponse*)> approve_discard;
  };
  // For the calls that brokers pass on to each other.
  struct PassedOn {
    template <class Request>
    using Add = std::function<void(const Request&, std::function<void(const absl::Status&)> done)>;
    ApiServices api;
    Add<wire::AuditEntry> add_audit_entry;
    Add<wire::Coolings> add_coolings;
    Add<wire::Revocations> add_revocations;
    size_t buffer_bytes = 512 << 20;  // limits the requests that gRPC has received and the broker has not read
  };

  // With a certificate, callers have to show one too. Unavailable: the address cannot be listened on.
  static absl::StatusOr<std::unique_ptr<LinkServer>> Start(const std::string& address, const TlsOptions& tls,
                                                           PassedOn passed_on);
  // Ends all calls, and waits for that.
  virtual ~LinkServer() = default;

  virtual int port() const = 0;
  // Calls about the partition are refused but between these two. Detach ends them, and waits for the handlers.
  virtual void Attach(uint8_t partition, Handlers handlers) = 0;
  virtual void Detach(uint8_t partition) = 0;
  // Does nothing if the stream has ended.
  virtual void Send(StreamId stream, wire::FromLeader message) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CLUSTER_LINK_SERVER_H_
