#ifndef PENSTOCK_BROKER_API_ACCESS_AUDIT_CHOICE_H_
#define PENSTOCK_BROKER_API_ACCESS_AUDIT_CHOICE_H_

#include <cstdint>
#include <memory>

#include "absl/status/statusor.h"
#include "broker/api/access/gate.h"
#include "broker/api/api_limits.h"
#include "broker/model/types.h"
#include "penstock/v1/access_service.pb.h"

namespace penstock::broker {

// The entries of the audit that a caller has asked for and may see.
class AuditChoice {
 public:
  static absl::StatusOr<AuditChoice> Make(const v1::AuditFilter& filter, std::shared_ptr<const Pass> pass);

  // So are all before it.
  bool IsTooOld(const v1::AuditEntry& entry) const;
  bool Fits(const v1::AuditEntry& entry) const;

 private:
  v1::AuditFilter filter_;  // its text in small letters
  Time start_ = INT64_MIN;
  Time end_ = INT64_MAX;
  std::shared_ptr<const Pass> pass_;
};

// In PageToken::phase; its first place is AuditListing::before.
inline constexpr uint8_t kAuditPage = 'a';

struct AuditListing {
  AuditChoice choice;
  uint32_t page_size = 0;
  uint64_t before = UINT64_MAX;  // a position
};

absl::StatusOr<AuditListing> ToAuditListing(const v1::ListAuditEntriesRequest& request, const ApiLimits& limits,
                                            std::shared_ptr<const Pass> pass);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_AUDIT_CHOICE_H_
