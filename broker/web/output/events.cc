#include "broker/web/output/events.h"

#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "broker/api/output/emit.h"
#include "broker/web/connect_error.h"
#include "common/json/media_type.h"
#include "common/json/syntax.h"
#include "common/unavailable_result.h"
#include "common/utf8.h"
#include "fmt/format.h"

namespace penstock::broker::web {
namespace {

void AppendEntryEvent(const v1::OutputEntry& entry, std::string* out) {
  absl::StrAppend(out, entry.has_restart() ? "event: restart\nid: " : "id: ", entry.position(),
                  "\ndata: {\"position\":", entry.position());
  if (!entry.has_restart()) {
    return absl::StrAppend(out, R"(,"step":)", api_json::Quote(entry.step()), R"(,"value":)", entry.json(), "}\n\n");
  }
  const v1::OutputRestart& restart = entry.restart();
  std::vector<std::string> steps;
  for (const std::string& step : restart.steps()) steps.push_back(api_json::Quote(step));
  absl::StrAppend(out, R"(,"attempt":)", restart.attempt(), R"(,"keepThrough":)", restart.keep_through(),
                  R"(,"steps":[)", absl::StrJoin(steps, ","), "]}\n\n");
}

// These three return a JSON member with its leading comma, or nothing.

std::string ErrorMember(std::string_view type, std::string_view message) {
  return fmt::format(R"(,"error":{{"type":{},"message":{}}})", api_json::QuoteLossy(type),
                     api_json::QuoteLossy(message));
}

std::string ResultMember(const v1::Task& task) {
  const std::string& result = task.result();
  const std::string& type = task.result_content_type();
  if (IsUnavailableResult(type)) return ErrorMember("unavailable", "the task completed, but its result is unavailable");
  if (result.empty()) return "";
  if (api_json::IsBinaryEncoding(type) || !IsUtf8(result)) {
    return R"(,"resultBase64":)" + api_json::Quote(absl::Base64Escape(result));
  }
  const bool is_json = api_json::MentionsJson(type) && api_json::IsValid(result);
  return R"(,"result":)" + (is_json ? output::ToSingleLine(result) : api_json::Quote(result));
}

std::string CauseMember(const v1::Task& task) {
  if (task.state() == v1::TASK_STATE_CANCELLED) {
    return task.cancel_reason().empty() ? "" : ErrorMember("cancelled", task.cancel_reason());
  }
  if (task.attempts().empty() || !task.attempts().rbegin()->has_error()) return "";
  const v1::TaskError& error = task.attempts().rbegin()->error();
  return ErrorMember(error.type(), error.message());
}

std::string OutcomeJson(const v1::Task& task, bool show_error) {
  if (task.state() == v1::TASK_STATE_COMPLETED) return fmt::format(R"({{"state":"completed"{}}})", ResultMember(task));
  return fmt::format(R"({{"state":"{}"{}}})", task.state() == v1::TASK_STATE_DEAD ? "dead" : "cancelled",
                     show_error ? CauseMember(task) : "");
}

std::string FinalEvent(std::string_view type, std::string_view json) {
  return fmt::format("event: {}\nid: {}\ndata: {}\n\n", type, kFinalEventId, json);
}

}  // namespace

std::string FormatEvents(const v1::StreamOutputResponse& response, bool show_error) {
  std::string events;
  for (const v1::OutputEntry& entry : response.entries()) AppendEntryEvent(entry, &events);
  if (response.has_task()) events += FinalEvent("end", OutcomeJson(response.task(), show_error));
  return events;
}

std::string FormatFailure(const absl::Status& status) { return FinalEvent("failure", ConnectStatus(status).Json()); }

}  // namespace penstock::broker::web
