#include "worker/daemon/push/options.h"

#include <algorithm>
#include <filesystem>
#include <set>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "common/input.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/daemon/push/credentials.h"
#include "worker/daemon/push/headers.h"
#include "worker/daemon/push/signature.h"

namespace penstock::push {
namespace {

constexpr size_t kPemBytesMax = 16 << 20;

class OptionsReader {
 public:
  OptionsReader(const YamlNode& node, const std::string& name, ConfigErrors* errors)
      : node_(node), name_(name), errors_(errors) {}

  Options Read() {
    DeclareDelivery();
    DeclareAuthentication();
    set_.ReadYaml(node_, name_, errors_);
    ReadTarget();
    ReadOutcomes();
    ReadHeaders();
    ReadTraceHeaders();
    CheckAuthentication();
    RejectPastedSecret("secret_file", &options_.secret_file);
    RejectPastedSecret("secret_dir", &options_.secret_dir);
    RejectPastedSecret("token_file", &options_.token_file);
    RejectPastedSecret("tls.key", &options_.key_file);
    return options_;
  }

 private:
  void DeclareDelivery() {
    set_.Text({.path = "url", .what = "The URL that receives every task."}, &url_);
    set_.List({.path = "allow", .what = "The URL prefixes that the task header penstock-url may have."}, &allow_);
    set_.List({.path = "allow_networks", .what = "Non-public networks that those URLs may lead to."}, &networks_);
    set_.Text({.path = "proxy", .what = "The URL of a proxy."}, &options_.proxy);
    set_.Duration({.path = "timeout", .what = "Time limit for a request and its response."}, &options_.timeout,
                  absl::Milliseconds(1), absl::Hours(24));
    set_.Duration({.path = "connect_timeout", .what = "Time limit for connecting."}, &options_.connect_timeout,
                  absl::Milliseconds(1), absl::Hours(1));
    set_.Duration({.path = "callback", .what = "How long to wait for a callback after status 202."}, &options_.callback,
                  absl::ZeroDuration(), absl::Hours(365 * 24));
    set_.List({.path = "reject_statuses", .what = "Statuses that mark the task as dead."}, &statuses_);
    set_.Choice({.path = "cool", .what = "Which other tasks wait after status 429 or 503."}, &options_.cool,
                {{CoolScope::kTask, "none"},
                 {CoolScope::kQueue, "queue"},
                 {CoolScope::kType, "type"},
                 {CoolScope::kGroup, "group"},
                 {CoolScope::kKey, "key"}});
    set_.Subtree({.path = "headers", .what = "Headers to add to every request."}, &headers_);
    set_.List({.path = "forward_headers", .what = "Task headers to send."}, &options_.forward_headers);
    set_.List({.path = "trace_headers", .what = "Trace context headers to send."}, &options_.trace_headers);
  }

  void DeclareAuthentication() {
    set_.Text({.path = "secret_file", .what = "File with the signing secrets."}, &options_.secret_file);
    set_.Text({.path = "secret_dir", .what = "Directory with one secret file per group."}, &options_.secret_dir);
    set_.Text({.path = "token_file", .what = "File with the token for the endpoint."}, &options_.token_file);
    set_.List({.path = "token_command", .what = "A program that prints the token."}, &options_.token_command);
    set_.Duration({.path = "token_ttl", .what = "How long the program's output is reused."}, &options_.token_ttl,
                  absl::Seconds(1), absl::Hours(24));
    set_.Text({.path = "token_header", .what = "The header that carries the token."}, &options_.token_header);
    set_.Text({.path = "token_prefix", .what = "The text before the token."}, &options_.token_prefix);
    set_.Section("aws", "AWS Signature Version 4.");
    set_.Text({.path = "aws.region", .what = "The endpoint's region."}, &options_.aws_region);
    set_.Text({.path = "aws.service", .what = "The endpoint's service."}, &options_.aws_service);
    set_.Section("tls", "TLS for the endpoint, with files in PEM format.");
    set_.Text({.path = "tls.ca", .what = "The CA certificates that verify the endpoint."}, &options_.ca_file);
    set_.Text({.path = "tls.proxy_ca", .what = "The CA certificates that verify an HTTPS proxy."},
              &options_.proxy_ca_file);
    set_.Text({.path = "tls.cert", .what = "The client certificate."}, &options_.cert_file);
    set_.Text({.path = "tls.key", .what = "The certificate's private key."}, &options_.key_file);
  }

