#include "broker/api/files/validate.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/strings/ascii.h"
#include "broker/core/files/specs.h"
#include "common/coding.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::files {
namespace {

constexpr std::string_view kDefaultContentType = "application/octet-stream";
constexpr std::pair<std::string_view, std::string_view> kContentTypes[] = {
    {".css", "text/css"},
    {".csv", "text/csv"},
    {".docx", "application/vnd.openxmlformats-officedocument.wordprocessingml.document"},
    {".gif", "image/gif"},
    {".gz", "application/gzip"},
    {".htm", "text/html"},
    {".html", "text/html"},
    {".jpeg", "image/jpeg"},
    {".jpg", "image/jpeg"},
    {".js", "text/javascript"},
    {".json", "application/json"},
    {".log", "text/plain"},
    {".md", "text/markdown"},
    {".mp3", "audio/mpeg"},
    {".mp4", "video/mp4"},
    {".pdf", "application/pdf"},
    {".png", "image/png"},
    {".svg", "image/svg+xml"},
    {".tar", "application/x-tar"},
    {".txt", "text/plain"},
    {".webp", "image/webp"},
    {".xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"},
    {".xml", "application/xml"},
    {".yaml", "application/yaml"},
    {".yml", "application/yaml"},
    {".zip", "application/zip"},
};

bool HasControlCharacter(std::string_view text) { return std::any_of(text.begin(), text.end(), absl::ascii_iscntrl); }

}  // namespace

absl::Status CheckFileName(const FieldPath& field, std::string_view name) {
  constexpr size_t kMaxFileNameBytes = 255;
  RETURN_IF_ERROR(CheckSize(field, name, 1, kMaxFileNameBytes));
  if (name == "." || name == ".." || name.find_first_of("/\\") != std::string_view::npos) {
    return BadField(field, "must be a file name and not a path; omit the directory");
  }
  return HasControlCharacter(name) ? BadField(field, "must not contain control characters") : absl::OkStatus();
}

absl::Status CheckContentType(const FieldPath& field, std::string_view content_type) {
  constexpr size_t kMaxContentTypeBytes = 128;
  RETURN_IF_ERROR(CheckSize(field, content_type, 0, kMaxContentTypeBytes));
  return HasControlCharacter(content_type) ? BadField(field, "must not contain control characters") : absl::OkStatus();
}

absl::Status CheckSha256(const FieldPath& field, std::string_view sha256) {
  constexpr size_t kDigits = 64;
  if (sha256.size() == kDigits && sha256.find_first_not_of("0123456789abcdef") == std::string_view::npos) {
    return absl::OkStatus();
  }
  return BadField(field, "must be 64 lowercase hexadecimal digits");
}

absl::Status CheckFileId(const FieldPath& field, std::string_view id) {
  constexpr size_t kMaxIdBytes = 64;
  if (id.empty()) return BadField(field, "is required; upload the file first");
  return CheckSize(field, id, 1, kMaxIdBytes);
}

absl::Status CheckFile(const FieldPath& at, const v1::TaskFile& file) {
  RETURN_IF_ERROR(CheckFileName(FieldPath(at, "name"), file.name()));
  RETURN_IF_ERROR(CheckContentType(FieldPath(at, "content_type"), file.content_type()));
  RETURN_IF_ERROR(CheckFileId(FieldPath(at, "file_id"), file.file_id()));
  return CheckSha256(FieldPath(at, "sha256"), file.sha256());
}

absl::Status CheckFiles(const FieldPath& at, const v1::TaskSpec& spec) {
  const FieldPath list(at, "files");
  RETURN_IF_ERROR(CheckCount(list, spec.files_size(), kMaxFiles));
  std::set<std::string_view> names;
  for (int i = 0; i < spec.files_size(); ++i) {
    const FieldPath file = list.At(i);
    RETURN_IF_ERROR(CheckFile(file, spec.files(i)));
    if (names.insert(spec.files(i).name()).second) continue;
    return BadField(FieldPath(file, "name"), fmt::format("'{}' is the name of two files", spec.files(i).name()));
  }
  return absl::OkStatus();
}

std::string_view GuessContentType(std::string_view name) {
  std::string lowercase(name);
  absl::AsciiStrToLower(&lowercase);
  for (const auto& [extension, content_type] : kContentTypes) {
    if (lowercase.ends_with(extension)) return content_type;
  }
  return kDefaultContentType;
}

std::string Fingerprint(const v1::TaskSpec& spec) {
  std::map<std::string_view, const v1::TaskFile*> by_name;
  for (const v1::TaskFile& file : spec.files()) by_name[file.name()] = &file;
  std::string bytes;
  for (const auto& [name, file] : by_name) {
    PutBytes(&bytes, name);
    PutBytes(&bytes, file->content_type().empty() ? kDefaultContentType : std::string_view(file->content_type()));
    PutBytes(&bytes, file->sha256());
  }
  return bytes;
}

}  // namespace penstock::broker::files
