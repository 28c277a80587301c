#include "broker/storage/payload_preview.h"

#include <cstdint>

#include "broker/storage/wire_fields.h"
#include "common/coding.h"

namespace penstock::broker {

SpecPreview CutPayload(std::string_view spec) {
  constexpr uint64_t kPayloadField = 3;  // of penstock.v1.TaskSpec
  std::string_view payload;
  std::string_view encoded;
  VisitBytesFields(spec, [&](uint64_t field, std::string_view value, std::string_view whole) {
    if (field != kPayloadField) return;
    payload = value;
    encoded = whole;
  });
  if (payload.size() <= kPayloadPreviewBytes) return {std::string(spec), {}};
  const auto begin = static_cast<size_t>(encoded.data() - spec.data());
  SpecPreview preview{std::string(spec.substr(0, begin)), payload.substr(kPayloadPreviewBytes)};
  PutVarint(&preview.spec, kPayloadField << 3U | kWireBytes);
  PutBytes(&preview.spec, payload.substr(0, kPayloadPreviewBytes));
  preview.spec += spec.substr(begin + encoded.size());
  return preview;
}

}  // namespace penstock::broker
