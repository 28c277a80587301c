#include "tests/languages/driver_files.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "common/status.h"

namespace penstock::languages {
namespace {

FileSink AppendTo(std::string* content) {
  return [content](std::string_view data) {
    content->append(data);
    return absl::OkStatus();
  };
}

}  // namespace

bool HasFiles(const Json& request) {
  const auto has_files = [](const Json& task) { return task.contains("files"); };
  const auto tasks = request.find("tasks");
  if (tasks != request.end()) return std::any_of(tasks->begin(), tasks->end(), has_files);
  return request.contains("task") && has_files(request.at("task"));
}

absl::StatusOr<Json> DownloadFile(Client& client, const Json& request) {
  std::string content;
  RETURN_IF_ERROR(client.Download(request.value("task_id", ""), request.value("name", ""), AppendTo(&content),
                                  {.input = request.value("input", false)}));
  return Json{{"data", absl::Base64Escape(content)}};
}

absl::StatusOr<Json> CreateFileLink(Client& client, const Json& request) {
  ASSIGN_OR_RETURN(const std::string url, client.FileLink(request.value("task_id", ""), request.value("name", "")));
  return Json{{"url", url}};
}

absl::StatusOr<Json> RunFiles::Obey(const Json& order, TaskContext& context) {
  if (order.at("do") == "read_file") {
    std::string content;
    RETURN_IF_ERROR(context.Download(order.value("name", ""), AppendTo(&content)));
    return Json{{"data", absl::Base64Escape(content)}};
  }
  const Json& source = order.at("source");
  ASSIGN_OR_RETURN(const File file, context.Attach(source.value("name", ""), ToFileSource(source)));
  attached_[file.name] = file;
  return ToJson(file);
}

Outcome RunFiles::Return(const std::string& name) const {
  const StepValue value = EncodeValue(attached_.at(name)).value();
  return Outcome::Done(value.data, value.content_type);
}

}  // namespace penstock::languages
