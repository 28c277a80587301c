#include "client/files/spec.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "client/typed/codec.h"
#include "common/json/syntax.h"
#include "common/status.h"
#include "common/status_details.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock {
namespace file_transfer {
namespace {

constexpr size_t kNameBytesMax = 255;
constexpr size_t kContentTypeBytesMax = 128;
constexpr size_t kFilesMax = 1'000;

bool IsValidName(const std::string& name) {
  const auto forbidden = [](char c) {
    return c == '/' || c == '\\' || absl::ascii_iscntrl(static_cast<unsigned char>(c));
  };
  return !name.empty() && name.size() <= kNameBytesMax && name != "." && name != ".." && IsUtf8(name) &&
         std::none_of(name.begin(), name.end(), forbidden);
}

bool HasValidText(const File& file) {
  return IsUtf8(file.name) && IsUtf8(file.content_type) && IsUtf8(file.sha256) && IsUtf8(file.file_id);
}

}  // namespace

File ToFile(const v1::TaskFile& file) {
  return {file.name(), file.content_type(), file.size(), file.sha256(), file.file_id()};
}

absl::Status CheckSource(std::string_view field, const std::string& name, const FileSource& source) {
  if (!IsValidName(name)) {
    return InvalidField(field, fmt::format("'{}' is not a file name; use 1 to 255 bytes of UTF-8 without slashes, "
                                           "backslashes or control characters",
                                           absl::CHexEscape(name.substr(0, kNameBytesMax))));
  }
  if (source.content_type().size() > kContentTypeBytesMax || !IsUtf8(source.content_type())) {
    return InvalidField(field, "the content type of " + name + " must be at most 128 bytes of UTF-8");
  }
  if (source.file() != nullptr && !HasValidText(*source.file())) {
    return InvalidField(field, "the File for " + name + " contains text that is not UTF-8");
  }
  return absl::OkStatus();
}

absl::Status FillFile(std::string_view field, const std::string& name, const FileSource& source, v1::TaskFile* out) {
  RETURN_IF_ERROR(CheckSource(field, name, source));
  const File* const file = source.file();
  if (file == nullptr) {
    return InvalidField(field, name +
                                   " must be a File here; attach it with context.Attach (in a step, if the handler is "
                                   "durable) and pass the returned File, or use files_from in a graph");
  }
  out->set_name(name);
  out->set_content_type(source.content_type().empty() ? file->content_type : source.content_type());
  out->set_size(file->size);
  out->set_sha256(file->sha256);
  out->set_file_id(file->file_id);
  return absl::OkStatus();
}

absl::Status FillFiles(const std::map<std::string, FileSource>& files, v1::TaskSpec* spec) {
  if (files.size() > kFilesMax) return InvalidField("files", "must be at most 1,000");
  for (const auto& [name, source] : files) RETURN_IF_ERROR(FillFile("files", name, source, spec->add_files()));
  return absl::OkStatus();
}

bool IsOutOfStorage(const absl::Status& status) {
  if (!absl::IsResourceExhausted(status)) return false;
  const std::string limit = LimitOf(status);
  return limit == "disk.watermark" || limit.ends_with("stored_bytes");
}

}  // namespace file_transfer

absl::StatusOr<StepValue> ValueCodec<File>::Encode(const File& file) {
  if (!file_transfer::HasValidText(file)) return absl::InvalidArgumentError("the value is not UTF-8");
  // Proto3 JSON would write the size as a string.
  return StepValue{fmt::format(R"({{"name":{},"content_type":{},"size":{},"sha256":{},"file_id":{}}})",
                               api_json::Quote(file.name), api_json::Quote(file.content_type), file.size,
                               api_json::Quote(file.sha256), api_json::Quote(file.file_id)),
                   std::string(internal::kJsonContentType)};
}

absl::StatusOr<File> ValueCodec<File>::Decode(std::string_view data, std::string_view content_type) {
  RETURN_IF_ERROR(internal::CheckJsonContentType(content_type));
  v1::TaskFile file;
  RETURN_IF_ERROR(internal::DecodeMessage(data, internal::kJsonContentType, &file));
  if (file.file_id().empty()) return absl::InvalidArgumentError("the value is not a file, because it has no file_id");
  return file_transfer::ToFile(file);
}

}  // namespace penstock
