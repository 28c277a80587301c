#ifndef PENSTOCK_BROKER_STORAGE_DIFFERENCES_H_
#define PENSTOCK_BROKER_STORAGE_DIFFERENCES_H_

#include <cstdint>

#include "common/coding.h"

namespace penstock::broker {

// Writes `value - before` for Decoder::Signed. Faster than WriteVarint where most differences take one byte.
template <class Number>
char* WriteDifference(char* out, Number value, Number before) {
  const uint64_t code = ZigZag(static_cast<int64_t>(static_cast<uint64_t>(value) - static_cast<uint64_t>(before)));
  if (code >= 0x80) return WriteVarint(out, code);
  *out = static_cast<char>(code);
  return out + 1;
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_DIFFERENCES_H_
