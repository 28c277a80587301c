#ifndef PENSTOCK_CLIENT_MERGE_MASK_H_
#define PENSTOCK_CLIENT_MERGE_MASK_H_

#include <string>
#include <vector>

#include "absl/algorithm/container.h"
#include "google/protobuf/field_mask.pb.h"

namespace penstock {

// The update_mask of a schedule or throttle. It merges the `nested` settings, and resets the paths in `reset`. A nested
// setting that is reset as a whole is left out, so that the broker replaces it.
inline google::protobuf::FieldMask MergeMask(const std::vector<std::string>& nested,
                                             const std::vector<std::string>& reset) {
  google::protobuf::FieldMask mask;
  for (const auto* paths : {&nested, &reset}) {
    for (const std::string& path : *paths) {
      const std::string root = path.substr(0, path.find('.'));
      if (!absl::c_linear_search(nested, root) || !absl::c_linear_search(reset, root)) mask.add_paths(path);
    }
  }
  return mask;
}

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_MERGE_MASK_H_
