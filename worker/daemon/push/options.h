#ifndef PENSTOCK_WORKER_DAEMON_PUSH_OPTIONS_H_
#define PENSTOCK_WORKER_DAEMON_PUSH_OPTIONS_H_

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "common/config/option_set.h"
#include "worker/daemon/push/address.h"
#include "worker/daemon/push/url.h"
#include "worker/outcome.h"

namespace penstock::push {

// The `http` section of a handler. deploy/worker.yaml describes each option.
struct Options {
  std::optional<Url> url;  // absent: each task has its own, which must match `allow`
  std::vector<UrlPattern> allow;
  std::vector<Subnet> allow_networks;
  std::string proxy;

  absl::Duration timeout = absl::Seconds(30);  // zero: only the task's run timeout applies
  absl::Duration connect_timeout = absl::Seconds(10);
  absl::Duration callback;  // zero: 202 completes the task
  std::vector<int> reject_statuses;
  CoolScope cool = CoolScope::kType;
  bool cool_after_any_503 = false;  // `cool` was set explicitly

  std::vector<std::pair<std::string, std::string>> headers;
  std::vector<std::string> forward_headers;
  std::vector<std::string> trace_headers;

  std::string secret_file;
  std::string secret_dir;
  std::string token_file;
  std::vector<std::string> token_command;
  absl::Duration token_ttl = absl::Minutes(5);
  std::string token_header = "Authorization";
  std::string token_prefix = "Bearer ";
  std::string aws_region;  // not empty: the token holds AWS credentials for SigV4
  std::string aws_service = "lambda";
  std::string ca_file;
  std::string proxy_ca_file;
  std::string cert_file;
  std::string key_file;

  bool has_token() const { return !token_file.empty() || !token_command.empty(); }
};

// `name` is the section's in messages. The result is usable only if no error was added.
Options ReadOptions(const YamlNode& node, const std::string& name, ConfigErrors* errors);
// Checks the files that the options name. Opens no connection and runs no command.
absl::Status CheckFiles(const Options& options);

}  // namespace penstock::push

#endif  // PENSTOCK_WORKER_DAEMON_PUSH_OPTIONS_H_
