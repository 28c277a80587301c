#ifndef PENSTOCK_BROKER_WEB_WEB_OPTIONS_H_
#define PENSTOCK_BROKER_WEB_WEB_OPTIONS_H_

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"

namespace penstock::broker {

// kAutoWebAddress stands for kUsualWebAddress where gRPC has its usual port, and for none elsewhere: so a second broker
// on a machine, which names its other ports, takes nothing from the first.
inline constexpr std::string_view kAutoWebAddress = "auto";
inline constexpr std::string_view kUsualWebAddress = "127.0.0.1:7423";

struct WebOptions {
  std::string address = std::string(kAutoWebAddress);  // empty: no web port
  std::string url;                                     // empty: that of the address
  std::vector<std::string> hosts;
  std::vector<std::string> origins;
  std::vector<std::string> trusted_proxies = {};
  std::string user_header = {};  // empty: no single sign-on
  std::string environment = {};
  std::string environment_color = "gray";
  std::string task_link = {};  // empty: no link
  bool read_only = false;
  std::string dashboard_dir;  // empty: the built-in files
  size_t connections_max = 2'000;
};

// http(s)://host[:port][/path], in its parts.
struct WebUrl {
  std::string origin;  // as a browser says it: in small letters, and without the scheme's own port
  std::string host;
  std::string prefix;  // empty, or with a slash at its begin and none at its end

  std::string ToString() const { return origin + prefix + "/"; }
};

// InvalidArgument says what would be valid.
absl::StatusOr<WebUrl> ParseWebUrl(std::string_view text);

// Converts a value of web.environment_color to "#rrggbb". Absent: it is invalid.
std::optional<std::string> ParseEnvironmentColor(std::string_view text);

// Checks a value of web.task_link. InvalidArgument says what would be valid.
absl::Status CheckTaskLink(std::string_view text);

// Of "host:port", as in a header Host: in small letters, without a last dot; IPv6 keeps its brackets.
std::string HostOfAuthority(std::string_view authority);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_WEB_WEB_OPTIONS_H_
