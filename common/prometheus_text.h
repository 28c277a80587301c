#ifndef PENSTOCK_COMMON_PROMETHEUS_TEXT_H_
#define PENSTOCK_COMMON_PROMETHEUS_TEXT_H_

// The Prometheus text format for workers and the relay, which do not link prometheus-cpp as the broker does.

#include <initializer_list>
#include <string>
#include <string_view>

namespace penstock::prometheus_text {

struct Label {
  std::string_view name;
  std::string_view value;
};

// The HELP and TYPE lines of a metric. REQUIRES: `help` has no backslash or line break.
std::string Header(std::string_view name, std::string_view type, std::string_view help);
std::string Sample(std::string_view name, std::initializer_list<Label> labels, double value);
// A sample's value or a bucket's bound.
std::string Number(double value);

}  // namespace penstock::prometheus_text

#endif  // PENSTOCK_COMMON_PROMETHEUS_TEXT_H_
