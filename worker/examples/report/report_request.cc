#include "worker/examples/report/report_request.h"

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <nlohmann/json.hpp>
#include <utility>

#include "common/status.h"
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

constexpr size_t kFileNameBytesMax = 255;

bool IsFileName(std::string_view name) {
  const auto is_forbidden = [](unsigned char c) { return c < 0x20 || c == 0x7F || c == '/' || c == '\\'; };
  return !name.empty() && name.size() <= kFileNameBytesMax && name != "." && name != ".." &&
         std::none_of(name.begin(), name.end(), is_forbidden);
}

absl::Status ReadLinks(const Json& json, std::vector<ReportLink>* links) {
  const auto read = [&](const std::string& name, const Json& element) -> absl::Status {
    RETURN_IF_ERROR(CheckObject(name, element, {"title", "page"}));
    ReportLink link;
    RETURN_IF_ERROR(Annotate(ReadText(element, "title", ReportRequest::kTitleBytesMax, &link.title), name));
    RETURN_IF_ERROR(Annotate(ReadText(element, "page", kFileNameBytesMax, &link.page), name));
    if (link.page.empty() || link.page.find('/') != std::string::npos) {
      return Wrong(name, "page: must be the name of a file in the report's directory");
    }
    if (link.title.empty()) link.title = link.page;
    links->push_back(std::move(link));
    return absl::OkStatus();
  };
  return ReadList(json, "links", "a list", ReportRequest::kDocumentsMax, read);
}

}  // namespace

absl::StatusOr<ReportRequest> ParseReportRequest(std::string_view text) {
  ASSIGN_OR_RETURN(const Json json, ParseObject("payload", text.empty() ? "{}" : text,
                                                {"title", "files", "inline", "suite", "output", "links"}));
  ReportRequest request;
  RETURN_IF_ERROR(ReadText(json, "title", ReportRequest::kTitleBytesMax, &request.title));
  RETURN_IF_ERROR(ReadText(json, "suite", ReportRequest::kSuiteBytesMax, &request.suite));
  RETURN_IF_ERROR(ReadText(json, "output", SIZE_MAX, &request.output));
  RETURN_IF_ERROR(ReadTexts(json, "files", ReportRequest::kDocumentsMax, &request.files));
  RETURN_IF_ERROR(ReadTexts(json, "inline", ReportRequest::kDocumentsMax, &request.inline_documents));
  for (size_t i = 0; i < request.files.size(); ++i) {
    if (IsFileName(request.files[i])) continue;
    return Wrong(fmt::format("files[{}]", i),
                 "must be the name of an input file, not a path; omit files, and use penstock enqueue --attach PATH");
  }
  if (!IsFileName(request.output)) {
    return Wrong("output", "must be a file name, not a path; omit it, and use penstock task download TASK report.html");
  }
  RETURN_IF_ERROR(ReadLinks(json, &request.links));
  if (request.title.empty()) request.title = request.suite.empty() ? "Test report" : request.suite;
  return request;
}

absl::Status CheckReportOptions(std::string_view text) {
  if (Json::parse(text, nullptr, /*allow_exceptions=*/false).empty()) return absl::OkStatus();
  return Wrong("options", "remove them; the report plug-in has none, and reads and writes only task files");
}

}  // namespace penstock::report
