#ifndef PENSTOCK_BROKER_RPC_STREAMS_H_
#define PENSTOCK_BROKER_RPC_STREAMS_H_

// The bidirectional streaming methods of the API.

#include <cstdint>
#include <memory>
#include <optional>

#include "broker/api/methods.h"
#include "common/placement.h"
#include "grpcpp/support/byte_buffer.h"
#include "grpcpp/support/status.h"

namespace penstock::broker {

// The operations of grpc::ServerBidiReactor, with the same rules. Valid until StreamHandler::OnDone.
class StreamTransport {
 public:
  virtual void Read(grpc::ByteBuffer* request) = 0;
  // Like Read, for a peer that probably waits for a response first. See deferred_read.h. Close discards the read.
  virtual void ReadAfterWrite(grpc::ByteBuffer* request) = 0;
  virtual void Write(const grpc::ByteBuffer* response) = 0;
  virtual void Close(const grpc::Status& status) = 0;
  // Resets the stream, which completes a pending write. Close must follow. Call it without holding a lock.
  virtual void Cancel() = 0;
  virtual const Caller& caller() const = 0;

 protected:
  ~StreamTransport() = default;
};

// The reactions of grpc::ServerBidiReactor. A handler reads as soon as it is created, and owns itself until OnDone.
class StreamHandler {
 public:
  virtual ~StreamHandler() = default;
  virtual void OnReadDone(bool ok) = 0;
  virtual void OnWriteDone(bool ok) = 0;
  virtual void OnCancel() = 0;
  virtual void OnDone() = 0;
};

// Proxies streams to other brokers; broker/routing/ implements it. Any thread.
class StreamForwarder {
 public:
  // Streams are forwarded even if the client does not ask for it.
  virtual bool always_forwards() const = 0;
  // Null: no other broker is known to lead the partition.
  virtual StreamHandler* Forward(const Method& method, uint8_t partition, Caller caller,
                                 std::shared_ptr<const Pass> pass, StreamTransport& transport) = 0;
  // Whether the broker that has forwarded a stream belongs to this cluster.
  virtual absl::Status CheckSender(const Caller::PassedOn& passed_on) const = 0;

 protected:
  ~StreamForwarder() = default;
};

StreamHandler* StartEnqueueStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass);
StreamHandler* StartWorkStream(StreamTransport& transport, Api& api, std::shared_ptr<const Pass> pass);

// The partition that a stream's first request selects. Absent: every broker rejects the request.
std::optional<uint8_t> PartitionOfEnqueueStream(grpc::ByteBuffer first, const Placement& placement);
std::optional<uint8_t> PartitionOfWorkStream(grpc::ByteBuffer first, const Placement& placement);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_STREAMS_H_
