#include "broker/web/web_options.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::broker {

std::string HostOfAuthority(std::string_view authority) {
  const size_t end = authority.starts_with('[') ? authority.find(']') + 1 : authority.find(':');
  std::string host = absl::AsciiStrToLower(ToAbsl(authority.substr(0, end)));
  if (host.ends_with('.')) host.pop_back();
  return host;
}

absl::Status CheckTaskLink(std::string_view text) {
  constexpr size_t kMaxBytes = 4 << 10;
  const auto is_visible = [](unsigned char c) { return absl::ascii_isgraph(c) && c != '\\'; };
  if (text.size() > kMaxBytes || !std::ranges::all_of(text, is_visible)) {
    return absl::InvalidArgumentError(
        "must be at most 4 KiB; percent-encode spaces, backslashes and non-ASCII characters");
  }
  const size_t scheme = text.starts_with("https://") ? 8 : text.starts_with("http://") ? 7 : 0;
  const std::string_view host = text.substr(scheme, text.find_first_of("/?#", scheme) - scheme);
  if (scheme == 0 || host.empty() || host.find_first_of("{}@") != std::string_view::npos) {
    return absl::InvalidArgumentError(
        "must start with http:// or https:// and a host, without placeholders or credentials in it");
  }
  // The dashboard's src/text/task_link.ts fills these in.
  const std::string rest = absl::StrReplaceAll(
      std::string(text),
      {{"{task_id}", ""}, {"{trace_id}", ""}, {"{queue}", ""}, {"{type}", ""}, {"{start_ms}", ""}, {"{end_ms}", ""}});
  if (rest.size() == text.size() || rest.find_first_of("{}") != std::string::npos) {
    return absl::InvalidArgumentError(
        "must use the placeholders {task_id}, {trace_id}, {queue}, {type}, {start_ms} or {end_ms}; write other braces "
        "as %7B and %7D");
  }
  return absl::OkStatus();
}

std::optional<std::string> ParseEnvironmentColor(std::string_view text) {
  constexpr std::pair<std::string_view, const char*> kColors[] = {
      {"red", "#cf222e"},  {"orange", "#f0883e"}, {"yellow", "#eac54f"}, {"green", "#1a7f37"},
      {"blue", "#0969da"}, {"purple", "#8250df"}, {"gray", "#57606a"},   {"grey", "#57606a"}};
  std::string color = absl::AsciiStrToLower(ToAbsl(text));
  for (const auto& [name, hex] : kColors) {
    if (color == name) return hex;
  }
  if (!color.starts_with('#') || color.find_first_not_of("0123456789abcdef", 1) != std::string::npos)
    return std::nullopt;
  if (color.size() == 4) return fmt::format("#{0}{0}{1}{1}{2}{2}", color[1], color[2], color[3]);
  if (color.size() != 7) return std::nullopt;
  return color;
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
        fmt::format("invalid URL '{}'; expected a URL such as https://example.com/penstock/", text));
  }
  const std::string_view own_port = scheme == "http" ? ":80" : ":443";
  if (authority.ends_with(own_port)) authority.erase(authority.size() - own_port.size());
  url.origin = fmt::format("{}://{}", scheme, authority);
  url.prefix.erase(url.prefix.find_last_not_of('/') + 1);
  return url;
}

}  // namespace penstock::broker
