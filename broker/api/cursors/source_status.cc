#include "broker/api/cursors/source_status.h"

#include <string>
#include <utility>

#include "fmt/format.h"

namespace penstock::broker {
namespace {

void AddSourceLines(std::vector<std::string> lines, google::protobuf::RepeatedPtrField<std::string>* out) {
  constexpr size_t kShownMax = 10;
  if (lines.size() > kShownMax + 1) {
    lines[kShownMax] =
        fmt::format("{} more messages about sources; run `penstock source list`", lines.size() - kShownMax);
    lines.resize(kShownMax + 1);
  }
  for (std::string& line : lines) out->Add(std::move(line));
}

}  // namespace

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

void AddSourceStatus(const std::vector<cursors::Source>& sources, const Pass* pass, v1::BrokerStatus* out) {
  std::vector<std::string> problems;
  std::vector<std::string> notices;
  for (const cursors::Source& source : sources) {
    if (!Allows(pass, Right::kRead, source.queue)) continue;
    const std::string subject = source.queue == kAllQueues
                                    ? "source " + source.name
                                    : fmt::format("source {} of queue {}", source.name, source.queue);
    if (source.state != cursors::SourceState::kUp || !source.message.empty()) {
      std::vector<std::string>& lines = source.state > cursors::SourceState::kUp ? problems : notices;
      lines.push_back(fmt::format("{} is {}{}{}", subject, SourceStateName(source.state),
                                  source.message.empty() ? "" : ": ", source.message));
    }
    if (source.gaps.empty()) continue;
    problems.push_back(fmt::format("{} has a gap: {}; acknowledge it with `penstock source ack {}`", subject,
                                   source.gaps.back().message, source.name));
  }
  AddSourceLines(std::move(problems), out->mutable_problems());
  AddSourceLines(std::move(notices), out->mutable_notices());
}

}  // namespace penstock::broker
