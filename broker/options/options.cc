#include "broker/options/options.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "absl/strings/ascii.h"
#include "broker/cluster/addresses.h"
#include "broker/oidc/verifier.h"
#include "common/access/access_file.h"
#include "common/access/sqs_keys.h"
#include "common/clock.h"
#include "common/config/render.h"
#include "common/config/value_text.h"
#include "common/http/listen_address.h"
#include "common/names.h"
#include "common/secret_file.h"
#include "common/subnet.h"
#include "common/text.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "penstock/v1/admin_service.pb.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kNotLoopback = "does not count as loopback (only 'localhost', 127.0.0.0/8 and [::1] do)";

// Of a message, what is not payload, result or headers: names, keys, ids and framing of one task.
constexpr uint64_t kMessageOverhead = 64 << 10;
// Sections, and an option, that `penstock limits` shows.
constexpr std::string_view kLimits[] = {"sessions", "retry", "run_timeout", "retention", "limits", "disk"};

// Ends with a slash. Symbolic links are resolved where possible.
std::string ResolvedDirectory(const std::string& path) {
  std::error_code error;
  const std::filesystem::path resolved =
      std::filesystem::weakly_canonical(std::filesystem::absolute(path, error), error);
  return ((error ? std::filesystem::path(path) : resolved) / "").string();
}

