#include "client/spool/format.h"

#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/crypto/digest.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::spool {
namespace {

constexpr std::string_view kMagic = "PSTKSPL1";
constexpr std::string_view kExtension = ".task";
constexpr size_t kBodyOffset = kMagic.size() + kSha256Bytes;

template <class Request>
absl::StatusOr<Request> DecodeAs(std::string_view file) {
  if (file.size() < kBodyOffset || !file.starts_with(kMagic)) {
    return absl::DataLossError("the file is truncated or has an unknown format");
  }
  const std::string_view body = file.substr(kBodyOffset);
  if (file.substr(kMagic.size(), kSha256Bytes) != Sha256(body)) {
    return absl::DataLossError("the checksum does not match");
  }
  Request request;
  if (!request.ParseFromArray(body.data(), static_cast<int>(body.size()))) {
    return absl::DataLossError("the request cannot be parsed");
  }
  return request;
}

}  // namespace

FileName FileName::Make(uint64_t sequence, std::string_view request_id, uint64_t size) {
  return {fmt::format("{:020}-{}-{}{}", sequence, request_id, size, kExtension), sequence, size};
}

std::optional<FileName> FileName::Parse(std::string_view text) {
  if (!text.ends_with(kExtension)) return std::nullopt;
  const std::string_view stem = text.substr(0, text.size() - kExtension.size());
  if (stem.find_first_not_of("0123456789abcdef-") != std::string_view::npos) return std::nullopt;
  const std::vector<absl::string_view> parts = absl::StrSplit(ToAbsl(stem), '-');
  if (parts.size() != 3 || parts[0].size() != 20 || parts[1].size() != 32 || parts[2].size() > 10) return std::nullopt;
  FileName name{.text = std::string(text)};
  if (!absl::SimpleAtoi(parts[0], &name.sequence) || !absl::SimpleAtoi(parts[2], &name.size)) return std::nullopt;
  return name;
}

std::string EncodeFile(const v1::EnqueueManyRequest& request) {
  const std::string body = request.SerializeAsString();
  return std::string(kMagic) + Sha256(body) + body;
}

absl::StatusOr<v1::EnqueueManyRequest> DecodeFile(std::string_view file) {
  return DecodeAs<v1::EnqueueManyRequest>(file);
}

bool AppendFollowing(std::string_view file, v1::EnqueueManyRequest* request) {
  absl::StatusOr<v1::FollowingEnqueue> next = DecodeAs<v1::FollowingEnqueue>(file);
  if (!next.ok() || next->tasks().empty()) return false;
  *request->add_following() = *std::move(next);
  return true;
}

}  // namespace penstock::spool
