#include "broker/api/tasks/result_links.h"

#include <string>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/coding.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

constexpr std::string_view kLinkPurpose = "result link";
constexpr Span kLinkLifetime = 24 * kHour;
constexpr Span kLinkLifetimeMax = 30 * kLinkLifetime;

void AnswerLink(Api& api, const ResultLink& link, const std::string& web_url, v1::CreateResultLinkResponse* response,
                Call& call) {
  api.signing_key.Keep([&api, link, web_url, response, &call](const absl::Status& status) {
    if (!status.ok()) return call.End(status);
    std::string text;
    PutBig64(&text, link.task.value());
    PutBig64(&text, static_cast<uint64_t>(link.made));
    PutBig64(&text, static_cast<uint64_t>(link.end));
    response->set_url(fmt::format("{}{}{}", web_url, kLinksPath, api.signing_key.Seal(kLinkPurpose, text)));
    SetTimestamp(link.end + api.context.door.WallOffset(), response->mutable_expire_time());
    call.End(absl::OkStatus());
  });
}

}  // namespace

absl::StatusOr<Span> ToLinkLifetime(const v1::CreateResultLinkRequest& request) {
  if (!request.has_lifetime()) return kLinkLifetime;
  return CheckSpan(FieldPath("lifetime"), request.lifetime(), kSecond, kLinkLifetimeMax);
}

std::optional<ResultLink> ReadResultLink(const SigningKey& key, std::string_view text) {
  const std::optional<std::string> bytes = key.Unseal(kLinkPurpose, text);
  if (!bytes) return std::nullopt;
  Decoder decoder(*bytes);
  return ResultLink{TaskId(decoder.Big64()), static_cast<Time>(decoder.Big64()), static_cast<Time>(decoder.Big64())};
}

void CreateResultLink(Api& api, const v1::CreateResultLinkRequest& request, v1::CreateResultLinkResponse* response,
                      Call& call) {
  const absl::StatusOr<TaskId> task = CheckTaskId(FieldPath("task_id"), request.task_id());
  if (!task.ok()) return call.End(task.status());
  const absl::StatusOr<Span> lifetime = ToLinkLifetime(request);
  if (!lifetime.ok()) return call.End(lifetime.status());
  std::string web_url = api.facts.Read().web_url();
  if (web_url.empty()) {
    return call.End(absl::FailedPreconditionError("this broker has no web port; set web.address"));
  }
  v1::GetTaskRequest get;
  get.set_task_id(request.task_id());
  const auto answer = [&api, task = *task, lifetime = *lifetime, web_url = std::move(web_url), response, &call](
                          const absl::Status& found, const auto& got) {
    if (!found.ok()) return call.End(found);
    const ReadingTime time = api.context.ReadingNow();
    const auto& create_time = static_cast<const v1::GetTaskResponse&>(*got).task().create_time();
    const Time created = google::protobuf::util::TimeUtil::TimestampToMicroseconds(create_time) - time.wall_offset;
    AnswerLink(api, {task, std::max(time.now, created), time.now + lifetime}, web_url, response, call);
  };
  CallWithin(api, get, absl::ZeroDuration(), answer);
}

}  // namespace penstock::broker
