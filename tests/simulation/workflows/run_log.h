#ifndef PENSTOCK_TESTS_SIMULATION_WORKFLOWS_RUN_LOG_H_
#define PENSTOCK_TESTS_SIMULATION_WORKFLOWS_RUN_LOG_H_

#include <cstdint>
#include <cstdio>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "broker/core/effects.h"
#include "fmt/format.h"

namespace penstock::broker::flowsim {

// What the parts of one simulated run share.
struct RunLog {
  bool verbose = false;
  std::string problem;  // the first one
  std::set<std::string> covered;
  uint64_t last_ticket = 0;

  Ticket NewTicket() { return Ticket(++last_ticket); }
  void Fail(std::string_view what) {
    if (problem.empty()) problem = what;
  }
  template <class... Args>
  void Trace(fmt::format_string<Args...> text, Args&&... args) const {
    if (verbose) std::puts(fmt::format(text, std::forward<Args>(args)...).c_str());
  }
  // REQUIRES: the reply is a WorkflowReply.
  template <class Response>
  Response Parse(const Reply& reply) {
    Response response;
    if (!response.ParseFromString(std::get<WorkflowReply>(reply.value).response)) Fail("a response is malformed");
    return response;
  }
};

}  // namespace penstock::broker::flowsim

#endif  // PENSTOCK_TESTS_SIMULATION_WORKFLOWS_RUN_LOG_H_
