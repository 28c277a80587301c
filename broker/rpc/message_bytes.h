#ifndef PENSTOCK_BROKER_RPC_MESSAGE_BYTES_H_
#define PENSTOCK_BROKER_RPC_MESSAGE_BYTES_H_

// Requests and responses are bytes to gRPC. It would answer a request that it cannot parse with UNIMPLEMENTED and
// without a word, or take it for the end of a stream.

#include "absl/status/status.h"
#include "google/protobuf/message.h"
#include "grpcpp/impl/codegen/proto_utils.h"
#include "grpcpp/support/byte_buffer.h"

namespace penstock::broker {

// Takes the bytes. InvalidArgument: they are no such message.
inline absl::Status ParseRequest(grpc::ByteBuffer* bytes, google::protobuf::Message* request) {
  if (grpc::SerializationTraits<google::protobuf::Message>::Deserialize(bytes, request).ok()) return absl::OkStatus();
  return absl::InvalidArgumentError(
      "cannot parse the request: it has the wrong message type, or a string field is not valid UTF-8");
}

// In place of what `bytes` held.
inline void WriteResponse(const google::protobuf::Message& response, grpc::ByteBuffer* bytes) {
  bytes->Clear();
  bool own = false;
  grpc::SerializationTraits<google::protobuf::Message>::Serialize(response, bytes, &own);
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_RPC_MESSAGE_BYTES_H_
