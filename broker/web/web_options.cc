#include "broker/web/web_options.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

std::string HostOfAuthority(std::string_view authority) {
  const size_t end = authority.starts_with('[') ? authority.find(']') + 1 : authority.find(':');
  std::string host = absl::AsciiStrToLower(ToAbsl(authority.substr(0, end)));
  if (host.ends_with('.')) host.pop_back();
  return host;
}

absl::StatusOr<WebUrl> ParseWebUrl(std::string_view text) {
  const size_t scheme_end = text.find("://");
  const std::string scheme = absl::AsciiStrToLower(ToAbsl(text.substr(0, scheme_end)));
  const std::string_view rest = scheme_end == std::string_view::npos ? "" : text.substr(scheme_end + 3);
  std::string authority = absl::AsciiStrToLower(ToAbsl(rest.substr(0, rest.find('/'))));
  WebUrl url = {.origin = "", .host = HostOfAuthority(authority), .prefix = std::string(rest.substr(authority.size()))};
  const bool plain = std::all_of(rest.begin(), rest.end(), [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
           std::string_view("-._~:/[]").find(c) != std::string_view::npos;
  });
  if ((scheme != "http" && scheme != "https") || url.host.empty() || !plain) {
    return absl::InvalidArgumentError(
        fmt::format("'{}' is no URL; valid are https://example.com and http://example.com:8080/penstock/", text));
  }
  const std::string_view own_port = scheme == "http" ? ":80" : ":443";
  if (authority.ends_with(own_port)) authority.resize(authority.size() - own_port.size());
  url.origin = fmt::format("{}://{}", scheme, authority);
  url.prefix.erase(url.prefix.find_last_not_of('/') + 1);
  return url;
}

}  // namespace penstock::broker
