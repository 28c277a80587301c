#include "worker/examples/report/report_request.h"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <initializer_list>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "common/crc32c.h"
#include "common/percent_encoding.h"
#include "common/status.h"
#include "common/utf8.h"
#include "fmt/format.h"
#include "fmt/ranges.h"
#include "worker/examples/report/html_text.h"
#include "worker/examples/report/report_model.h"

namespace penstock::report {
namespace {

using Json = nlohmann::json;

absl::Status Wrong(std::string_view field, std::string_view what) {
  return absl::InvalidArgumentError(fmt::format("{}: {}", field, what));
}

absl::Status CheckObject(std::string_view what, const Json& json, std::initializer_list<std::string_view> fields) {
  if (!json.is_object()) return Wrong(what, fmt::format("must be a JSON object, not {}", json.type_name()));
  for (const auto& item : json.items()) {
    if (std::find(fields.begin(), fields.end(), item.key()) != fields.end()) continue;
    return Wrong(CutUtf8(item.key(), 100),
                 fmt::format("unknown field; expected one of {}", fmt::join(fields.begin(), fields.end(), ", ")));
  }
  return absl::OkStatus();
}

absl::StatusOr<Json> ParseObject(std::string_view what, std::string_view text,
                                 std::initializer_list<std::string_view> fields) {
  Json json;
  try {
    json = Json::parse(text);
  } catch (const Json::exception& error) {
    std::string why = error.what();  // It quotes the payload, which may be anything.
    std::replace_if(
        why.begin(), why.end(), [](char c) { return static_cast<unsigned char>(c) >= 0x80; }, '?');
    return Wrong(what, fmt::format("is not valid JSON: {}", why));
  }
  RETURN_IF_ERROR(CheckObject(what, json, fields));
  return json;
}

// Leaves `value` as it is when the field is absent.
absl::Status ReadText(const Json& json, const char* field, size_t size_bytes_max, std::string* value) {
  const auto found = json.find(field);
  if (found == json.end()) return absl::OkStatus();
  if (!found->is_string()) return Wrong(field, fmt::format("must be a string, not {}", found->type_name()));
  *value = found->get<std::string>();
  if (value->size() > size_bytes_max) return Wrong(field, fmt::format("must be at most {} bytes", size_bytes_max));
  return absl::OkStatus();
}

// Calls `read` for each element of a list, if there is one, with what it is called ("files[2]").
template <class Read>
absl::Status ReadList(const Json& json, const char* field, std::string_view kind, size_t count_max, const Read& read) {
  const auto found = json.find(field);
  if (found == json.end()) return absl::OkStatus();
  if (!found->is_array()) return Wrong(field, fmt::format("must be {}, not {}", kind, found->type_name()));
  if (found->size() > count_max) return Wrong(field, fmt::format("must have at most {} elements", count_max));
  for (size_t i = 0; i < found->size(); ++i) RETURN_IF_ERROR(read(fmt::format("{}[{}]", field, i), (*found)[i]));
  return absl::OkStatus();
}

absl::Status ReadTexts(const Json& json, const char* field, size_t count_max, std::vector<std::string>* values) {
  return ReadList(json, field, "a list of strings", count_max, [&](const std::string& name, const Json& element) {
    if (!element.is_string()) return Wrong(name, fmt::format("must be a string, not {}", element.type_name()));
    values->push_back(element.get<std::string>());
    return absl::OkStatus();
  });
}

constexpr std::string_view kFileUrl = "file://";

// The path that a file URL names; nothing when it is not written as it should be.
std::optional<std::string> PathOfUrl(std::string_view url) {
  if (!HasValidPercentEscapes(url)) return std::nullopt;
  return PercentDecode(url.substr(kFileUrl.size()));
}

// Checks a path, and makes one of a URL.
absl::Status ReadPath(std::string_view field, std::string* path) {
  constexpr size_t kPathBytesMax = 4095;
  if (path->starts_with(kFileUrl)) {
    std::optional<std::string> named = PathOfUrl(*path);
    if (!named.has_value())
      return Wrong(field, "is a URL with invalid percent-encoding: % must be followed by two hexadecimal digits");
    *path = *std::move(named);
  }
  if (path->empty() || path->front() != '/') {
    return Wrong(field, fmt::format("must be an absolute path, not '{}'", *path));
  }
  if (path->size() > kPathBytesMax) return Wrong(field, fmt::format("must be at most {} bytes", kPathBytesMax));
  if (path->find('\0') != std::string::npos) return Wrong(field, "must not contain a NUL byte");
  return absl::OkStatus();
}

absl::Status ReadPaths(std::string_view field, std::vector<std::string>* paths) {
  for (size_t i = 0; i < paths->size(); ++i) {
    RETURN_IF_ERROR(ReadPath(fmt::format("{}[{}]", field, i), &(*paths)[i]));
  }
  return absl::OkStatus();
}

absl::Status ReadLinks(const Json& json, std::vector<ReportLink>* links) {
  constexpr size_t kNameBytesMax = 255;
  const auto read = [&](const std::string& name, const Json& element) -> absl::Status {
    RETURN_IF_ERROR(CheckObject(name, element, {"title", "page"}));
    ReportLink link;
    RETURN_IF_ERROR(Annotate(ReadText(element, "title", ReportRequest::kTitleBytesMax, &link.title), name));
    RETURN_IF_ERROR(Annotate(ReadText(element, "page", kNameBytesMax, &link.page), name));
    if (link.page.empty() || link.page.find('/') != std::string::npos) {
      return Wrong(name, "page: must be the name of a file in the report's directory");
    }
    if (link.title.empty()) link.title = link.page;
    links->push_back(std::move(link));
    return absl::OkStatus();
  };
  return ReadList(json, "links", "a list", ReportRequest::kDocumentsMax, read);
}

// A file's name made of a title: letters and digits stay, spaces become dashes. When more than that is lost, a checksum
// keeps the names of two titles apart.
std::string FileNameOf(std::string_view title) {
  constexpr size_t kNameBytesMax = 100;
  std::string name;
  bool exact = title.size() <= kNameBytesMax;
  for (const char c : title.substr(0, kNameBytesMax)) {
    if (std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_' || (c == '.' && !name.empty())) {
      name += c;
      continue;
    }
    exact = exact && (c == ' ' || c == '-');
    if (!name.empty() && name.back() != '-') name += '-';
  }
  while (!name.empty() && (name.back() == '-' || name.back() == '.')) name.pop_back();
  if (name.empty()) name = "report";
  if (!exact) name += fmt::format("-{:08x}", Crc32c(title));
  return name + ".html";
}

}  // namespace

std::string ReportRequest::OutputPath() const {
  if (output.ends_with(".html") || output.ends_with(".htm")) return output;
  return output + (output.back() == '/' ? "" : "/") + FileNameOf(title);
}

std::string PathText(std::string_view path) {
  return IsUtf8(path) ? std::string(path) : std::string(kFileUrl) + EscapeUrl(path);
}

absl::StatusOr<ReportRequest> ParseReportRequest(std::string_view text) {
  ASSIGN_OR_RETURN(const Json json,
                   ParseObject("payload", text, {"title", "files", "inline", "suite", "output", "links"}));
  ReportRequest request;
  RETURN_IF_ERROR(ReadText(json, "title", ReportRequest::kTitleBytesMax, &request.title));
  RETURN_IF_ERROR(ReadText(json, "suite", ReportRequest::kSuiteBytesMax, &request.suite));
  RETURN_IF_ERROR(ReadText(json, "output", SIZE_MAX, &request.output));
  RETURN_IF_ERROR(ReadTexts(json, "files", ReportRequest::kDocumentsMax, &request.files));
  RETURN_IF_ERROR(ReadTexts(json, "inline", ReportRequest::kDocumentsMax, &request.inline_documents));
  RETURN_IF_ERROR(ReadPaths("files", &request.files));
  if (request.files.empty() && request.inline_documents.empty()) {
    return Wrong("files", "specify at least one JUnit XML file, or provide one in inline");
  }
  if (request.output.empty()) return Wrong("output", "is required: the directory or the .html file to write");
  RETURN_IF_ERROR(ReadPath("output", &request.output));
  RETURN_IF_ERROR(ReadLinks(json, &request.links));
  if (request.title.empty()) request.title = request.suite.empty() ? "Test report" : request.suite;
  return request;
}

absl::StatusOr<ReportOptions> ParseReportOptions(std::string_view text) {
  ASSIGN_OR_RETURN(const Json json, ParseObject("options", text, {"folders"}));
  ReportOptions options;
  RETURN_IF_ERROR(ReadTexts(json, "folders", 1'000, &options.folders));
  RETURN_IF_ERROR(ReadPaths("folders", &options.folders));
  return options;
}

}  // namespace penstock::report
