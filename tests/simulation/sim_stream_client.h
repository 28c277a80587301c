#ifndef PENSTOCK_TESTS_SIMULATION_SIM_STREAM_CLIENT_H_
#define PENSTOCK_TESTS_SIMULATION_SIM_STREAM_CLIENT_H_

#include <string>

#include "broker/core/effects.h"

namespace penstock::broker {

// The worker's end of a simulated stream.
class SimStreamClient {
 public:
  virtual ~SimStreamClient() = default;
  virtual const std::string& name() const = 0;
  virtual Span lease() const = 0;
  virtual void Arrive(Ticket stream, SessionMessage message) = 0;
  virtual void OnCut(Ticket stream) = 0;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_TESTS_SIMULATION_SIM_STREAM_CLIENT_H_
