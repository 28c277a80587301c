#include "broker/api/cursors/source_status.h"

namespace penstock::broker {

const char* SourceStateName(cursors::SourceState state) {
  switch (state) {
    case cursors::SourceState::kStarting:
      return "starting";
    case cursors::SourceState::kUp:
      return "up";
    case cursors::SourceState::kBlind:
      return "blind";
    case cursors::SourceState::kContested:
      return "contested";
    case cursors::SourceState::kDown:
      break;
  }
  return "down";
}

}  // namespace penstock::broker
