#include "worker/relay/kafka/handle.h"

#include <span>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_join.h"
#include "common/logging.h"
#include "common/status.h"
#include "fmt/format.h"
#include "worker/relay/secret.h"

namespace penstock::relay::kafka {
namespace {

constexpr int kFirstVersionWithCorrectScram = 0x020601ff;

absl::Status SetProperties(const Properties& properties, rd_kafka_conf_t* conf) {
  char error[512];
  for (const auto& [name, value] : properties) {
    if (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), error, sizeof(error)) != RD_KAFKA_CONF_OK) {
      if (name.starts_with("sasl.oauthbearer.") && absl::StrContains(error, "not supported in this build")) {
        return absl::InvalidArgumentError(
            fmt::format("librdkafka {} was built without OAuth/OIDC, which {} requires; install a librdkafka.so.1 that "
                        "was built with libcurl, such as conda-forge's",
                        rd_kafka_version_str(), name));
      }
      return absl::InvalidArgumentError(error);
    }
  }
  return absl::OkStatus();
}

// Without a token provider, librdkafka would wait for a token forever.
absl::Status CheckTokenProvider(const rd_kafka_conf_t* conf) {
  if (GetProperty(conf, "sasl.mechanisms") != "OAUTHBEARER" || GetProperty(conf, "sasl.oauthbearer.method") == "oidc" ||
      GetProperty(conf, "enable.sasl.oauthbearer.unsecure.jwt") == "true") {
    return absl::OkStatus();
  }
  return absl::InvalidArgumentError("OAUTHBEARER has no source of tokens; set sasl.oauthbearer.method to oidc");
}

// Without a matching security.protocol, librdkafka would ignore these properties and connect in plain text.
absl::Status CheckSecurityProtocol(const Properties& properties, const std::string& protocol) {
  for (const auto& [name, value] : properties) {
    if ((name.starts_with("ssl.") && !protocol.ends_with("ssl")) ||
        (name.starts_with("sasl.") && !protocol.starts_with("sasl"))) {
      return absl::InvalidArgumentError(fmt::format("{} has no effect with security.protocol {}", name, protocol));
    }
  }
  return absl::OkStatus();
}

void WriteLog(const rd_kafka_t* /*client*/, int level, const char* facility, const char* line) {
  constexpr int kSyslogWarning = 4;
  // Connection failures also reach Handle::OnError.
  const bool important = level <= kSyslogWarning && std::string_view(facility) != "FAIL";
  LogFor("relay").log(important ? spdlog::level::warn : spdlog::level::debug, "librdkafka: {}", std::string_view(line));
}

}  // namespace

absl::StatusOr<Owned<rd_kafka_conf_t>> MakeConf(const TopicOptions& options, const Properties& defaults,
                                                const Properties& overrides) {
  Owned<rd_kafka_conf_t> conf(rd_kafka_conf_new());
  const Properties common = {{"bootstrap.servers", absl::StrJoin(options.brokers, ",")},
                             {"client.id", "penstock-relay"},
                             {"socket.keepalive.enable", "true"},
                             {"socket.nagle.disable", "true"},
                             {"socket.timeout.ms", "15000"},
                             {"topic.metadata.refresh.interval.ms", "10000"}};
  RETURN_IF_ERROR(SetProperties(common, conf.get()));
  RETURN_IF_ERROR(SetProperties(defaults, conf.get()));
  RETURN_IF_ERROR(SetProperties(options.properties, conf.get()));
  for (const auto& [name, file] : options.property_files) {
    ASSIGN_OR_RETURN(const std::string secret, ReadSecret("property_files." + name, file));
    if (!SetProperties({{name, secret}}, conf.get()).ok()) {  // that error may quote the secret
      return absl::InvalidArgumentError(fmt::format("{} is unknown, or its value in {} is invalid", name, file));
    }
  }
  RETURN_IF_ERROR(SetProperties(overrides, conf.get()));
  const std::string protocol = GetProperty(conf.get(), "security.protocol");
  RETURN_IF_ERROR(CheckSecurityProtocol(options.properties, protocol));
  RETURN_IF_ERROR(CheckSecurityProtocol(options.property_files, protocol));
  RETURN_IF_ERROR(CheckTokenProvider(conf.get()));
  return conf;
}

std::string GetProperty(const rd_kafka_conf_t* conf, const char* name) {
  char value[64] = "";
  size_t size = sizeof(value);
  return rd_kafka_conf_get(conf, name, value, &size) == RD_KAFKA_CONF_OK ? std::string(value) : std::string();
}

