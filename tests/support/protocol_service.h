#ifndef PENSTOCK_TESTS_SUPPORT_PROTOCOL_SERVICE_H_
#define PENSTOCK_TESTS_SUPPORT_PROTOCOL_SERVICE_H_

#include <atomic>

#include "common/version.h"
#include "penstock/v1/admin_service.grpc.pb.h"

namespace penstock::testing {

// The part of AdminService that every mock of a broker needs, because clients call it first.
class ProtocolService : public v1::AdminService::Service {
 public:
  grpc::Status GetProtocol(grpc::ServerContext*, const v1::GetProtocolRequest*,
                           v1::GetProtocolResponse* response) override {
    ++checks;
    response->set_protocol(number);
    return {code, ""};
  }

  std::atomic<unsigned> number = kProtocol;
  std::atomic<grpc::StatusCode> code = grpc::StatusCode::OK;
  std::atomic<int> checks = 0;
};

}  // namespace penstock::testing

#endif  // PENSTOCK_TESTS_SUPPORT_PROTOCOL_SERVICE_H_
