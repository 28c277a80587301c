#ifndef PENSTOCK_BROKER_RPC_STREAMS_H_
#define PENSTOCK_BROKER_RPC_STREAMS_H_

// The methods of the API that are streams both ways. Each begins one call, which lives until gRPC is done with it.

#include <memory>

#include "broker/api/api.h"
#include "grpcpp/support/byte_buffer.h"
#include "grpcpp/support/server_callback.h"

namespace penstock::broker {

using ByteStream = grpc::ServerBidiReactor<grpc::ByteBuffer, grpc::ByteBuffer>;
ByteStream* StartEnqueueStream(Api& api, std::shared_ptr<const Pass> pass);
ByteStream* StartWorkStream(Api& api, std::shared_ptr<const Pass> pass);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_STREAMS_H_
