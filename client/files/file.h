#ifndef PENSTOCK_CLIENT_FILES_FILE_H_
#define PENSTOCK_CLIENT_FILES_FILE_H_

// The input and output files of tasks; see docs/guides/files.md.

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace penstock {

// A file that the broker stores. It can be part of a JSON payload, result or step result.
struct File {
  std::string name = {};
  std::string content_type = {};
  uint64_t size = 0;
  std::string sha256 = {};  // in hexadecimal
  std::string file_id = {};

  bool operator==(const File&) const = default;
};

// The conversions for nlohmann::json. They are templates, so that only programs that use it need its header.
template <class Json, class = typename Json::json_sax_t>
void to_json(Json& json, const File& file) {  // NOLINT(readability-identifier-naming)
  json = Json::object();
  json["name"] = file.name;
  json["content_type"] = file.content_type;
  json["size"] = file.size;
  json["sha256"] = file.sha256;
  json["file_id"] = file.file_id;
}
template <class Json, class = typename Json::json_sax_t>
void from_json(const Json& json, File& file) {  // NOLINT(readability-identifier-naming)
  json.at("name").get_to(file.name);
  json.at("content_type").get_to(file.content_type);
  json.at("size").get_to(file.size);
  json.at("sha256").get_to(file.sha256);
  json.at("file_id").get_to(file.file_id);
}

// The content of a file to upload, or a stored File to pass on without copying it. Copies share their bytes or reader.
class FileSource {
 public:
  // Fills up to `size` bytes of the buffer, and returns their number. 0 ends the file.
  using ReadFunction = std::function<absl::StatusOr<size_t>(char* buffer, size_t size)>;
  // What the copies of a Reader source share.
  struct Stream {
    ReadFunction read;
    uint64_t expected_size = 0;
    mutable std::atomic<bool> used = false;
  };

  // An empty file.
  FileSource() = default;
  FileSource(File file) : content_(std::move(file)) {}  // NOLINT(google-explicit-constructor)

  static FileSource Path(std::string path) { return FileSource(Content(std::move(path))); }
  static FileSource Bytes(std::string bytes) {
    return FileSource(Content(std::make_shared<const std::string>(std::move(bytes))));
  }
  // `read` is called on the thread that uploads. Such a source can be uploaded only once. With `expected_size`, a file
  // that cannot fit is rejected at once.
  static FileSource Reader(ReadFunction read, uint64_t expected_size = 0) {
    const auto stream = std::make_shared<Stream>();
    stream->read = std::move(read);
    stream->expected_size = expected_size;
    return FileSource(Content(std::shared_ptr<const Stream>(stream)));
  }

  // Default: that of the File, or else by the extension of the file's name.
  [[nodiscard]] FileSource WithContentType(std::string content_type) const {
    FileSource copy = *this;
    copy.content_type_ = std::move(content_type);
    return copy;
  }

  // At most one of these is not null.
  const File* file() const { return std::get_if<File>(&content_); }
  const std::string* path() const { return std::get_if<std::string>(&content_); }
  const std::string* bytes() const { return Get<std::string>(); }
  const Stream* reader() const { return Get<Stream>(); }
  // As set by WithContentType.
  const std::string& content_type() const { return content_type_; }

 private:
  using Content = std::variant<std::shared_ptr<const std::string>, std::shared_ptr<const Stream>, std::string, File>;

  explicit FileSource(Content content) : content_(std::move(content)) {}

  template <class T>
  const T* Get() const {
    const auto* shared = std::get_if<std::shared_ptr<const T>>(&content_);
    return shared == nullptr ? nullptr : shared->get();
  }

  Content content_;
  std::string content_type_;
};

// Receives a file's content in order, on the thread that downloads. An error ends the download and is returned.
using FileSink = std::function<absl::Status(std::string_view)>;

// Selects among a task's files. By default, a name means an output.
struct FileOptions {
  bool input = false;        // the name means an input
  std::string file_id = {};  // for a download: the input or output with this ID
};

}  // namespace penstock

#endif  // PENSTOCK_CLIENT_FILES_FILE_H_