absl::Status Handle::Open(rd_kafka_type_t type, Owned<rd_kafka_conf_t> conf, RebalanceCallback on_rebalance) {
  uses_scram_ = GetProperty(conf.get(), "sasl.mechanisms").starts_with("SCRAM");
  on_rebalance_ = std::move(on_rebalance);
  rd_kafka_conf_set_opaque(conf.get(), this);
  rd_kafka_conf_set_log_cb(conf.get(), WriteLog);
  rd_kafka_conf_set_error_cb(conf.get(), OnError);
  if (on_rebalance_) rd_kafka_conf_set_rebalance_cb(conf.get(), OnRebalance);
  char error[512];
  rd_kafka_conf_t* const released = conf.release();
  client_.reset(rd_kafka_new(type, released, error, sizeof(error)));
  if (client_ != nullptr) return absl::OkStatus();
  rd_kafka_conf_destroy(released);
  return Annotate(absl::InvalidArgumentError(error), "cannot create a Kafka client");
}

// rd_kafka_query_watermark_offsets would ignore its timeout in many versions, and wait until a dead leader returns.
rd_kafka_resp_err_t Handle::ResolveOffsets(const std::string& topic, int timeout_ms, Offsets* offsets) const {
  if (offsets->empty()) return RD_KAFKA_RESP_ERR_NO_ERROR;
  const Owned<rd_kafka_topic_partition_list_t> list(
      rd_kafka_topic_partition_list_new(static_cast<int>(offsets->size())));
  for (const auto& [partition, query] : *offsets) {
    rd_kafka_topic_partition_list_add(list.get(), topic.c_str(), partition)->offset = query;
  }
  const rd_kafka_resp_err_t code = rd_kafka_offsets_for_times(get(), list.get(), timeout_ms);
  if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return code;
  for (const rd_kafka_topic_partition_t& entry : std::span(list->elems, list->cnt)) {
    if (entry.err != RD_KAFKA_RESP_ERR_NO_ERROR) return entry.err;
    const int64_t query = std::exchange((*offsets)[entry.partition], entry.offset);
    if (query < 0 && entry.offset < 0) return RD_KAFKA_RESP_ERR_OFFSET_NOT_AVAILABLE;
  }
  return RD_KAFKA_RESP_ERR_NO_ERROR;
}

void Handle::WakeFetchers(const std::string& topic, const Offsets& partitions) const {
  if (HasFetchQueueBackoff()) return;
  Offsets offsets = FillOffsets(partitions, RD_KAFKA_OFFSET_END);
  // Only the request matters. If it fails, the fetchers wake up by themselves.
  ResolveOffsets(topic, /*timeout_ms=*/1'000, &offsets);
}

absl::Status Handle::Check(rd_kafka_resp_err_t code, std::string_view action) const {
  if (code == RD_KAFKA_RESP_ERR_NO_ERROR) return absl::OkStatus();
  std::string message = fmt::format("cannot {}: {}", action, rd_kafka_err2str(code));
  MutexLock lock(mu_);
  if (!cause_.empty()) message += "; last Kafka client error: " + cause_;
  return absl::UnavailableError(message);
}

void Handle::OnError(rd_kafka_t* /*client*/, int code, const char* reason, void* opaque) {
  if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) return;  // follows the error that has the cause
  Handle& self = *static_cast<Handle*>(opaque);
  const std::string_view text = reason;
  std::string cause(text.substr(0, text.find(" (after ")));  // timings would make each repetition a new log line
  if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION && self.uses_scram_ &&
      rd_kafka_version() < kFirstVersionWithCorrectScram) {
    cause += fmt::format(
        "; librdkafka {} cannot use SCRAM with Kafka 4, even with valid credentials: install "
        "librdkafka 2.6.1 or later, or use PLAIN over TLS or a client certificate",
        rd_kafka_version_str());
  }
  MutexLock lock(self.mu_);
  // One unreachable address must not hide why the others rejected the client.
  if (self.cause_.empty() || code != RD_KAFKA_RESP_ERR__TRANSPORT) self.cause_ = std::move(cause);
}

void Handle::OnRebalance(rd_kafka_t* client, rd_kafka_resp_err_t event, rd_kafka_topic_partition_list_t* partitions,
                         void* opaque) {
  static_cast<Handle*>(opaque)->on_rebalance_(client, event, *partitions);
}

}  // namespace penstock::relay::kafka