  void Require(bool condition, std::string problem) {
    if (!condition) errors_->Add({node_.Where(), name_, std::move(problem)});
  }
  bool IsSet(std::string_view path) const { return set_.Find(path)->origin() != Option::kDefault; }

  void ReadTarget() {
    Require(url_.empty() != allow_.empty(), "set either url, or allow for URLs from tasks");
    if (!url_.empty()) {
      const absl::StatusOr<Url> url = Url::Parse(url_);
      Require(url.ok(), fmt::format("url {}", ToStd(url.status().message())));
      if (url.ok()) options_.url = *url;
    }
    // Giving up on a function that is still working would repeat its work.
    if (!url_.empty() && !IsSet("timeout")) options_.timeout = absl::ZeroDuration();
    for (size_t i = 0; i < allow_.size(); ++i) {
      const absl::StatusOr<UrlPattern> pattern = UrlPattern::Parse(allow_[i]);
      Require(pattern.ok(), fmt::format("allow[{}] {}", i, ToStd(pattern.status().message())));
      if (pattern.ok()) options_.allow.push_back(*pattern);
    }
    for (const std::string& text : networks_) {
      const std::optional<Subnet> network = Subnet::Parse(text);
      Require(network.has_value(), fmt::format("allow_networks: '{}' is not a network such as 10.0.0.0/8", text));
      if (network) options_.allow_networks.push_back(*network);
    }
    Require(networks_.empty() || url_.empty(), "allow_networks applies only to allow; url may have any address");
    Require(networks_.empty() || options_.proxy.empty(),
            "allow_networks cannot be enforced through a proxy; filter addresses in the proxy");
    Require(options_.proxy_ca_file.empty() || absl::StartsWithIgnoreCase(options_.proxy, "https://"),
            "tls.proxy_ca requires a proxy with an https URL");
  }

  void ReadOutcomes() {
    for (const std::string& text : statuses_) {
      int status = 0;
      const bool valid = absl::SimpleAtoi(text, &status) && status >= 300 && status <= 599;
      Require(valid, fmt::format("reject_statuses: invalid status '{}'; expected 300 to 599", text));
      options_.reject_statuses.push_back(status);
    }
    Require(options_.callback == absl::ZeroDuration() || options_.callback >= absl::Seconds(1),
            "callback must be at least 1s, or 0 for none");
    options_.cool_after_any_503 = IsSet("cool");
    // One customer's endpoint must not pause the others.
    if (url_.empty() && !IsSet("cool")) options_.cool = CoolScope::kTask;
  }

  void ReadHeaders() {
    Require(headers_.kind == YamlNode::Kind::kNull || headers_.kind == YamlNode::Kind::kMap,
            "headers: expected a mapping of name: value");
    std::vector<std::string> names = options_.forward_headers;
    if (options_.has_token()) names.push_back(options_.token_header);
    if (!options_.aws_region.empty()) names.insert(names.end(), {"X-Amz-Date", "X-Amz-Security-Token"});
    for (const YamlEntry& header : headers_.entries) {
      Require(header.value.kind == YamlNode::Kind::kScalar && IsHeaderValue(header.value.text),
              fmt::format("headers: {} must have a value of one line", header.key));
      options_.headers.emplace_back(header.key, header.value.text);
      names.push_back(header.key);
    }
    std::set<std::string> seen;
    for (const std::string& name : names) {
      const char* const hint = IsTraceHeader(absl::AsciiStrToLower(name)) ? "; list it in trace_headers" : "";
      Require(IsCustomHeaderName(name), fmt::format("the header name '{}' is invalid or reserved{}", name, hint));
      Require(seen.insert(absl::AsciiStrToLower(name)).second, fmt::format("the header {} is set twice", name));
    }
  }

