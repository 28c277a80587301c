#ifndef PENSTOCK_COMMON_EDIT_DISTANCE_H_
#define PENSTOCK_COMMON_EDIT_DISTANCE_H_

#include <algorithm>
#include <string_view>
#include <vector>

namespace penstock {

// The number of insertions, deletions, substitutions and adjacent transpositions that turn `a` into `b`.
inline size_t EditDistance(std::string_view a, std::string_view b) {
  std::vector<size_t> before(b.size() + 1), last(b.size() + 1), now(b.size() + 1);
  for (size_t j = 0; j <= b.size(); ++j) last[j] = j;
  for (size_t i = 1; i <= a.size(); ++i) {
    now[0] = i;
    for (size_t j = 1; j <= b.size(); ++j) {
      now[j] = std::min({last[j] + 1, now[j - 1] + 1, last[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1]) now[j] = std::min(now[j], before[j - 2] + 1);
    }
    before.swap(last);
    last.swap(now);
  }
  return last[b.size()];
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_EDIT_DISTANCE_H_
