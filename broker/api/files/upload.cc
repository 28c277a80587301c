#include "broker/api/files/upload.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "broker/api/files/validate.h"
#include "broker/api/tasks/convert.h"
#include "broker/api/workflows/validate.h"
#include "broker/core/files/records.h"
#include "common/random.h"
#include "common/status_details.h"
#include "common/text.h"
#include "common/units.h"
#include "fmt/format.h"

namespace penstock::broker::files {
namespace {

constexpr size_t kPartBytes = 512 << 10;
constexpr size_t kMaxPartBytes = 2 << 20;
// So much of the newest content may be on disk twice, because the write-ahead logs have it too.
constexpr uint64_t kLoggedBytes = 128 << 20;
constexpr std::string_view kFileLimit = "limits.file";
constexpr std::string_view kDiskLimit = "disk.watermark";

// Half a message leaves room for Base64 and the other fields.
uint32_t PartSize(const ApiLimits& limits) {
  return static_cast<uint32_t>(std::clamp(limits.message / 2 / kChunkBytes * kChunkBytes, kChunkBytes, kPartBytes));
}

// It has kFileIdDigits digits. The time comes first, so that the keys of new chunks follow those of old ones.
std::string NewFileId(Time now) { return fmt::format("{:016x}{}", static_cast<uint64_t>(now), RandomHexId()); }

absl::Status CheckUploadQueue(const std::string& queue, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckName(FieldPath("queue"), queue, limits.name));
  return CheckPartition(FieldPath("queue"), queue, limits);
}

absl::Status CheckFileSize(const v1::UploadFileRequest& request, uint64_t limit) {
  if (request.size_hint() <= limit && request.offset() <= limit && request.offset() + request.data().size() <= limit) {
    return absl::OkStatus();
  }
  return FieldOverLimit("file",
                        fmt::format("{} exceeds the limit of {} (limits.file); compress or split it, or raise the "
                                    "limit",
                                    request.name(), FormatSize(limit)),
                        kFileLimit);
}

absl::Status CheckPart(const v1::UploadFileRequest& request, const ApiLimits& limits) {
  RETURN_IF_ERROR(CheckUploadQueue(request.queue(), limits));
  RETURN_IF_ERROR(CheckFileName(FieldPath("name"), request.name()));
  RETURN_IF_ERROR(CheckContentType(FieldPath("content_type"), request.content_type()));
  if (!request.file_id().empty()) RETURN_IF_ERROR(CheckFileId(FieldPath("file_id"), request.file_id()));
  if (!request.sha256().empty()) RETURN_IF_ERROR(CheckSha256(FieldPath("sha256"), request.sha256()));
  RETURN_IF_ERROR(CheckFileSize(request, limits.file));
  RETURN_IF_ERROR(CheckSize(FieldPath("data"), request.data(), 0, kMaxPartBytes));
  if (request.offset() % kChunkBytes != 0) return BadField(FieldPath("offset"), "must be a multiple of 65536");
  if (request.sha256().empty() && request.data().size() % kChunkBytes != 0) {
    return BadField(FieldPath("data"), "must be a multiple of 65536 bytes; set sha256 if this is the end of the file");
  }
  return absl::OkStatus();
}

// Outputs are refused too, because the space below the watermark is too small for files.
absl::Status CheckDisk(Api& api, const v1::UploadFileRequest& request, absl::Duration patience) {
  absl::Status status = api.context.door.MayEnqueue(request.data().size(), patience);
  if (LimitOf(status) == kDiskLimit) {
    return LimitReached(kDiskLimit, fmt::format("cannot store file {}: {}", request.name(), ToStd(status.message())));
  }
  if (!status.ok() || !request.file_id().empty() || request.size_hint() <= kPartBytes) return status;
  const v1::BrokerStatus broker = api.facts.Read();
  const uint64_t free = broker.disk_free_bytes();
  const uint64_t needed = request.size_hint() + std::min(request.size_hint(), kLoggedBytes);
  if (free == 0 || free >= broker.disk_watermark_bytes() + needed) return absl::OkStatus();
  return LimitReached(
      kDiskLimit,
      fmt::format("cannot store file {}: it needs {}, but the disk has {} free, with a watermark of {}; "
                  "free some space",
                  request.name(), FormatSize(needed), FormatSize(free), FormatSize(broker.disk_watermark_bytes())));
}

absl::StatusOr<UploadCommand> ToUpload(Api& api, const v1::UploadFileRequest& request, absl::Duration patience) {
  const ApiContext& context = api.context;
  RETURN_IF_ERROR(CheckPart(request, context.limits));
  UploadCommand command;
  RETURN_IF_ERROR(ReadSpan(FieldPath("keep_for"), request.has_keep_for(), request.keep_for(), kSecond, 7 * kDay,
                           &command.keep_for));
  if (!request.task_id().empty()) {
    ASSIGN_OR_RETURN(command.task, CheckTaskId(FieldPath("task_id"), request.task_id()));
    if (command.task.empty()) return BadField(FieldPath("task_id"), "is not the ID of a task");
    command.token = FencingToken(request.fencing_token());
  }
  RETURN_IF_ERROR(CheckDisk(api, request, patience));
  command.queue = request.queue();
  command.is_first = request.file_id().empty();
  command.file_id = command.is_first ? NewFileId(context.WallNow()) : request.file_id();
  command.first_chunk = static_cast<uint32_t>(request.offset() / kChunkBytes);
  command.chunks = SealChunks(Keys(context.partition), command.file_id, command.first_chunk, request.data());
  command.sha256 = request.sha256();
  command.size_hint = request.size_hint();
  return command;
}

void RefuseUpload(Api& api, const v1::UploadFileRequest& request, const absl::Status& status, Call& call) {
  const std::string limit = LimitOf(status);
  if (request.file_id().empty() || (limit != kFileLimit && limit != kDiskLimit)) return call.End(status);
  // If this fails too, the upload expires.
  Ask(api.context.door, api.context.tickets, AbortCommand{{}, request.queue(), request.file_id(), status},
      kSmallCommandBytes, [status, &call](const Reply& /*aborted*/) { call.End(status); });
}

template <class FileCommand>
void AskForStatus(Api& api, FileCommand command, size_t bytes, Call& call) {
  Ask(
      api.context.door, api.context.tickets, std::move(command), bytes,
      [&call](const Reply& reply) { call.End(reply.status); }, call.Patience());
}

absl::StatusOr<AttachCommand> ToAttach(const v1::AttachFileRequest& request) {
  ASSIGN_OR_RETURN(const TaskId task, CheckTaskId(FieldPath("task_id"), request.task_id()));
  RETURN_IF_ERROR(CheckFile(FieldPath("file"), request.file()));
  if (!request.step().empty()) RETURN_IF_ERROR(workflows::CheckStepName(FieldPath("step"), request.step()));
  return AttachCommand{{},
                       task,
                       FencingToken(request.fencing_token()),
                       std::make_shared<const v1::TaskFile>(request.file()),
                       request.step()};
}

}  // namespace