// Linux reports this from version 5.8 on.
bool IsMountPoint(const std::string& path) {
  struct statx file = {};
  return statx(AT_FDCWD, path.c_str(), 0, 0, &file) == 0 && (file.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}

std::vector<std::string> BackupDirWarnings(const std::string& dir, const std::string& data_dir) {
  if (dir.empty()) return {};
  std::vector<std::string> warnings;
  if (dir.starts_with('~') || dir.find('$') != std::string::npos) {
    warnings.push_back(fmt::format("backup.dir: ~ and variables are not expanded in '{}'; use an absolute path", dir));
  }
  if (std::error_code error; std::filesystem::exists(dir, error) && !std::filesystem::is_directory(dir, error)) {
    warnings.push_back(fmt::format("backup.dir: '{}' is not a directory, so backups will fail", dir));
  }
  if (ResolvedDirectory(dir).starts_with(ResolvedDirectory(data_dir))) {
    warnings.push_back(fmt::format("backup.dir: '{}' is inside data_dir; use a directory on another disk", dir));
  }
  return warnings;
}

// Collects problems under the options' names.
class Validator {
 public:
  explicit Validator(const BrokerOptions& options) : options_(options) {}

  ConfigErrors Run() {
    if (options_.data_dir.empty()) Add("data_dir", "is empty; specify the directory that stores the tasks");
    Listening();
    Web();
    Sqs();
    Tls();
    Access();
    if (options_.cluster.on()) Cluster();
    Partitions();
    const absl::Status log = ValidateLogLevel(options_.log.level);
    if (!log.ok()) Add("log.level", "{}", ToStd(log.message()));
    Durations();
    Sizes();
    Backups();
    return std::move(errors_);
  }

 private:
  void Backups() {
    const BrokerOptions::Backup& backup = options_.backup;
    for (const auto& [name, value] :
         {std::pair("backup.keep_logs", backup.keep_logs), std::pair("backup.every", backup.every),
          std::pair("backup.offsite_max_age", backup.offsite_max_age)}) {
      if (value > absl::ZeroDuration() && backup.dir.empty())
        Add(name, "has no effect without backup.dir; set that as well");
    }
    if (!backup.dir.empty() && backup.dir == options_.data_dir) {
      Add("backup.dir", "is the same as data_dir; use a directory on another disk");
    }
    if (backup.dir.find("://") != std::string::npos || backup.dir.find(':') < backup.dir.find('/')) {
      Add("backup.dir",
          "must be a local directory, not a URL or an rclone remote (start a local name that has a colon with ./). To "
          "copy backups to S3 or other remote storage with rclone, see "
          "docs/operations/disaster-recovery.md");
    }
    if (backup.offsite_max_age > absl::ZeroDuration() && backup.offsite_max_age <= backup.every) {
      Add("backup.offsite_max_age", "must be longer than backup.every");
    }
  }

  template <class... Args>
  void Add(std::string option, fmt::format_string<Args...> problem, Args&&... args) {
    errors_.Add({"", std::move(option), fmt::format(problem, std::forward<Args>(args)...)});
  }

  void Listening() {
    const std::string& grpc_address = options_.grpc.address;
    const std::string& http_address = options_.http.address;
    const absl::StatusOr<ListenAddress> grpc = ParseListenAddress(grpc_address);
    if (!grpc.ok()) Add("grpc.address", "{}", ToStd(grpc.status().message()));
    if (grpc.ok()) RequireProtectionIfRemote("grpc.address", grpc_address, *grpc);
    if (http_address.empty() && options_.http.profiling) {
      Add("http.profiling", "profiles are served on the metrics port; set http.address");
    }
    if (http_address.empty()) return;
    const absl::StatusOr<ListenAddress> http = ParseListenAddress(http_address);
    if (!http.ok()) {
      return Add("http.address", "{}; or use \"\" to disable the HTTP server", ToStd(http.status().message()));
    }
    if (!http->IsLoopback() && !options_.http.allow_remote && !options_.insecure_allow_plaintext) {
      Add("http.address",
          "{} {}, and metrics and health checks are served without TLS or "
          "authentication. Listen on 127.0.0.1, or, if the network is trusted, set http.allow_remote",
          http_address, kNotLoopback);
    }
    if (grpc.ok() && grpc->port == http->port && grpc->port != 0 && grpc->host == http->host) {
      Add("http.address", "{} is already used by grpc.address; choose another port", http_address);
    }
  }

  void Web() {
    const WebOptions& web = options_.web;
    if (const auto url = ParseWebUrl(web.url); !web.url.empty() && !url.ok()) {
      Add("web.url", "{}", ToStd(url.status().message()));
    }
    for (const std::string& origin : web.origins) {
      const absl::StatusOr<WebUrl> url = ParseWebUrl(origin);
      if (!url.ok() || !url->prefix.empty())
        Add("web.origins", "invalid origin '{}'; expected a URL without a path, such as https://example.com", origin);
    }
    for (const std::string& host : web.hosts) {
      const size_t name_start = host.starts_with("*.") ? 2 : 0;
      if (host != "*" && (host == "*." || host.find_first_of("/*", name_start) != std::string::npos))
        Add("web.hosts", "invalid host '{}'; expected example.com, *.example.com or *", host);
    }
    for (const std::string& proxy : web.trusted_proxies) {
      if (!Subnet::Parse(proxy))
        Add("web.trusted_proxies", "invalid address '{}'; expected an IP address or a range such as 10.0.0.0/8", proxy);
    }
    if (!web.user_header.empty() && (web.trusted_proxies.empty() || options_.access_file.empty())) {
      Add("web.user_header", "requires web.trusted_proxies and access.file");
    }
    const auto is_name_character = [](unsigned char c) { return absl::ascii_isalnum(c) || c == '-' || c == '_'; };
    if (!std::all_of(web.user_header.begin(), web.user_header.end(), is_name_character)) {
      Add("web.user_header", "invalid header name '{}'; expected a name such as X-Forwarded-User", web.user_header);
    }
    if (web.environment.size() > 64 || !IsUtf8(web.environment))
      Add("web.environment", "must be at most 64 bytes of UTF-8");
    if (!ParseEnvironmentColor(web.environment_color)) {
      Add("web.environment_color",
          "invalid color '{}'; expected red, orange, yellow, green, blue, purple, gray or \"#rrggbb\"",
          web.environment_color);
    }
    if (const absl::Status link = CheckTaskLink(web.task_link); !web.task_link.empty() && !link.ok()) {
      Add("web.task_link", "{}", ToStd(link.message()));
    }
    if (!web.dashboard_dir.empty()) Readable("web.dashboard_dir", web.dashboard_dir + "/index.html");
    if (web.address.empty() || web.address == kAutoWebAddress) return;
    const absl::StatusOr<ListenAddress> address = ParseListenAddress(web.address);
    if (!address.ok()) {
      return Add("web.address", "{}; or use auto, or \"\" to disable the web port", ToStd(address.status().message()));
    }
    RequireProtectionIfRemote("web.address", web.address, *address);
    if (address->port != 0 && (web.address == options_.grpc.address || web.address == options_.http.address)) {
      Add("web.address", "{} is already used by grpc.address or http.address; choose another port", web.address);
    }
  }

  void RequireProtectionIfRemote(std::string option, const std::string& text, const ListenAddress& address) {
    if (address.IsLoopback()) return;
    const bool authenticates = !options_.access_file.empty() || !options_.tls.client_ca_file.empty();
    if (!options_.UsesTls() && !options_.insecure_allow_plaintext) {
      Add(std::move(option),
          "{} {}, and TLS is not configured, so anyone on the network could {}. Set "
          "tls.cert and tls.key{}, listen on 127.0.0.1, or, if the network is trusted, pass "
          "--insecure-allow-plaintext (in a container, set PENSTOCK_INSECURE_ALLOW_PLAINTEXT=true)",
          text, kNotLoopback, authenticates ? "read tokens and tasks in transit" : "read and run tasks",
          authenticates ? "" : " together with access.file or tls.client_ca");
    } else if (options_.UsesTls() && !authenticates && !options_.insecure_allow_unauthenticated) {
      Add(std::move(option),
          "{} {}, and callers are not authenticated, so anyone on the network could "
          "read and run tasks. Set access.file or tls.client_ca, listen on 127.0.0.1, or, if the network is trusted, "
          "pass --insecure-allow-unauthenticated (in a container, set PENSTOCK_INSECURE_ALLOW_UNAUTHENTICATED=true)",
          text, kNotLoopback);
    }
  }

  void Sqs() {
    const sqs::Options& given = options_.sqs;
    if (const auto url = ParseWebUrl(given.url); !given.url.empty() && !url.ok()) {
      Add("sqs.url", "{}", ToStd(url.status().message()));
    }
    if (given.account.size() != 12 || given.account.find_first_not_of("0123456789") != std::string::npos) {
      Add("sqs.account", "invalid account ID '{}'; expected 12 digits, such as \"123456789012\"", given.account);
    }
    if (!sqs::IsRegionName(given.region))
      Add("sqs.region", "invalid region '{}'; expected a name such as us-east-1", given.region);
    if (!given.key_file.empty()) {
      const absl::Status key = sqs_keys::ReadMasterKey(given.key_file).status();
      if (!key.ok()) Add("sqs.key_file", "{}", ToStd(key.message()));
      if (options_.access_file.empty()) Add("sqs.key_file", "has no effect without access.file; set that as well");
    }
    if (given.address.empty()) return;
    const absl::StatusOr<ListenAddress> address = ParseListenAddress(given.address);
    if (!address.ok())
      return Add("sqs.address", "{}; or use \"\" to disable the SQS port", ToStd(address.status().message()));
    RequireProtectionIfRemote("sqs.address", given.address, *address);
    const bool taken = given.address == options_.grpc.address || given.address == options_.http.address ||
                       given.address == options_.WebAddress();
    if (address->port != 0 && taken) {
      Add("sqs.address", "{} is already used by grpc.address, http.address or web.address; choose another port",
          given.address);
    }
  }

  void Access() {
    if (options_.access_file.empty()) return;
    const absl::StatusOr<std::string> text = ReadAccessFile(options_.access_file);
    const absl::StatusOr<AccessPolicy> policy =
        text.ok() ? ParseAccessFile(*text, options_.access_file) : text.status();
    const absl::Status status = policy.ok() ? oidc::CheckSupported(*policy) : policy.status();
    if (!status.ok()) return Add("access.file", "{}", ToStd(status.message()));
    if (IsMountPoint(options_.access_file)) {
      Add("access.file",
          "'{}' is mounted as a single file, so the broker would not see a new version, and revoked tokens would keep "
          "working; mount its directory instead (in Kubernetes, without subPath)",
          options_.access_file);
    }
  }

  void Tls() {
    const std::string& cert = options_.tls.certificate_file;
    const std::string& key = options_.tls.key_file;
    if (cert.empty() && !key.empty()) Add("tls.cert", "is required with tls.key; TLS needs both");
    if (key.empty() && !cert.empty()) Add("tls.key", "is required with tls.cert; TLS needs both");
    if (!options_.tls.client_ca_file.empty() && cert.empty()) {
      Add("tls.client_ca", "has no effect without tls.cert and tls.key; set those as well");
    }
    Readable("tls.cert", cert);
    Readable("tls.key", key);
    Readable("tls.client_ca", options_.tls.client_ca_file);
  }

  void Cluster() {
    const ClusterOptions& cluster = options_.cluster;
    EtcdLogin();
    for (const std::string& text : cluster.etcd) {
      const absl::StatusOr<EtcdAddress> member = ParseEtcdAddress(text, cluster.UsesTls());
      if (!member.ok()) {
        Add("cluster.etcd", "invalid address '{}'; expected host:port, such as 10.0.0.1:2379", text);
      } else if (member->tls && !cluster.UsesTls()) {
        Add("cluster.etcd", "{} requires cluster.tls.ca, cluster.tls.cert and cluster.tls.key", text);
      }
    }
    for (const auto& [option, name] :
         {std::pair("cluster.name", cluster.name), std::pair("cluster.broker_name", BrokerName(cluster))}) {
      if (const std::string problem = ProblemOfName(name); !problem.empty()) Add(option, "'{}' {}", name, problem);
    }
    if (const std::string problem = ProblemOfName(cluster.zone); !cluster.zone.empty() && !problem.empty()) {
      Add("cluster.zone", "'{}' {}", cluster.zone, problem);
    }
    const bool has_port = std::count(cluster.host.begin(), cluster.host.end(), ':') == 1;
    if (!cluster.host.empty() && (has_port || !ParseListenAddress(JoinAddress(cluster.host, 0)).ok())) {
      Add("cluster.host", "invalid host '{}'; expected a host name or IP address without a port", cluster.host);
    }
    const TlsOptions& tls = cluster.tls;
    const bool any_tls = cluster.UsesTls() || !tls.key_file.empty() || !tls.client_ca_file.empty();
    for (const auto& [option, file] :
         {std::pair("cluster.tls.ca", tls.client_ca_file), std::pair("cluster.tls.cert", tls.certificate_file),
          std::pair("cluster.tls.key", tls.key_file)}) {
      if (any_tls && file.empty()) Add(option, "is missing; TLS between brokers requires ca, cert and key");
      Readable(option, file);
    }
    const absl::StatusOr<ListenAddress> link = LinkAddress(cluster, options_.grpc.address);
    if (!link.ok() && !cluster.address.empty()) Add("cluster.address", "{}", ToStd(link.status().message()));
    if (link.ok() && !link->IsLoopback() && !any_tls && !options_.insecure_allow_plaintext) {
      Add("cluster.address",
          "{} {}, so anyone on the network could copy all tasks. Set cluster.tls.ca, "
          "cluster.tls.cert and cluster.tls.key, or, if the network is trusted, pass --insecure-allow-plaintext (in a "
          "container, set PENSTOCK_INSECURE_ALLOW_PLAINTEXT=true)",
          JoinAddress(link->host, link->port), kNotLoopback);
    }
  }

  void EtcdLogin() {
    const std::string& user = options_.cluster.etcd_user;
    const std::string& file = options_.cluster.etcd_password_file;
    if (user.empty() && file.empty()) return;
    if (user.empty()) return Add("cluster.etcd_user", "is required with cluster.etcd_password_file");
    if (file.empty()) return Add("cluster.etcd_password_file", "is required with cluster.etcd_user");
    const absl::Status status = ReadSecretFile(file).status();
    if (!status.ok()) Add("cluster.etcd_password_file", "{}", ToStd(status.message()));
  }

  void Partitions() {
    const absl::Status status = Placement::Make(options_.cluster.partitions).status();
    if (!status.ok()) Add("cluster.partitions", "{}", ToStd(status.message()));
    if (!options_.cluster.partitions.empty() && !options_.cluster.on()) {
      Add("cluster.partitions", "has no effect without cluster.etcd; set that as well");
    }
  }

  void Readable(std::string option, const std::string& path) {
    std::ifstream file(path);
    if (!path.empty() && (!file.is_open() || file.peek() == std::ifstream::traits_type::eof())) {
      Add(std::move(option), "'{}' cannot be read, or is empty", path);
    }
  }

  void Durations() {
    const RetryPolicy& retry = options_.core.queue_defaults.retry_policy;
    AtMost("sessions.lease_default", options_.core.lease, "sessions.lease_max", options_.api.lease_max);
    // A longer grace would never end: the lease lapses first.
    AtMost("sessions.grace", options_.core.session_grace, "sessions.lease_default", options_.core.lease);
    AtMost("retry.initial_backoff", retry.initial_backoff, "retry.max_backoff", retry.max_backoff);
    if (retry.backoff != Backoff::kExponential && retry.multiplier != RetryPolicy().multiplier) {
      Add("retry.multiplier", "applies only with retry.backoff=exponential; omit it, or use exponential backoff");
    }
  }

  void AtMost(std::string option, Span value, std::string_view other, Span other_value) {
    if (value <= other_value) return;
    Add(std::move(option), "{} is longer than {} ({}); shorten it, or raise {}", ExactDuration(ToDuration(value)),
        other, ExactDuration(ToDuration(other_value)), other);
  }

  void Sizes() {
    const uint64_t message = options_.grpc.receive_message_bytes_max;
    const uint64_t memory = options_.grpc.memory_max;
    const BrokerOptions::Storage& storage = options_.storage;
    const uint64_t mailbox = options_.mailbox.bytes;
    const uint64_t log = options_.core.max_log_bytes_per_task;
    Fits("limits.payload", options_.api.payload);
    Fits("limits.result", options_.api.result);
    Fits("limits.checkpoint", options_.api.checkpoint);
    if (mailbox < message) {
      Add("limits.mailbox", "{} cannot hold one message of limits.message ({}); raise it", ExactSize(mailbox),
          ExactSize(message));
    }
    if (log < options_.api.log_line) {
      Add("limits.log_bytes_per_task", "{} cannot hold one line of limits.log_line ({}); raise it", ExactSize(log),
          ExactSize(options_.api.log_line));
    }
    // Memtables are charged to the block cache.
    if (memory / 2 < mailbox + storage.block_cache) {
      Add("limits.memory",
          "half of {} is less than the sum of limits.mailbox and storage.block_cache ({}); raise it, or lower those",
          ExactSize(memory), ExactSize(mailbox + storage.block_cache));
    } else if (const uint64_t partitions = options_.cluster.partitions.size() + 1;
               memory / 2 < partitions * (mailbox + storage.block_cache)) {
      Add("limits.memory",
          "{} is too small for {} partitions, each with limits.mailbox and storage.block_cache; set it to {}, or lower "
          "those",
          ExactSize(memory), partitions, ExactSize(2 * partitions * (mailbox + storage.block_cache)));
    }
    if (storage.memtables > storage.block_cache) {
      Add("storage.memtables",
          "{} is more than storage.block_cache ({}), which includes the memtables; lower it, or raise the cache size",
          ExactSize(storage.memtables), ExactSize(storage.block_cache));
    }
  }

  // A task with the largest payload (a report of the largest result) and full headers has to fit into one message.
  void Fits(std::string_view option, uint64_t bytes) {
    const uint64_t needed = bytes + options_.api.headers + kMessageOverhead;
    if (options_.grpc.receive_message_bytes_max >= needed) return;
    Add("limits.message", "{} is too small for {} ({}) with its headers; set it to at least {}, or lower {}",
        ExactSize(options_.grpc.receive_message_bytes_max), option, ExactSize(bytes), ExactSize(needed), option);
  }

  const BrokerOptions& options_;
  ConfigErrors errors_;
};

}  // namespace

