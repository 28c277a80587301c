#ifndef PENSTOCK_BROKER_WEB_TASK_REQUEST_H_
#define PENSTOCK_BROKER_WEB_TASK_REQUEST_H_

// What downloads of results and of files share: signed links, the wait for the task, and the responses without content.
// All of it runs on the web server's thread.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "broker/api/api.h"
#include "broker/api/tasks/result_links.h"
#include "broker/web/server/exchange.h"
#include "penstock/v1/task.pb.h"

namespace penstock::broker::web {

// A request for a task's result or one of its files.
struct TaskRequest {
  // The holder of a link has no account. It gets only the sentence `for_people`, and nothing about the task.
  void Reject(const absl::Status& status, std::string_view for_people, int http_status = 0) const;
  // Rejects with the error of a call.
  void Fail(const absl::Status& status) const;
  // `hint` ends the text for callers without a link.
  void AnswerUnfinished(const v1::Task& task, std::string_view hint = {}) const;
  // For a dead or cancelled task.
  void RejectIncomplete(const v1::Task& task) const;

  Api* api = nullptr;
  Caller caller;
  std::shared_ptr<Exchange> exchange;
  std::string_view noun;  // "result" or "file"
  std::string task_id;    // empty: the query parameters have a unique key
  std::optional<ResultLink> link = std::nullopt;
};

struct FoundTask {
  v1::Task task;
  bool finished = false;
  absl::Duration cacheable_for;  // if the task is completed
};
using OnTaskFound = std::function<void(const TaskRequest& request, FoundTask found)>;

// Sets the headers that keep scripts in a task's content from running. False: it has rejected the method.
bool BeginTaskContent(Exchange& exchange);

// Whether a stored content type can be the value of a header.
bool IsSafeContentType(std::string_view type);

// `token` follows `kind.path`. Absent: it has responded that the link is invalid or has expired.
std::optional<TaskRequest> RequestOfLink(Api& front, const LinkKind& kind, std::string_view token,
                                         std::string_view noun, const std::shared_ptr<Exchange>& exchange);

// Waits for the task as long as the request asks. Calls `found`, or else responds with an error.
void AwaitTask(TaskRequest request, OnTaskFound found);

}  // namespace penstock::broker::web

#endif  // PENSTOCK_BROKER_WEB_TASK_REQUEST_H_
