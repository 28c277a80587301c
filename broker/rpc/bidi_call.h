#ifndef PENSTOCK_BROKER_RPC_BIDI_CALL_H_
#define PENSTOCK_BROKER_RPC_BIDI_CALL_H_

#include "broker/rpc/deferred_read.h"
#include "broker/rpc/streams.h"
#include "grpcpp/server_context.h"
#include "grpcpp/support/server_callback.h"

namespace penstock::broker {

using ByteStream = grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>;

struct BidiMethod {
  const Method& method;
  decltype(&StartWorkStream) start;
  decltype(&PartitionOfWorkStream) partition_of;
};

// Authorizes a bidirectional stream, then serves it here, forwards it to its partition's leader, or rejects it. The
// reactor owns itself. `forwarder` is null on a standalone broker.
ByteStream* StartBidiCall(const BidiMethod& method, Api& api, StreamForwarder* forwarder, Caller caller,
                          grpc::CallbackServerContext& context, DeferredReadTimer& timer);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_BIDI_CALL_H_
