#ifndef PENSTOCK_BROKER_CORE_RECOVERY_KEY_INDEX_AUDIT_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_KEY_INDEX_AUDIT_H_

#include <string>
#include <utility>
#include <vector>

#include "broker/core/lookup/key_index.h"
#include "broker/core/recovery/audit_reader.h"

namespace penstock::broker {

// Compares the key index with the entries that the stored tasks should have.
class KeyIndexAudit {
 public:
  void Expect(const lookup::Entries& entries, bool required);
  void Compare(AuditReader& reader);

 private:
  std::vector<std::pair<std::string, bool>> key_entries_;  // false: the index may lack it
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_KEY_INDEX_AUDIT_H_
