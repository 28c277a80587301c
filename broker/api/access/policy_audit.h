#ifndef PENSTOCK_BROKER_API_ACCESS_POLICY_AUDIT_H_
#define PENSTOCK_BROKER_API_ACCESS_POLICY_AUDIT_H_

#include <memory>
#include <optional>
#include <utility>

#include "broker/api/access/audit_log.h"
#include "broker/api/access/gate.h"
#include "broker/storage/store.h"
#include "common/mutex.h"

namespace penstock::broker {

// Audits changes of the access file. The last audited permissions and tokens are stored, so that the leader also
// finds changes that were made while it was down or a follower. Only partition 0 writes audit entries. Any thread.
class PolicyAudit {
 public:
  PolicyAudit(ApiContext& context, const Gate& gate, AuditLog& log) : context_(context), gate_(gate), log_(log) {}

  void EnterEngine();
  void LeaveEngine();
  // Records how the gate's policy differs from the last audited one. Does not block.
  void Update();

 private:
  void Store(const records::AccessRecord& record);

  ApiContext& context_;
  const Gate& gate_;
  AuditLog& log_;

  Mutex mu_;
  bool leads_ ABSL_GUARDED_BY(mu_) = false;
  // Absent: this store has never been used with an access file.
  std::optional<records::AccessRecord> audited_ ABSL_GUARDED_BY(mu_);
};

// Whether the partition's data was last served with an access file.
absl::StatusOr<bool> HadAccessControl(const StoreReader& store, uint8_t partition);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_API_ACCESS_POLICY_AUDIT_H_
