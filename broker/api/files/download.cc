#include "broker/api/files/download.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "broker/api/calls.h"
#include "broker/api/files/links.h"
#include "broker/api/files/validate.h"
#include "broker/core/files/records.h"
#include "fmt/format.h"
#include "fmt/ranges.h"

namespace penstock::broker::files {
namespace {

constexpr uint32_t kDefaultReadBytes = 1 << 20;
constexpr uint32_t kMaxReadBytes = 2 << 20;

using FileList = std::vector<v1::TaskFile>;

absl::StatusOr<TaskId> CheckRead(const v1::ReadFileRequest& request) {
  if (!request.name().empty() || request.file_id().empty()) {
    RETURN_IF_ERROR(CheckFileName(FieldPath("name"), request.name()));
  }
  if (!request.file_id().empty()) RETURN_IF_ERROR(CheckFileId(FieldPath("file_id"), request.file_id()));
  RETURN_IF_ERROR(CheckNumber(FieldPath("length"), request.length(), 0, kMaxReadBytes));
  return CheckTaskId(FieldPath("task_id"), request.task_id());
}

// Null if none matches. A task may have one file under several names.
const v1::TaskFile* Select(const FileList& candidates, const v1::ReadFileRequest& request) {
  const v1::TaskFile* renamed = nullptr;
  for (const v1::TaskFile& file : candidates) {
    if (!request.file_id().empty() && file.file_id() != request.file_id()) continue;
    if (file.name() == request.name()) return &file;
    if (!request.file_id().empty() && renamed == nullptr) renamed = &file;
  }
  return renamed;
}

absl::Status NoSuchFile(TaskId task, const v1::ReadFileRequest& request, std::string_view kind,
                        const FileList& candidates, std::string_view note = "") {
  constexpr size_t kListedNames = 20;
  std::vector<std::string_view> names;
  for (size_t i = 0; i < std::min(candidates.size(), kListedNames); ++i) names.emplace_back(candidates[i].name());
  if (candidates.size() > kListedNames) names.emplace_back("...");
  return absl::NotFoundError(fmt::format(
      "task {} has no {} file {}; {}{}", task.ToString(), kind,
      request.name().empty() ? "with this ID" : request.name(),
      names.empty() ? fmt::format("it has no {}s", kind) : fmt::format("its {}s: {}", kind, fmt::join(names, ", ")),
      note));
}

absl::StatusOr<v1::TaskFile> FindForCaller(TaskReader& reader, const TaskSnapshot& snapshot,
                                           const v1::ReadFileRequest& request) {
  v1::Task task;
  RETURN_IF_ERROR(reader.Read(snapshot, {.as_failed = AsFailed::kAlways, .files = true}, &task));
  const FileList outputs(task.files().begin(), task.files().end());
  FileList inputs;
  for (const v1::TaskFile& input : task.spec().files()) inputs.push_back(ToTaskFile(ToReference(input)));
  const FileList& candidates = request.input() ? inputs : outputs;
  if (const v1::TaskFile* file = Select(candidates, request)) return *file;
  // A name alone never falls back to an input: that would serve the original of a file that is yet to be redacted.
  const v1::TaskFile* input = Select(inputs, request);
  if (input != nullptr && !request.file_id().empty()) return *input;

  const auto state = static_cast<State>(task.state());
  std::string note;
  if (request.input() && (state == State::kCompleted || state == State::kCancelled) && !task.input_kept()) {
    note = ", because a finished task retains them only with keep_input";
  } else if (!request.input() && (state == State::kDead || state == State::kCancelled)) {
    note = ", because it did not complete";
  }
  if (input != nullptr) note += "; to read the input with this name, set the option `input`";
  if (!IsFinal(state) && !request.input() && request.file_id().empty()) {
    return absl::FailedPreconditionError(fmt::format(
        "task {} is not finished; wait for it before reading its outputs{}", snapshot.task.ToString(), note));
  }
  return NoSuchFile(snapshot.task, request, request.input() ? "input" : "output", candidates, note);
}

absl::StatusOr<FileList> ListInputs(const TaskReader& reader, TaskId task, std::string_view prefix) {
  ASSIGN_OR_RETURN(const std::vector<StoredReference> references,
                   ListReferences(reader.store(), reader.keys().FileReference(task, kInputKind, prefix)));
  FileList found;
  for (const StoredReference& reference : references) found.push_back(ToTaskFile(reference.record));
  return found;
}

// Whoever knows an ID could attach its file, so a handler may also read it.
absl::StatusOr<v1::TaskFile> FindById(const TaskReader& reader, const v1::ReadFileRequest& request) {
  const absl::StatusOr<FileRecord> stored =
      GetRecord<FileRecord>(reader.store(), Family::kIndex, reader.keys().File(request.file_id()));
  if (!absl::IsNotFound(stored.status())) RETURN_IF_ERROR(stored.status());
  if (!stored.ok() || stored->deleting() || stored->sha256().empty()) {
    return absl::NotFoundError(
        fmt::format("file {} does not exist, because no task has it; a task keeps a file only if it is in its `files`",
                    request.name().empty() ? "with this ID" : request.name()));
  }
  v1::TaskFile file;
  file.set_name(request.name());
  file.set_content_type(std::string(GuessContentType(request.name())));
  file.set_size(stored->size());
  file.set_sha256(stored->sha256());
  file.set_file_id(request.file_id());
  return file;
}

absl::StatusOr<v1::TaskFile> FindForWorker(const TaskReader& reader, TaskId task, const v1::ReadFileRequest& request) {
  if (!request.name().empty()) {
    ASSIGN_OR_RETURN(const FileList named, ListInputs(reader, task, request.name()));
    if (const v1::TaskFile* file = Select(named, request)) return *file;
  }
  if (!request.file_id().empty()) return FindById(reader, request);
  ASSIGN_OR_RETURN(const FileList inputs, ListInputs(reader, task, ""));
  return NoSuchFile(task, request, "input", inputs);
}

absl::Status ReadPart(const TaskReader& reader, const absl::StatusOr<v1::TaskFile>& file,
                      const v1::ReadFileRequest& request, v1::ReadFileResponse* response) {
  RETURN_IF_ERROR(file.status());
  if (request.offset() > file->size()) {
    return absl::OutOfRangeError(fmt::format("offset {} is beyond the end of file {}, which has {} bytes",
                                             request.offset(), file->name(), file->size()));
  }
  *response->mutable_file() = *file;
  const uint64_t length =
      std::min<uint64_t>(request.has_length() ? request.length() : kDefaultReadBytes, file->size() - request.offset());
  const absl::Status status =
      ReadContent(reader.store(), reader.keys(), file->file_id(), request.offset(), length, response->mutable_data());
  return status.ok() ? status : Annotate(status, "file " + file->name());
}

}  // namespace

void ReadFile(Api& api, const v1::ReadFileRequest& request, v1::ReadFileResponse* response, Call& call) {
  const absl::StatusOr<TaskId> checked = CheckRead(request);
  if (!checked.ok()) return call.End(checked.status());
  const TaskId task = *checked;
  const auto read = [&api, &request, response, &call, task](Reply reply) {
    if (!reply.status.ok()) return call.End(reply.status);
    std::optional<TaskSnapshot> snapshot;
    if (auto* found = std::get_if<TaskReply>(&reply.value)) snapshot = std::move(found->snapshot);
    ReadThenEnd(api, call, [&request, response, task, snapshot = std::move(snapshot)](TaskReader* reader) {
      return ReadPart(*reader,
                      snapshot ? FindForCaller(*reader, *snapshot, request) : FindForWorker(*reader, task, request),
                      request, response);
    });
  };
  ApiContext& context = api.context;
  if (request.fencing_token() == 0) {
    Ask(context.door, context.tickets, GetTaskCommand{{}, task}, kSmallCommandBytes, read, call.Patience());
  } else {
    Ask(context.door, context.tickets, CheckLeaseCommand{{}, task, FencingToken(request.fencing_token())},
        kSmallCommandBytes, read, call.Patience());
  }
}

void CreateFileLink(Api& api, const v1::CreateFileLinkRequest& request, v1::CreateFileLinkResponse* response,
                    Call& call) {
  v1::ReadFileRequest probe;
  probe.set_task_id(request.task_id());
  probe.set_name(request.name());
  probe.set_input(request.input());
  probe.set_length(0);
  CallWithin(api, probe, absl::ZeroDuration(),
             [&api, &request, response, &call](const absl::Status& found, const auto&) {
               // FailedPrecondition: the task may still attach it.
               if (!found.ok() && !absl::IsFailedPrecondition(found)) return call.End(found);
               CreateLink(api, kFileLink, request.task_id(), ToLinkLifetime(request), response->mutable_url(),
                          response->mutable_expire_time(), call, FileLinkDetail(request.name(), request.input()));
             });
}

}  // namespace penstock::broker::files