bool BrokerOptions::HasProxyUsers() const { return !web.user_header.empty(); }

std::vector<std::string> BrokerOptions::Warnings() const {
  std::vector<std::string> warnings = BackupDirWarnings(backup.dir, data_dir);
  if (access_file.empty()) return warnings;
  const absl::StatusOr<std::string> text = ReadAccessFile(access_file);
  const absl::StatusOr<AccessPolicy> policy = text.ok() ? ParseAccessFile(*text, access_file) : text.status();
  if (!policy.ok()) {
    warnings.emplace_back(policy.status().message());
    return warnings;
  }
  const std::vector<std::string> access_warnings = AccessWarnings(*policy, access_file, HasProxyUsers(), WallNow());
  warnings.insert(warnings.end(), access_warnings.begin(), access_warnings.end());
  for (const Issuer& issuer : policy->issuers()) {
    if (const absl::Status files = oidc::CheckIssuerFiles(issuer); !files.ok()) warnings.emplace_back(files.message());
  }
  return warnings;
}

ConfigErrors BrokerOptions::Validate() const { return Validator(*this).Run(); }

bool BrokerOptions::ServesReflection() const {
  if (grpc_reflection) return *grpc_reflection;
  const absl::StatusOr<ListenAddress> address = ParseListenAddress(grpc.address);
  return address.ok() && address->IsLoopback();
}

