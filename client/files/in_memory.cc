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
    ASSIGN_OR_RETURN(const std::string piece, reader.Read(kPieceBytes));
    content += piece;
    if (piece.size() < kPieceBytes && content.size() <= kFileBytesMax) return content;
  }
  return FieldOverLimit("data", "the file must be at most 256 MiB (limits.file)", "limits.file");
}

const File* FindByName(const std::vector<File>& files, const std::string& name) {
  const auto found = std::find_if(files.begin(), files.end(), [&name](const File& file) { return file.name == name; });
  return found == files.end() ? nullptr : &*found;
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
  const File* file = options.input ? nullptr : file_transfer::FindByName(info.files, name);
  if (file == nullptr) file = file_transfer::FindByName(info.input_files, name);
  if (file == nullptr) {
    const std::string missing = "task " + task.ToString() + " has no file " + name;
    return info.finished() || options.input ? absl::NotFoundError(missing)
                                            : absl::FailedPreconditionError(missing + ", and is not finished yet");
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
