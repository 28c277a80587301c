#include "broker/cluster/health/settings.h"

#include <algorithm>
#include <set>
#include <span>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "common/input.h"
#include "common/text.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::health {
namespace {

// Not compared. cluster.etcd is checked against etcd's members instead, and a key goes with its certificate.
constexpr std::string_view kPerMachine[] = {"data_dir",        "grpc.address",        "log.file",     "tls.key",
                                            "cluster.address", "cluster.broker_name", "cluster.etcd", "cluster.host",
                                            "cluster.tls.key", "cluster.zone"};
// Last words of text options that hold a path, an address or a credential. Only their presence is compared.
constexpr std::string_view kPresenceOnly[] = {"address", "ca",       "cert",   "dir",   "file", "host",
                                              "key",     "password", "secret", "token", "user"};
// Options and sections whose differences are shown, but are not problems.
constexpr std::string_view kTuning[] = {"backup.offsite_max_age",
                                        "backup.rate",
                                        "cluster.etcd_password_file",
                                        "cluster.etcd_user",
                                        "cluster.failover_after",
                                        "cluster.keep_log",
                                        "disk",
                                        "http",
                                        "insecure_allow_plaintext",
                                        "insecure_allow_unauthenticated",
                                        "limits.mailbox",
                                        "limits.mailbox_commands",
                                        "limits.memory",
                                        "limits.reads",
                                        "log",
                                        "shutdown_grace",
                                        "sqs.connections",
                                        "sqs.failover_timeout",
                                        "sqs.url",
                                        "storage",
                                        "web.dashboard_dir",
                                        "web.environment",
                                        "web.environment_color",
                                        "web.task_link",
                                        "web.url"};

bool IsAmong(std::string_view word, std::span<const std::string_view> words) {
  return std::find(words.begin(), words.end(), word) != words.end();
}

std::string ComparableValue(const Option& option) {
  const std::string& path = option.about().path;
  std::string text = option.Text();
  if (text.empty()) return "not set";
  if (option.type() == OptionType::kText && IsAmong(path.substr(path.find_last_of("._") + 1), kPresenceOnly))
    return "set";
  if (option.type() != OptionType::kList || path == "cluster.partitions") return text;
  const std::set<std::string> items = absl::StrSplit(text, ',');
  return fmt::format("{}", fmt::join(items, ","));
}

std::string Fingerprint(const std::set<std::string>& facts) {
  constexpr size_t kDigits = 12;
  return "fingerprint " + HashOfToken(fmt::format("{}", fmt::join(facts, "\n"))).substr(0, kDigits);
}

}  // namespace

internal::v1::Settings ComparableSettings(const OptionSet& options) {
  internal::v1::Settings settings;
  for (const Option& option : options.options()) {
    const std::string& path = option.about().path;
    if (IsAmong(path, kPerMachine)) continue;
    internal::v1::Settings::Setting& setting = *settings.add_settings();
    setting.set_name(path);
    setting.set_value(ComparableValue(option));
    setting.set_affects_callers(!IsAmong(path, kTuning) && !IsAmong(path.substr(0, path.find('.')), kTuning));
  }
  return settings;
}

std::string PolicyFingerprint(const AccessPolicy& policy) {
  std::set<std::string> facts;
  for (const AccessRule& rule : policy.rules()) {
    for (const std::string_view permission : rule.rights.Names()) {
      for (const std::string& who : rule.who) {
        for (const std::string& queues : rule.queues)
          facts.insert(fmt::format("rule {} {} {}", permission, queues, who));
      }
    }
  }
  for (const KnownToken& token : policy.tokens()) {
    facts.insert(fmt::format("token {} {} {}", token.hash, absl::ToUnixSeconds(token.ends), token.who));
  }
  for (const Issuer& issuer : policy.issuers()) facts.insert(issuer.Describe());
  for (const Quota& quota : policy.quotas()) facts.insert(quota.Describe());
  return Fingerprint(facts);
}

std::string CaFingerprint(const std::string& pem_file) {
  constexpr size_t kBytesMax = 16 << 20;
  absl::StatusOr<std::string> pem = ReadFile(pem_file, kBytesMax);
  if (!pem.ok()) return fmt::format("unreadable: {}", ToStd(pem.status().message()));
  std::erase_if(*pem, [](char c) { return absl::ascii_isspace(static_cast<unsigned char>(c)); });
  constexpr std::string_view kBegin = "-----BEGINCERTIFICATE";
  std::set<std::string> certificates;
  for (size_t at = pem->find(kBegin); at != std::string::npos; at = pem->find(kBegin, at + 1)) {
    certificates.insert(pem->substr(at, pem->find("-----END", at) - at));
  }
  return Fingerprint(certificates);
}

}  // namespace penstock::broker::health
