#ifndef PENSTOCK_BROKER_CLUSTER_HEALTH_SETTINGS_H_
#define PENSTOCK_BROKER_CLUSTER_HEALTH_SETTINGS_H_

#include <string>

#include "common/access/policy.h"
#include "common/config/option_set.h"
#include "penstock/internal/v1/link.pb.h"

namespace penstock::broker::health {

// The options in the form in which brokers compare them. Everybody who may read the status sees these values. A new
// option is compared and affects callers, unless a list in settings.cc says otherwise.
internal::v1::Settings ComparableSettings(const OptionSet& options);

// These ignore order, comments and formatting.
std::string PolicyFingerprint(const AccessPolicy& policy);
std::string CaFingerprint(const std::string& pem_file);

}  // namespace penstock::broker::health

#endif  // PENSTOCK_BROKER_CLUSTER_HEALTH_SETTINGS_H_
