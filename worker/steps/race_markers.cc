#include "worker/steps/race_markers.h"

#include "client/proto_time.h"
#include "common/coding.h"

namespace penstock::steps {
namespace {

constexpr char kExpiredMarker[] = "(lost race ";
constexpr char kPendingMarker[] = "(native timer ";

}  // namespace

std::string DeliveryPoint(uint32_t sequence) { return "before " + std::to_string(sequence); }

std::string SuspensionPoint(uint32_t seen) { return "after " + std::to_string(seen); }

v1::ApplyStepRequest EncodeRaceMarker(const std::string& point, const RaceMarker& marker) {
  v1::ApplyStepRequest request;
  request.set_name((marker.pending ? kPendingMarker : kExpiredMarker) + point + ")");
  SetProto(marker.elapsed, request.mutable_origin()->mutable_delay());
  std::string* const data = request.mutable_run()->mutable_result()->mutable_data();
  if (marker.deadline != absl::InfiniteDuration()) {
    PutSigned(data, absl::ToInt64Microseconds(marker.deadline));
    PutSigned(data, marker.spans_outcomes ? 1 : 0);
  }
  return request;
}

std::optional<RaceMarker> DecodeRaceMarker(const v1::Step& step) {
  const bool pending = step.name().starts_with(kPendingMarker);
  if (!pending && !step.name().starts_with(kExpiredMarker)) return std::nullopt;
  RaceMarker marker{pending, FromProto(step.origin().delay())};
  if (Decoder in(step.result().data()); !in.done()) {
    marker.deadline = absl::Microseconds(in.Signed());
    marker.spans_outcomes = in.Signed() != 0;
  }
  return marker;
}

const RaceMarker* FindRaceMarker(const std::map<std::string, RaceMarker>& markers, const std::string& point) {
  // A point has both if its timer expired while the first marker was being stored.
  for (const char* prefix : {kExpiredMarker, kPendingMarker}) {
    if (const auto found = markers.find(prefix + point + ")"); found != markers.end()) return &found->second;
  }
  return nullptr;
}

}  // namespace penstock::steps
