#ifndef PENSTOCK_BROKER_SQS_OPTIONS_H_
#define PENSTOCK_BROKER_SQS_OPTIONS_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/time/time.h"

namespace penstock::broker::sqs {

struct Options {
  std::string address;  // empty: no SQS port
  std::string url;      // empty: the Host of each request
  std::string account = "000000000000";
  std::string region = "us-east-1";
  bool auto_create = false;
  std::string key_file;
  size_t connections_max = 10'000;
  absl::Duration failover_timeout = absl::Seconds(15);
};

// Whether the text can be the region of an ARN.
inline bool IsRegionName(std::string_view text) {
  constexpr std::string_view kAllowed = "abcdefghijklmnopqrstuvwxyz-0123456789_.ABCDEFGHIJKLMNOPQRSTUVWXYZ";
  return !text.empty() && text.size() <= 64 && text.find_first_not_of(kAllowed) == std::string_view::npos;
}

}  // namespace penstock::broker::sqs

#endif  // PENSTOCK_BROKER_SQS_OPTIONS_H_
