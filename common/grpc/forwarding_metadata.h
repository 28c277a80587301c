#ifndef PENSTOCK_COMMON_GRPC_FORWARDING_METADATA_H_
#define PENSTOCK_COMMON_GRPC_FORWARDING_METADATA_H_

// The metadata by which clients and followers negotiate forwarding (docs/reference/api.md).

#include <algorithm>
#include <map>
#include <optional>
#include <string>

#include "grpcpp/support/string_ref.h"

namespace penstock {

// Request: "1" asks a follower to forward a bidirectional stream instead of rejecting it with NOT_LEADER.
inline constexpr char kForwardKey[] = "penstock-forward";
// Request: limits kForwardKey to the leaders with these comma-separated endpoints.
inline constexpr char kUnreachableKey[] = "penstock-unreachable";
// Response: "1" on a forwarded bidirectional stream.
inline constexpr char kForwardedKey[] = "penstock-forwarded";
// Response of a follower in a cluster with one partition: the leader's endpoint.
inline constexpr char kLeaderKey[] = "penstock-leader";

// gRPC aborts the process on a value that is not printable ASCII.
inline bool IsValidMetadata(const std::string& value) {
  return std::all_of(value.begin(), value.end(), [](char c) { return c >= ' ' && c <= '~'; });
}

inline std::optional<std::string> FindMetadata(const std::multimap<grpc::string_ref, grpc::string_ref>& metadata,
                                               const char* key) {
  const auto found = metadata.find(key);
  if (found == metadata.end()) return std::nullopt;
  return std::string(found->second.data(), found->second.size());
}

}  // namespace penstock

#endif  // PENSTOCK_COMMON_GRPC_FORWARDING_METADATA_H_
