#include "broker/api/workflows/callback_urls.h"

#include <optional>

#include "broker/api/router.h"
#include "common/coding.h"

namespace penstock::broker::workflows {
namespace {

constexpr std::string_view kCallbackPurpose = "callback";

absl::Status InvalidCallbackUrl() { return absl::NotFoundError("this callback URL is invalid"); }

}  // namespace

std::string CallbackToken(const SigningKey& key, TaskId task, uint64_t callback_id) {
  std::string ids;
  PutBig64(&ids, task.value());
  PutBig64(&ids, callback_id);
  return task.ToString() + "." + key.Seal(kCallbackPurpose, ids);
}

absl::StatusOr<v1::FinishCallbackRequest> ReadCallbackToken(const Api& front, std::string_view token) {
  const size_t dot = token.find('.');
  const TaskId task = TaskId::Parse(token.substr(0, dot)).value_or(TaskId());
  if (dot == std::string_view::npos || task.empty()) return InvalidCallbackUrl();
  const SigningKey* key = &front.signing_key;
  if (front.router != nullptr) {
    if (task.partition() >= front.router->placement().partitions()) return InvalidCallbackUrl();
    key = &front.router->api(task.partition()).signing_key;
    if (!key->stored()) return absl::UnavailableError("this broker cannot verify the URL yet; retry");
  }
  const std::optional<std::string> ids = key->Unseal(kCallbackPurpose, token.substr(dot + 1));
  if (!ids) return InvalidCallbackUrl();
  Decoder decoder(*ids);
  if (decoder.Big64() != task.value()) return InvalidCallbackUrl();
  v1::FinishCallbackRequest request;
  request.set_task_id(task.ToString());
  request.set_callback_id(decoder.Big64());
  return request;
}

}  // namespace penstock::broker::workflows
