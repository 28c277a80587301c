#ifndef PENSTOCK_BROKER_STORAGE_PAYLOAD_PREVIEW_H_
#define PENSTOCK_BROKER_STORAGE_PAYLOAD_PREVIEW_H_

#include <cstddef>
#include <string>
#include <string_view>

namespace penstock::broker {

// Enough for what a list shows of a payload. Part of the storage format.
inline constexpr size_t kPayloadPreviewBytes = 256;

struct SpecPreview {
  std::string spec;       // with the beginning of its payload
  std::string_view rest;  // of the payload, in the original
};

// Splits a serialized TaskSpec without parsing it.
SpecPreview CutPayload(std::string_view spec);

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_STORAGE_PAYLOAD_PREVIEW_H_
