#include "common/access/issuers.h"

#include <arpa/inet.h>

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "common/access/yaml_fields.h"
#include "common/name_hash.h"
#include "common/server_url.h"
#include "common/status.h"
#include "common/text.h"
#include "common/units.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock {
namespace {

using access_yaml::CheckKeys;
using access_yaml::TextsOf;
using access_yaml::WrongAt;

constexpr size_t kIssuersMax = 64;
constexpr size_t kIssuerNameMax = 32;
constexpr size_t kOidcPrincipalMax = 256;

bool IsIssuerName(std::string_view name) {
  return !name.empty() && name.size() <= kIssuerNameMax &&
         name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string_view::npos;
}

// Absent keys keep their defaults.
absl::Status ReadStrings(const YamlNode& map, std::initializer_list<std::pair<std::string_view, std::string*>> fields) {
  for (const auto& [key, value] : fields) {
    const YamlNode* node = map.Find(key);
    if (node == nullptr) continue;
    if (node->text.empty()) return WrongAt(*node, fmt::format("{} must be a non-empty string", key));
    *value = node->text;
  }
  return absl::OkStatus();
}

absl::StatusOr<SignInClient> ReadSignInClient(const YamlNode& node, const std::string& issuer) {
  RETURN_IF_ERROR(CheckKeys(node, "sign_in", {"client_id", "client_secret_file", "scopes", "label", "session_lifetime"},
                            /*all_needed=*/false));
  SignInClient client;
  client.label = issuer;
  client.scopes = {"openid", "profile", "email"};
  RETURN_IF_ERROR(ReadStrings(node, {{"client_id", &client.client_id},
                                     {"client_secret_file", &client.client_secret_file},
                                     {"label", &client.label}}));
  if (client.client_id.empty()) return WrongAt(node, "sign_in requires the key 'client_id'");
  if (node.Find("scopes") != nullptr) {
    ASSIGN_OR_RETURN(client.scopes, TextsOf(node, "scopes"));
    std::erase(client.scopes, "openid");
    client.scopes.insert(client.scopes.begin(), "openid");
  }
  if (const YamlNode* lifetime = node.Find("session_lifetime")) {
    client.session_lifetime = ParseDuration(lifetime->text).value_or(absl::ZeroDuration());
    if (client.session_lifetime < absl::Seconds(1) || client.session_lifetime > kSessionLifetimeMax) {
      return WrongAt(*lifetime, "session_lifetime must be a duration from 1s to 12h");
    }
  }
  CleanUtf8(&client.label);
  return client;
}

absl::Status CheckIssuer(const YamlNode& node, const Issuer& issuer) {
  const IssuerEndpoint& endpoint = issuer.endpoint;
  if (!IsIssuerName(issuer.name)) {
    return WrongAt(node, "an issuer requires a name of 1 to 32 lowercase letters, digits and hyphens");
  }
  if (endpoint.url.empty()) return WrongAt(node, "an issuer requires the key 'url'");
  // Without discovery, the URL is only compared with the claim `iss`.
  const bool discovers = endpoint.jwks_url.empty() || issuer.sign_in.has_value();
  if ((discovers && !IsSecureUrl(endpoint.url)) || (!endpoint.jwks_url.empty() && !IsSecureUrl(endpoint.jwks_url))) {
    return WrongAt(node, "url and jwks_url must be https:// URLs without credentials; http:// is only for localhost");
  }
  if (endpoint.url.ends_with("/.well-known/openid-configuration")) {
    return WrongAt(node, "url must equal the tokens' iss claim; remove /.well-known/openid-configuration");
  }
  if (issuer.audiences.empty() && !issuer.sign_in) {
    return WrongAt(node, "an issuer requires 'audiences' for services, 'sign_in' for people, or both");
  }
  return absl::OkStatus();
}

absl::StatusOr<Issuer> ReadIssuer(const YamlNode& node) {
  RETURN_IF_ERROR(CheckKeys(
      node, "an issuer",
      {"name", "url", "audiences", "user_claim", "groups_claim", "jwks_url", "ca_file", "token_file", "sign_in"},
      /*all_needed=*/false));
  Issuer issuer;
  RETURN_IF_ERROR(ReadStrings(node, {{"name", &issuer.name},
                                     {"url", &issuer.endpoint.url},
                                     {"user_claim", &issuer.user_claim},
                                     {"groups_claim", &issuer.groups_claim},
                                     {"jwks_url", &issuer.endpoint.jwks_url},
                                     {"ca_file", &issuer.endpoint.ca_file},
                                     {"token_file", &issuer.endpoint.token_file}}));
  if (node.Find("audiences") != nullptr) {
    ASSIGN_OR_RETURN(issuer.audiences, TextsOf(node, "audiences"));
    std::sort(issuer.audiences.begin(), issuer.audiences.end());
  }
  if (const YamlNode* sign_in = node.Find("sign_in")) {
    ASSIGN_OR_RETURN(issuer.sign_in, ReadSignInClient(*sign_in, issuer.name));
  }
  RETURN_IF_ERROR(CheckIssuer(node, issuer));
  issuer.fingerprint = NameHash(fmt::format("{}\n{}\n{}", issuer.endpoint.url, issuer.user_claim, issuer.groups_claim));
  return issuer;
}

bool AcceptSameTokens(const Issuer& a, const Issuer& b) {
  return a.endpoint.url == b.endpoint.url &&
         std::find_first_of(a.audiences.begin(), a.audiences.end(), b.audiences.begin(), b.audiences.end()) !=
             a.audiences.end();
}

}  // namespace

