#ifndef PENSTOCK_BROKER_MODEL_RELEASE_H_
#define PENSTOCK_BROKER_MODEL_RELEASE_H_

// A task that is pinned to a release has a type with a reserved label, which only the workers of that release have.

#include <cstddef>
#include <string>
#include <string_view>

#include "broker/model/workflow.h"

namespace penstock::broker::releases {

inline constexpr size_t kMaxReleaseBytes = 128;
// Sorts after every valid label and before flows::kStepsLabel.
inline constexpr std::string_view kLabelPrefix = "~code-release=";

// The release in a LabelText; empty: none.
inline std::string_view ReleaseOf(std::string_view labels) {
  const size_t prefix = labels.find(kLabelPrefix);
  if (prefix == std::string_view::npos) return {};
  labels.remove_prefix(prefix + kLabelPrefix.size());
  return labels.substr(0, labels.find('\n'));
}

// A LabelText without its reserved lines.
inline std::string_view UserLabels(std::string_view labels) {
  labels = labels.substr(0, labels.find('~'));
  if (labels.ends_with('\n')) labels.remove_suffix(1);
  return labels;
}

// The labels of a started handler, and of the workers that can continue it. `release` may be empty.
inline std::string StartedLabels(std::string_view labels, std::string_view release) {
  std::string text(UserLabels(labels));
  if (!text.empty()) text += '\n';
  if (!release.empty()) text.append(kLabelPrefix).append(release).append("\n");
  return text.append(flows::kStepsLabel);
}

}  // namespace penstock::broker::releases

#endif  // PENSTOCK_BROKER_MODEL_RELEASE_H_
