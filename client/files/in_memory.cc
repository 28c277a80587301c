// The file methods of FakeClient.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "client/callback_scope.h"
#include "client/fake_client.h"
#include "client/files/local.h"
#include "client/files/spec.h"
#include "common/crypto/digest.h"
#include "common/random.h"
#include "common/status.h"
#include "common/status_details.h"

namespace penstock {
namespace file_transfer {
namespace {

absl::StatusOr<std::string> ReadWholeSource(const FileSource& source) {
  constexpr size_t kFileBytesMax = 256 << 20;
  constexpr size_t kPieceBytes = 64 << 10;
  SourceReader reader(source);
  RETURN_IF_ERROR(reader.Open());
  std::string content;
  while (std::max<uint64_t>(content.size(), reader.size_hint()) <= kFileBytesMax) {
    std::string piece;
    RETURN_IF_ERROR(reader.Read(kPieceBytes, &piece));
    content += piece;
    if (piece.size() < kPieceBytes && content.size() <= kFileBytesMax) return content;
  }
  return FieldOverLimit("file", "the file must be at most 256 MiB (limits.file)", "limits.file");
}

const File* FindFile(const TaskInfo& task, const std::string& name, const FileOptions& options) {
  for (const bool input : {false, true}) {
    for (const File& file : input ? task.input_files : task.files) {
      if (options.file_id.empty() ? file.name == name && input == options.input : file.file_id == options.file_id) {
        return &file;
      }
    }
  }
  return nullptr;
}

}  // namespace
}  // namespace file_transfer

absl::StatusOr<File> FakeClient::UploadFile(const std::string&, const std::string& name, const FileSource& source,
                                            absl::Duration) {
  RETURN_IF_ERROR(CallbackScope::CheckMayBlock());
  if (source.file() != nullptr) {
    v1::TaskFile renamed;
    RETURN_IF_ERROR(file_transfer::FillFile("name", name, source, &renamed));
    return file_transfer::ToFile(renamed);
  }
  RETURN_IF_ERROR(file_transfer::CheckSource("name", name, source));
  ASSIGN_OR_RETURN(std::string content, file_transfer::ReadWholeSource(source));
  File file{name, source.content_type().empty() ? "application/octet-stream" : source.content_type(), content.size(),
            HexSha256(content), RandomHexId()};
  MutexLock lock(mu_);
  contents_[file.file_id] = std::make_shared<const std::string>(std::move(content));
  return file;
}

absl::Status FakeClient::AbortUpload(const std::string&, const File& file) {
  const auto is_file = [&file](const File& other) { return other.file_id == file.file_id; };
  MutexLock lock(mu_);
  for (const auto& [id, known] : tasks_) {
    if (std::any_of(known.info.files.begin(), known.info.files.end(), is_file)) return absl::OkStatus();
    for (const auto& [name, source] : known.task.options.files) {
      if (is_file(*source.file())) return absl::OkStatus();
    }
  }
  contents_.erase(file.file_id);
  return absl::OkStatus();
}

absl::StatusOr<File> FakeClient::Attach(TaskId id, const std::string& name, const FileSource& source) {
  ASSIGN_OR_RETURN(File file, UploadFile("", name, source));
  MutexLock lock(mu_);
  ASSIGN_OR_RETURN(const TaskInfo info, InfoLocked(id));
  if (info.finished()) return absl::FailedPreconditionError("the task is finished");
  std::vector<File>& outputs = tasks_[id].info.files;
  std::erase_if(outputs, [&name](const File& other) { return other.name == name; });
  const auto later =
      std::find_if(outputs.begin(), outputs.end(), [&name](const File& other) { return other.name > name; });
  outputs.insert(later, file);
  return file;
}

absl::Status FakeClient::Download(const TaskRef& task, const std::string& name, const FileSink& sink,
                                  FileOptions options) {
  ASSIGN_OR_RETURN(const TaskInfo info, GetTask(task.ToString()));
  const File* const file = file_transfer::FindFile(info, name, options);
  if (file == nullptr) {
    if (options.input) return absl::NotFoundError("task " + task.ToString() + " has no input file " + name);
    return {info.finished() ? absl::StatusCode::kNotFound : absl::StatusCode::kFailedPrecondition,
            "task " + task.ToString() + " is " + ToString(info.state) + ", and has no output file " + name +
                "; set FileOptions::input for an input"};
  }
  std::shared_ptr<const std::string> content;
  {
    MutexLock lock(mu_);
    const auto found = contents_.find(file->file_id);
    if (found == contents_.end()) return absl::NotFoundError("file " + name + " was not uploaded to this client");
    content = found->second;
  }
  return content->empty() ? absl::OkStatus() : sink(*content);
}

}  // namespace penstock
