#ifndef PENSTOCK_BROKER_WEB_WEB_METRICS_H_
#define PENSTOCK_BROKER_WEB_WEB_METRICS_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

namespace penstock::broker::web {

struct Metrics {
  std::map<std::pair<std::string_view, int>, uint64_t> responses;  // by Exchange::route and HTTP status
  size_t connections = 0;
  uint64_t connections_rejected = 0;
};

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_WEB_METRICS_H_
