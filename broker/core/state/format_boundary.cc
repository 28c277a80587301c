#include "broker/core/state/format_boundary.h"

#include <string>
#include <string_view>

#include "common/coding.h"

namespace penstock::broker {
namespace {

constexpr char kFormatBoundaryKind = 'f';

}  // namespace

void StoreFormatBoundary(CoreContext& context, BlockId first) {
  std::string body;
  PutBig64(&body, first.value());
  context.PutBody(Family::kMeta, context.keys.First(kFormatBoundaryKind), body);
}

bool PredatesFormat7(CoreContext& context, TaskId task) {
  const std::string key = context.keys.First(kFormatBoundaryKind);
  const absl::StatusOr<std::string> value = context.commit.Get(Family::kMeta, key);
  if (absl::IsNotFound(value.status())) return false;
  const absl::StatusOr<std::string_view> body = value.ok() ? OpenValue(key, *value) : value.status();
  if (!body.ok()) context.Unreadable(body.status(), "the first block of format 7");
  return body.ok() && task.block() < Decoder(*body).Big64();
}

}  // namespace penstock::broker
