#ifndef PENSTOCK_WORKER_STEPS_RACE_MARKERS_H_
#define PENSTOCK_WORKER_STEPS_RACE_MARKERS_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "penstock/v1/workflow_service.pb.h"

namespace penstock::steps {

// The state of the handler's native timers at a *point*: the delivery of an outcome, or a suspension. Times count from
// when a thread last entered or left the library.
struct RaceMarker {
  bool pending = false;                                // false: all timers had expired
  absl::Duration elapsed = {};                         // until the point
  absl::Duration deadline = absl::InfiniteDuration();  // of the earliest pending timer, if it is known
  bool spans_outcomes = false;                         // a timer from before the previous outcome may have expired
};

std::string DeliveryPoint(uint32_t sequence);
std::string SuspensionPoint(uint32_t seen);

// Markers are stored as `run` steps.
v1::ApplyStepRequest EncodeRaceMarker(const std::string& point, const RaceMarker& marker);
// Returns std::nullopt for other steps.
std::optional<RaceMarker> DecodeRaceMarker(const v1::Step& step);
// `markers` are keyed by the names of their steps. Returns null if the point has none.
const RaceMarker* FindRaceMarker(const std::map<std::string, RaceMarker>& markers, const std::string& point);

}  // namespace penstock::steps

#endif  // PENSTOCK_WORKER_STEPS_RACE_MARKERS_H_
