#include "broker/core/recovery/key_index_audit.h"

#include <algorithm>
#include <string_view>

namespace penstock::broker {

void KeyIndexAudit::Expect(const lookup::Entries& entries, bool required) {
  for (const std::string& entry : entries) key_entries_.emplace_back(entry, required);
}

void KeyIndexAudit::Compare(AuditReader& reader) {
  std::sort(key_entries_.begin(), key_entries_.end());
  auto expected = key_entries_.begin();
  const auto skip_to = [&](std::string_view key) {
    for (; expected != key_entries_.end() && expected->first < key; ++expected) {
      if (!expected->second || !reader.context().key_index_built) continue;
      reader.ProblemOf(lookup::TaskOfEntry(expected->first), "task {} is missing from the key index");
    }
  };
  reader.Each(Family::kIndex, 'I', [&](std::string_view key, std::string_view) {
    skip_to(key);
    if (expected == key_entries_.end() || expected->first != key) {
      return reader.ProblemOf(lookup::TaskOfEntry(key), "the key index has a stale entry for {}");
    }
    ++expected;
  });
  skip_to(reader.context().keys.Past('I'));
}

}  // namespace penstock::broker
