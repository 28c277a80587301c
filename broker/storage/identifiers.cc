#include "broker/storage/identifiers.h"

#include "broker/model/queue_metadata.h"
#include "broker/storage/wire_fields.h"
#include "common/coding.h"

namespace penstock::broker {
namespace {

// Field numbers of penstock.v1.TaskSpec.
enum SpecField : uint8_t {
  kSpecHeaders = 5,
  kSpecUniqueKey = 12,
  kSpecTags = 14,
  kSpecKey = 15,
  kSpecGroup = 16,
  kSpecParent = 23
};

void PutBytesField(uint64_t field, std::string_view value, std::string* out) {
  PutVarint(out, field << 3 | kWireBytes);
  PutBytes(out, value);
}

bool IsFormerKeyHeader(uint64_t field, std::string_view entry) {
  return field == kSpecHeaders && FindBytesField(entry, 1) == kFormerUniqueKeyHeader;
}

}  // namespace

void AppendIdentifiers(std::string_view spec, std::string* out) {
  bool has_former_key = false;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view value, std::string_view encoded) {
    if (field == kSpecUniqueKey || field == kSpecTags || field == kSpecKey || field == kSpecGroup ||
        field == kSpecParent) {
      out->append(encoded);
    } else if (IsFormerKeyHeader(field, value)) {
      has_former_key = true;
    }
  });
  if (!has_former_key) return;
  std::string unique_key;
  PutBytesField(1, FindUniqueKey(spec), &unique_key);
  PutBytesField(kSpecUniqueKey, unique_key, out);
}

std::string_view FindUniqueKey(std::string_view spec) {
  std::string_view current;
  std::string_view former;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view value, std::string_view) {
    if (field == kSpecUniqueKey) current = FindBytesField(value, 1);
    if (IsFormerKeyHeader(field, value)) former = FindBytesField(value, 2);
  });
  return current.empty() ? former : current;
}

std::string_view FindGroup(std::string_view spec) { return FindBytesField(spec, kSpecGroup); }

std::string IdentifiersOf(const records::TaskRecord& record) {
  std::string identifiers = record.identifiers();
  if (identifiers.empty()) AppendIdentifiers(record.input(), &identifiers);
  return identifiers;
}

std::string IdentifiersOf(const FinishedTask& task) {
  std::string identifiers(task.identifiers);
  if (identifiers.empty()) {
    AppendIdentifiers(FindBytesField(task.record, records::TaskRecord::kInputFieldNumber), &identifiers);
  }
  return identifiers;
}

}  // namespace penstock::broker
