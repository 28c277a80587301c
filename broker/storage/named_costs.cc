#include "broker/storage/named_costs.h"

#include <algorithm>

#include "broker/storage/wire_fields.h"
#include "common/coding.h"

namespace penstock::broker {
namespace {

constexpr uint64_t kSpecNamedCosts = 25;

// A map entry has the unit in field 1, and the amount in field 2 unless it is 0.
uint64_t AmountOfEntry(std::string_view entry) {
  Decoder decoder(entry);
  while (!decoder.done()) {
    if (decoder.Varint() == (2 << 3 | kWireVarint)) return decoder.Varint();
    decoder.Bytes();
  }
  return 0;
}

}  // namespace

std::optional<uint64_t> FindNamedCost(std::string_view spec, std::string_view unit) {
  std::optional<uint64_t> amount;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view entry, std::string_view) {
    if (field == kSpecNamedCosts && FindBytesField(entry, 1) == unit) amount = AmountOfEntry(entry);
  });
  return amount;
}

uint64_t LargestNamedCost(std::string_view spec) {
  uint64_t largest = 0;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view entry, std::string_view) {
    if (field == kSpecNamedCosts) largest = std::max(largest, AmountOfEntry(entry));
  });
  return largest;
}

std::string ExtractNamedCosts(std::string_view spec) {
  std::string costs;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view, std::string_view encoded) {
    if (field == kSpecNamedCosts) costs.append(encoded);
  });
  return costs;
}

}  // namespace penstock::broker
