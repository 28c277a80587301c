#ifndef PENSTOCK_CLIENT_SPOOL_FORMAT_H_
#define PENSTOCK_CLIENT_SPOOL_FORMAT_H_

// The names and contents of spool files; see docs/internals/spool-format.md.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "penstock/v1/task_service.pb.h"

namespace penstock::spool {

inline constexpr uint64_t kBlockBytes = 4096;

struct FileName {
  static FileName Make(uint64_t sequence, std::string_view request_id, uint64_t size);
  static std::optional<FileName> Parse(std::string_view text);

  uint64_t charged_bytes() const { return (size + kBlockBytes - 1) / kBlockBytes * kBlockBytes; }
  bool operator<(const FileName& other) const { return text < other.text; }

  std::string text = {};
  uint64_t sequence = 0;
  uint64_t size = 0;
};

std::string EncodeFile(const v1::EnqueueManyRequest& request);
// DataLoss: the file is corrupt.
absl::StatusOr<v1::EnqueueManyRequest> DecodeFile(std::string_view file);
// Adds the file to the request's `following`, unless it is corrupt or has no tasks. Returns whether it did.
bool AppendFollowing(std::string_view file, v1::EnqueueManyRequest* request);

}  // namespace penstock::spool

#endif  // PENSTOCK_CLIENT_SPOOL_FORMAT_H_