std::string Issuer::Describe() const {
  std::string text = fmt::format("issuer={} url={} audiences={} user_claim={} groups_claim={}", name, endpoint.url,
                                 fmt::join(audiences, ","), user_claim, groups_claim);
  if (!endpoint.jwks_url.empty()) text += " jwks_url=" + endpoint.jwks_url;
  if (sign_in) text += " client_id=" + sign_in->client_id;
  CleanUtf8(&text);
  return text;
}

std::string OidcIdentity::Principal() const { return fmt::format("{}{}:{}", kOidcUserPrefix, issuer, user); }

std::string OidcIdentity::GroupPrincipal(std::string_view group) const {
  return fmt::format("{}{}:{}", kOidcGroupPrefix, issuer, group);
}

absl::StatusOr<std::vector<Issuer>> ReadIssuers(const YamlNode* list) {
  std::vector<Issuer> issuers;
  if (list == nullptr || list->kind == YamlNode::Kind::kNull) return issuers;
  if (list->kind != YamlNode::Kind::kList || list->items.size() > kIssuersMax) {
    return WrongAt(*list, fmt::format("issuers must be a list of at most {} items", kIssuersMax));
  }
  for (const YamlNode& node : list->items) {
    ASSIGN_OR_RETURN(Issuer issuer, ReadIssuer(node));
    for (const Issuer& other : issuers) {
      if (other.name == issuer.name) return WrongAt(node, fmt::format("duplicate issuer '{}'", issuer.name));
      if (AcceptSameTokens(issuer, other)) {
        return WrongAt(node,
                       fmt::format("issuer '{}' has the same url and audience; use another audience", other.name));
      }
    }
    issuers.push_back(std::move(issuer));
  }
  return issuers;
}

bool IsOidcPrincipal(std::string_view who) {
  return who.starts_with(kOidcUserPrefix) || who.starts_with(kOidcGroupPrefix);
}

std::string_view IssuerNameOf(std::string_view who) {
  who.remove_prefix(who.find(':') + 1);
  return who.substr(0, who.find(':'));
}

absl::Status CheckOidcPrincipal(std::string_view who) {
  const std::string_view issuer = IssuerNameOf(who);
  const bool has_name = who.size() > who.find(':') + issuer.size() + 2;
  if (IsIssuerName(issuer) && has_name && who.size() <= kOidcPrincipalMax && IsUtf8(who) &&
      std::none_of(who.begin(), who.end(), absl::ascii_iscntrl)) {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError(
      fmt::format("invalid principal name '{}'; expected oidc:ISSUER:USER or group:ISSUER:GROUP, with at most {} bytes "
                  "and no control characters",
                  absl::CHexEscape(ToAbsl(who.substr(0, kOidcPrincipalMax))), kOidcPrincipalMax));
}

bool IsSecureUrl(std::string_view url) {
  // URL parsers disagree about the host if these characters precede the path.
  const size_t path = url.find('/', std::string_view("https://").size());
  if (url.substr(0, path).find_first_of("@\\#%") != std::string_view::npos) return false;
  if (!std::all_of(url.begin(), url.end(), absl::ascii_isgraph)) return false;
  const std::optional<ServerUrl> parsed = ServerUrl::Parse(url.substr(0, path));
  if (!parsed || parsed->host.empty()) return false;
  if (parsed->scheme != "http") return parsed->scheme == "https";
  in_addr address = {};
  return parsed->host == "localhost" || parsed->host == "::1" ||
         (parsed->host.starts_with("127.") && inet_pton(AF_INET, parsed->host.c_str(), &address) == 1);
}

}  // namespace penstock
