#ifndef PENSTOCK_BROKER_RPC_EVICTION_NOTICE_H_
#define PENSTOCK_BROKER_RPC_EVICTION_NOTICE_H_

#include "grpcpp/support/byte_buffer.h"
#include "grpcpp/support/slice.h"

namespace penstock::broker {

// The last request of a forwarded stream whose client was disconnected to free memory. A worker's session then keeps
// its whole lease. No Protobuf message is one byte long, so an enqueue stream simply ends.
inline grpc::ByteBuffer EvictionNotice() {
  const grpc::Slice byte("\xff", 1);
  return {&byte, 1};
}

inline bool IsEvictionNotice(const grpc::ByteBuffer& request) { return request.Length() == 1; }

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_EVICTION_NOTICE_H_