std::string BrokerOptions::WebAddress() const {
  if (web.address != kAutoWebAddress) return web.address;
  const absl::StatusOr<ListenAddress> address = ParseListenAddress(grpc.address);
  const bool usual = address.ok() && address->port == ParseListenAddress(GrpcServerOptions().address)->port;
  // One who has given the usual web port to the metrics keeps it for those.
  const bool taken = http.address.ends_with(kUsualWebAddress.substr(kUsualWebAddress.find(':')));
  return usual && !taken ? std::string(kUsualWebAddress) : "";
}

uint64_t BrokerOptions::DiskWatermark(uint64_t disk_bytes) const {
  // The space that tasks need to finish does not grow with the disk.
  return disk.watermark.value_or(std::clamp<uint64_t>(disk_bytes / 20, 1'000'000'000, 5'000'000'000));
}

uint64_t BrokerOptions::DiskBallast() const {
  // To open the database anew, as much is written as the memtables hold; then tasks are finished in the rest.
  return disk.ballast.value_or(storage.memtables + (uint64_t{32} << 20));
}

v1::GetLimitsResponse ListLimits(const BrokerOptions& options) {
  BrokerOptions shown;
  OptionSet set;
  DeclareOptions(&shown, &set);
  shown = options;  // the set has noted the defaults
  v1::GetLimitsResponse limits;
  for (const Option& option : set.options()) {
    const OptionText& about = option.about();
    const std::string section = about.path.substr(0, about.path.find('.'));
    if (std::find(std::begin(kLimits), std::end(kLimits), section) == std::end(kLimits)) continue;
    v1::Limit* const limit = limits.add_limits();
    limit->set_option(about.path);
    limit->set_value(option.Text());
    limit->set_default_value(option.default_text());
    limit->set_description(about.what + " " + about.why);
  }
  return limits;
}

std::string CommentedBrokerConfig() {
  BrokerOptions defaults;
  OptionSet set;
  DeclareOptions(&defaults, &set);
  return RenderCommented(
      set,
      "All penstock-broker options, with their defaults. Delete the ones that you do not change.\n"
      "Start with: penstock-broker --config FILE. Validate with: penstock-broker --config FILE --check-config.\n"
      "Flags (--limits.payload) override environment variables (PENSTOCK_LIMITS__PAYLOAD), which override this file.\n"
      "Durations: 250ms, 30s, 5m, 1h30m, 7d. Sizes: 4096, 64 KiB, 1 MiB, 1 GB.");
}

}  // namespace penstock::broker
