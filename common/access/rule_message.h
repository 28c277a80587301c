#ifndef PENSTOCK_COMMON_ACCESS_RULE_MESSAGE_H_
#define PENSTOCK_COMMON_ACCESS_RULE_MESSAGE_H_

#include <string>

#include "common/access/policy.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock {

inline void ShowRule(const AccessRule& rule, v1::AccessRule* out) {
  out->mutable_who()->Assign(rule.who.begin(), rule.who.end());
  out->mutable_queues()->Assign(rule.queues.begin(), rule.queues.end());
  for (const std::string_view right : rule.rights.Names()) out->add_rights(std::string(right));
  out->set_line(rule.line);
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_ACCESS_RULE_MESSAGE_H_
