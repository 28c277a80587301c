#ifndef PENSTOCK_BROKER_CORE_RECOVERY_AUDIT_READER_H_
#define PENSTOCK_BROKER_CORE_RECOVERY_AUDIT_READER_H_

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/function_ref.h"
#include "broker/core/recovery/audit.h"
#include "broker/core/state/core_context.h"
#include "broker/storage/envelope.h"
#include "broker/storage/records.h"
#include "fmt/format.h"

namespace penstock::broker {

// Reads records for --verify, and adds problems to the report.
class AuditReader {
 public:
  using Visit = absl::FunctionRef<void(std::string_view key, std::string_view value)>;

  AuditReader(CoreContext& context, AuditReport& report) : context_(context), report_(report) {}

  CoreContext& context() { return context_; }
  AuditReport& report() { return report_; }

  template <class... Args>
  void Problem(fmt::format_string<Args...> text, Args&&... args) {
    report_.findings.push_back({fmt::format(text, std::forward<Args>(args)...), TaskId()});
  }
  // One that concerns a task: the text's first argument.
  template <class... Args>
  void ProblemOf(TaskId task, fmt::format_string<std::string, Args...> text, Args&&... args) {
    report_.findings.push_back({fmt::format(text, task.ToString(), std::forward<Args>(args)...), task});
  }
  void Need(const absl::Status& status, std::string_view what, TaskId task = TaskId()) {
    if (!status.ok()) report_.findings.push_back({fmt::format("{}: {}", what, ToStd(status.message())), task});
  }
  void Scan(Family family, std::string_view begin, std::string_view end, std::string_view what, Visit visit) {
    Need(context_.commit.Scan(family, begin, end,
                              [&](std::string_view key, std::string_view value) {
                                visit(key, value);
                                return true;
                              }),
         fmt::format("scan {}", what));
  }
  // Visits the keys of one kind: partition byte, kind byte.
  void Each(Family family, char kind, Visit visit) {
    Scan(family, context_.keys.First(kind), context_.keys.Past(kind), std::string_view(&kind, 1), visit);
  }
  std::string_view Open(std::string_view key, std::string_view value, std::string_view what) {
    auto body = OpenValue(key, value);
    Need(body.status(), what);
    return body.ok() ? *body : std::string_view();
  }
  // nullopt: it cannot be read.
  template <class Record>
  std::optional<Record> Read(std::string_view key, std::string_view value, std::string_view what,
                             TaskId task = TaskId()) {
    auto record = OpenRecord<Record>(key, value);
    Need(record.status(), what, task);
    return record.ok() ? std::optional(*std::move(record)) : std::nullopt;
  }

 private:
  CoreContext& context_;
  AuditReport& report_;
};

}  // namespace penstock::broker

#endif  // PENSTOCK_BROKER_CORE_RECOVERY_AUDIT_READER_H_