  void ReadTraceHeaders() {
    std::vector<std::string>& names = options_.trace_headers;
    // URLs from tasks usually belong to third parties, and baggage can contain user data.
    if (!url_.empty() && !IsSet("trace_headers")) names = {"traceparent", "tracestate"};
    std::set<std::string> seen;
    for (std::string& name : names) {
      absl::AsciiStrToLower(&name);
      Require(IsTraceHeader(name),
              fmt::format("trace_headers: expected traceparent, tracestate or baggage, got '{}'", name));
      Require(seen.insert(name).second, fmt::format("the header {} is set twice", name));
    }
  }

  void CheckAuthentication() {
    const bool aws = !options_.aws_region.empty();
    Require(options_.secret_file.empty() || options_.secret_dir.empty(), "set either secret_file or secret_dir");
    Require(options_.token_file.empty() || options_.token_command.empty(), "set either token_file or token_command");
    Require(!IsSet("token_ttl") || !options_.token_command.empty(), "token_ttl requires token_command");
    Require((!IsSet("token_header") && !IsSet("token_prefix")) || (options_.has_token() && !aws),
            "token_header and token_prefix require token_file or token_command, and do not apply to aws");
    Require(IsHeaderValue(options_.token_prefix), "token_prefix must not contain control characters");
    Require(aws || !IsSet("aws.service"), "aws.service requires aws.region");
    Require(!aws || options_.has_token(), "aws requires credentials from token_file or token_command");
    const std::string scope = options_.aws_region + options_.aws_service;
    Require(scope.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos,
            "aws: expected a region such as eu-west-1, and a service such as lambda");
    Require(options_.cert_file.empty() == options_.key_file.empty(), "set both tls.cert and tls.key");
    const bool any_host = std::any_of(options_.allow.begin(), options_.allow.end(),
                                      [](const UrlPattern& pattern) { return pattern.matches_any_host(); });
    Require(!any_host || !options_.has_token(), "allow would send the token to any host; list your own domains");
  }

  void RejectPastedSecret(std::string_view option, std::string* path) {
    if (!path->starts_with("whsec_") && path->find("-----BEGIN") == std::string::npos) return;
    Require(false, fmt::format("{} must be a path, but looks like a secret; store the secret in a file", option));
    path->clear();  // CheckFiles would quote it
  }

  const YamlNode& node_;
  const std::string& name_;
  ConfigErrors* const errors_;
  Options options_;
  std::string url_;
  std::vector<std::string> allow_;
  std::vector<std::string> networks_;
  std::vector<std::string> statuses_ = {"410", "422"};
  YamlNode headers_;
  OptionSet set_;
};

}  // namespace

Options ReadOptions(const YamlNode& node, const std::string& name, ConfigErrors* errors) {
  return OptionsReader(node, name, errors).Read();
}

absl::Status CheckFiles(const Options& options) {
  if (!options.secret_file.empty()) RETURN_IF_ERROR(ReadSigningKeys(options.secret_file).status());
  if (std::error_code error; !options.secret_dir.empty() && !std::filesystem::is_directory(options.secret_dir, error)) {
    return absl::NotFoundError(fmt::format("secret_dir: {} is not a directory", options.secret_dir));
  }
  if (!options.token_file.empty()) RETURN_IF_ERROR(CredentialSource(options).Get({}).status());
  for (const std::string* path : {&options.ca_file, &options.proxy_ca_file, &options.cert_file, &options.key_file}) {
    if (!path->empty()) RETURN_IF_ERROR(Annotate(ReadFile(*path, kPemBytesMax).status(), "cannot read " + *path));
  }
  return absl::OkStatus();
}

}  // namespace penstock::push
