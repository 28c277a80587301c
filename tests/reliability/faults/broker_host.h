#ifndef PENSTOCK_TESTS_RELIABILITY_FAULTS_BROKER_HOST_H_
#define PENSTOCK_TESTS_RELIABILITY_FAULTS_BROKER_HOST_H_

#include "tests/reliability/faults/faulty_broker.h"
#include "tests/reliability/faults/wire_client.h"

namespace penstock::broker {

// What a client asks of the process that it talks to.
inline WireClient::Host HostOf(FaultyBroker* broker) {
  return {[broker] { return broker->ended(); }, [](const grpc::Status&) {}};
}

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_RELIABILITY_FAULTS_BROKER_HOST_H_
