#ifndef PENSTOCK_BROKER_MODEL_LABELS_H_
#define PENSTOCK_BROKER_MODEL_LABELS_H_

// Labels of workers, as the core compares them and as records and messages keep them.

#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_join.h"

namespace penstock::broker {

// A set of labels as one text, by which the core knows it: "key=value" lines in the order of their keys. Keys and
// values hold neither '=' nor line ends. `Map`: std::map, or one of a Protobuf message, which has no order.
template <class Map = std::map<std::string, std::string>>
std::string LabelText(const Map& labels) {
  if (labels.empty()) return {};
  const std::map<std::string, std::string> sorted(labels.begin(), labels.end());
  return absl::StrJoin(sorted, "\n", absl::PairFormatter("="));
}

// The lines of a LabelText: "key=value" each.
inline std::vector<std::string_view> SplitLabels(std::string_view text) {
  std::vector<std::string_view> lines;
  while (!text.empty()) {
    const size_t end = std::min(text.find('\n'), text.size());
    lines.push_back(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
  }
  return lines;
}

// The reverse of LabelText.
template <class Map>
void SetLabels(std::string_view text, Map* out) {
  for (std::string_view line : SplitLabels(text)) {
    const size_t equals = line.find('=');
    (*out)[std::string(line.substr(0, equals))] = std::string(line.substr(equals + 1));
  }
}

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_MODEL_LABELS_H_
