#include "broker/api/tasks/result_links.h"

#include <string>

#include "broker/api/calls.h"
#include "broker/api/fields.h"
#include "common/coding.h"
#include "fmt/format.h"
#include "google/protobuf/util/time_util.h"

namespace penstock::broker {
namespace {

void AnswerLink(Api& api, LinkKind kind, const ResultLink& link, const std::string& web_url, std::string* url,
                google::protobuf::Timestamp* expire_time, Call& call) {
  api.signing_key.Keep([&api, kind, link, web_url, url, expire_time, &call](const absl::Status& status) {
    if (!status.ok()) return call.End(status);
    std::string text;
    PutBig64(&text, link.task.value());
    PutBig64(&text, static_cast<uint64_t>(link.made));
    PutBig64(&text, static_cast<uint64_t>(link.end));
    text += link.detail;
    *url = fmt::format("{}{}{}", web_url, kind.path, api.signing_key.Seal(kind.purpose, text));
    SetTimestamp(link.end + api.context.door.WallOffset(), expire_time);
    call.End(absl::OkStatus());
  });
}

}  // namespace

std::optional<ResultLink> ReadLink(const SigningKey& key, const LinkKind& kind, std::string_view text) {
  const std::optional<std::string> bytes = key.Unseal(kind.purpose, text);
  if (!bytes) return std::nullopt;
  Decoder decoder(*bytes);
  return ResultLink{TaskId(decoder.Big64()), static_cast<Time>(decoder.Big64()), static_cast<Time>(decoder.Big64()),
                    bytes->substr(3 * sizeof(uint64_t))};
}

void CreateResultLink(Api& api, const v1::CreateResultLinkRequest& request, v1::CreateResultLinkResponse* response,
                      Call& call) {
  CreateLink(api, kResultLink, request.task_id(), ToLinkLifetime(request), response->mutable_url(),
             response->mutable_expire_time(), call);
}

void CreateLink(Api& api, LinkKind kind, const std::string& task_id, const absl::StatusOr<Span>& lifetime,
                std::string* url, google::protobuf::Timestamp* expire_time, Call& call, std::string detail) {
  const absl::StatusOr<TaskId> task = CheckTaskId(FieldPath("task_id"), task_id);
  if (!task.ok()) return call.End(task.status());
  if (!lifetime.ok()) return call.End(lifetime.status());
  std::string web_url = api.facts.Read().web_url();
  if (web_url.empty()) {
    return call.End(absl::FailedPreconditionError("this broker has no web port; set web.address"));
  }
  v1::GetTaskRequest get;
  get.set_task_id(task_id);
  const auto answer = [&api, kind, task = *task, lifetime = *lifetime, web_url = std::move(web_url), url, expire_time,
                       detail = std::move(detail), &call](const absl::Status& found, const auto& got) {
    if (!found.ok()) return call.End(found);
    const ReadingTime time = api.context.ReadingNow();
    const auto& create_time = static_cast<const v1::GetTaskResponse&>(*got).task().create_time();
    const Time created = google::protobuf::util::TimeUtil::TimestampToMicroseconds(create_time) - time.wall_offset;
    AnswerLink(api, kind, {task, std::max(time.now, created), time.now + lifetime, detail}, web_url, url, expire_time,
               call);
  };
  CallWithin(api, get, absl::ZeroDuration(), answer);
}

}  // namespace penstock::broker