void UploadFile(Api& api, const v1::UploadFileRequest& request, v1::UploadFileResponse* response, Call& call) {
  absl::StatusOr<UploadCommand> command = ToUpload(api, request, call.Patience());
  if (!command.ok()) return RefuseUpload(api, request, command.status(), call);
  v1::TaskFile& file = *response->mutable_file();
  file.set_name(request.name());
  file.set_content_type(request.content_type().empty() ? std::string(GuessContentType(request.name()))
                                                       : request.content_type());
  file.set_file_id(command->file_id);
  file.set_sha256(request.sha256());
  if (!request.sha256().empty()) file.set_size(request.offset() + request.data().size());
  response->set_part_size(PartSize(api.context.limits));
  AskForStatus(api, *std::move(command), kSmallCommandBytes + request.data().size(), call);
}

void AbortUpload(Api& api, const v1::AbortUploadRequest& request, v1::AbortUploadResponse* /*response*/, Call& call) {
  absl::Status status;
  if (const auto pass = call.pass(); pass != nullptr && !pass->grant.Allows(Right::kWork, request.queue())) {
    status = pass->grant.Check(Right::kSubmit, request.queue());
  }
  status.Update(CheckUploadQueue(request.queue(), api.context.limits));
  status.Update(CheckFileId(FieldPath("file_id"), request.file_id()));
  if (!status.ok()) return call.End(status);
  AskForStatus(api, AbortCommand{{}, request.queue(), request.file_id()}, kSmallCommandBytes, call);
}

void AttachFile(Api& api, const v1::AttachFileRequest& request, v1::AttachFileResponse* /*response*/, Call& call) {
  absl::StatusOr<AttachCommand> command = ToAttach(request);
  if (!command.ok()) return call.End(command.status());
  AskForStatus(api, *std::move(command), 2 * kSmallCommandBytes, call);
}

}  // namespace penstock::broker::files
