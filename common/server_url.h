#ifndef PENSTOCK_COMMON_SERVER_URL_H_
#define PENSTOCK_COMMON_SERVER_URL_H_

#include <optional>
#include <string>
#include <string_view>

namespace penstock {

// The URL of a database or message broker: SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/PATH][?QUERY].
struct ServerUrl {
  // The last @ ends the credentials, so that no part of a badly encoded password is logged as the host.
  static std::optional<ServerUrl> Parse(std::string_view text);

  std::string scheme;
  std::string user;      // decoded
  std::string password;  // decoded
  std::string host;      // without brackets
  int port = 0;          // 0 if absent
  // Both are still encoded, with valid escapes, and lack their leading separator.
  std::string path;
  std::optional<std::string> query;
};

// Whether the last @ follows another @ or a slash. It could then also belong to the path or the query.
bool HasAmbiguousCredentials(std::string_view url);

}  // namespace penstock

#endif  // PENSTOCK_COMMON_SERVER_URL_H_
