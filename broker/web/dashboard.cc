#include "broker/web/dashboard.h"

#include <utility>

#include "absl/strings/str_replace.h"
#include "broker/web/gzip.h"
#include "broker/web/resources.h"
#include "common/input.h"
#include "fmt/format.h"

namespace penstock::broker {
namespace {

constexpr size_t kDashboardFileMax = 16 << 20;
constexpr char kPagePolicy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'";

// Null: the dashboard has no such files.
const char* ContentTypeOfFile(std::string_view name) {
  if (name.find('/') != std::string_view::npos) return nullptr;
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  if (name.ends_with(".js")) return "text/javascript; charset=utf-8";
  if (name.ends_with(".css")) return "text/css; charset=utf-8";
  return name.ends_with(".svg") ? "image/svg+xml" : nullptr;
}

std::string MetaTag(std::string_view name, const std::string& content) {
  return fmt::format(R"(<meta name="penstock-{}" content="{}" />)", name,
                     absl::StrReplaceAll(content, {{"&", "&amp;"}, {"\"", "&quot;"}, {"<", "&lt;"}, {">", "&gt;"}}));
}

// Read by src/state/environment.ts.
std::string EnvironmentTags(const WebOptions& options) {
  return MetaTag("environment", options.environment) +
         MetaTag("environment-color", ParseEnvironmentColor(options.environment_color).value()) +
         MetaTag("task-link", options.task_link);
}

}  // namespace

Dashboard::Dashboard(const WebOptions& options)
    : folder_(options.dashboard_dir), environment_tags_(EnvironmentTags(options)) {}

bool Dashboard::IsFileName(std::string_view name) { return name.empty() || ContentTypeOfFile(name) != nullptr; }

bool Dashboard::Serve(std::string_view name, Exchange& exchange) {
  const std::string file(name.empty() ? "index.html" : name);
  const char* const type = ContentTypeOfFile(file);
  if (type == nullptr) return false;
  std::string bytes;
  const bool is_page = file == "index.html";
  bool packed = false;
  if (!folder_.empty()) {
    absl::StatusOr<std::string> read = ReadFile(folder_ + "/" + file, kDashboardFileMax);
    if (!read.ok()) return false;
    bytes = *std::move(read);
  } else if (const auto found = built_in_.find(file); found != built_in_.end()) {
    std::string& kept = packed_[file];
    if (kept.empty()) kept = Gzip(found->second, GzipEffort::kSmall);
    packed = !is_page && !kept.empty() && AcceptsGzip(exchange.request.Header("accept-encoding"));
    bytes = packed ? kept : found->second;
  } else if (name.empty()) {
    exchange.AnswerText(
        200,
        "This broker was built without its dashboard, because Node.js or the npm registry was unavailable. "
        "The HTTP API is available; see openapi.json.");
    return true;
  } else {
    return false;
  }
  if (!IsRead(exchange)) return true;
  if (is_page) absl::StrReplaceAll({{"</head>", environment_tags_ + "</head>"}}, &bytes);
  if (packed) exchange.SetHeader("Content-Encoding", "gzip");
  exchange.SetHeader("Content-Type", type);
  exchange.SetHeader("Content-Security-Policy", kPagePolicy);
  // Browsers ask each time, so that the page is never older than the broker.
  exchange.SetHeader("Cache-Control", "no-cache");
  exchange.SetHeader("Vary", "Accept-Encoding");
  AnswerResource(exchange, std::move(bytes));
  return true;
}

}  // namespace penstock::broker
