#include "broker/server/cluster_watch.h"

#include <utility>

#include "broker/cluster/health/settings.h"
#include "common/access/sqs_keys.h"

namespace penstock::broker {

ClusterWatch::ClusterWatch(const BrokerOptions& options, bool has_web_port,
                           const std::shared_ptr<const AccessPolicy>& policy)
    : options_(options), etcd_(options.cluster) {
  BrokerOptions bound;
  OptionSet declarations;
  DeclareOptions(&bound, &declarations);
  bound = options;
  // Compare the effect of these, not their spelling.
  if (!has_web_port) bound.web.address.clear();
  bound.grpc_reflection = options.ServesReflection();
  bound.cluster.partitions = {options.cluster.placement().text()};
  settings_ = health::ComparableSettings(declarations);
  if (!options.sqs.key_file.empty()) {
    const absl::StatusOr<std::string> key = sqs_keys::ReadMasterKey(options.sqs.key_file);
    Set("sqs.key_file",
        key.ok() ? "fingerprint " + sqs_keys::DeriveSecret(*key, "fingerprint").substr(0, 12) : "unreadable");
  }
  Update(policy);
}

void ClusterWatch::Set(const std::string& name, const std::string& value) {
  for (wire::Settings::Setting& setting : *settings_.mutable_settings()) {
    if (setting.name() == name) setting.set_value(value);
  }
}

void ClusterWatch::Update(const std::shared_ptr<const AccessPolicy>& policy) {
  if (policy != nullptr && std::exchange(policy_, policy) != policy)
    Set("access.file", health::PolicyFingerprint(*policy));
  if (!options_.tls.client_ca_file.empty()) Set("tls.client_ca", health::CaFingerprint(options_.tls.client_ca_file));
  auto serialized = std::make_shared<const std::string>(settings_.SerializeAsString());
  MutexLock lock(mu_);
  serialized_ = std::move(serialized);
}

health::LocalState ClusterWatch::state() const {
  MutexLock lock(mu_);
  return {etcd_.snapshot(), serialized_};
}

}  // namespace penstock::broker
