#include "broker/core/warnings/warnings.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "common/utf8.h"

namespace penstock::broker::warnings {
namespace {

const QueueWarnings& WarningsOf(const QueueState& queue) {
  static const auto* const none = new QueueWarnings;
  return queue.warnings != nullptr ? *queue.warnings : *none;
}

auto Matching(std::string_view code, std::string_view subject) {
  return [=](const Warning& warning) { return warning.code == code && warning.subject == subject; };
}

bool IsRateLimited(const QueueWarnings& all, std::string_view code, std::string_view subject, Time now) {
  size_t recent = 0;
  for (const Warning& warning : all.raised) {
    if (warning.code != code || warning.AgeAt(now) >= kRepeatInterval) continue;
    if (warning.subject == subject) return true;
    ++recent;
  }
  return recent >= kMaxSubjectsPerCode;
}

// Views share the old value, so it is replaced instead of modified.
void Replace(CoreContext& context, const QueueState& queue, QueueWarnings all) {
  if (context.options.paused) return;
  std::erase_if(all.raised, [&](const Warning& warning) { return !warning.IsCurrentAt(context.WallNow()); });
  context.state.FindQueue(queue.id)->warnings = std::make_shared<const QueueWarnings>(std::move(all));
  PutQueueRecord(context, queue);
}

}  // namespace

bool Ignores(const QueueState& queue, std::string_view code) { return WarningsOf(queue).ignored_codes.contains(code); }

void Raise(CoreContext& context, const QueueState& queue, std::string_view code, std::string_view subject,
           absl::FunctionRef<std::string()> message) {
  constexpr size_t kMaxMessageBytes = 2048;
  const Time now = context.WallNow();
  if (context.options.paused || Ignores(queue, code) || IsRateLimited(WarningsOf(queue), code, subject, now)) return;
  QueueWarnings all = WarningsOf(queue);
  std::erase_if(all.raised, Matching(code, subject));
  const auto has_code = [&](const Warning& warning) { return warning.code == code; };
  if (std::cmp_greater_equal(std::count_if(all.raised.begin(), all.raised.end(), has_code), kMaxSubjectsPerCode)) {
    all.raised.erase(std::find_if(all.raised.begin(), all.raised.end(), has_code));
  }
  std::string text = message().substr(0, kMaxMessageBytes);
  CleanUtf8(&text);
  context.Fact(LogFact::Kind::kWarning, FormatLogMessage("code={} queue={} detail=\"{}\"", code, queue.name, text));
  all.raised.push_back({std::string(code), std::string(subject), std::move(text), now});
  Replace(context, queue, std::move(all));
}

void Clear(CoreContext& context, const QueueState& queue, std::string_view code, std::string_view subject) {
  const std::vector<Warning>& raised = WarningsOf(queue).raised;
  if (std::none_of(raised.begin(), raised.end(), Matching(code, subject))) return;
  QueueWarnings all = WarningsOf(queue);
  std::erase_if(all.raised, Matching(code, subject));
  Replace(context, queue, std::move(all));
}

void Dismiss(CoreContext& context, const QueueState& queue, const std::string& code, bool ignore) {
  QueueWarnings all = WarningsOf(queue);
  std::erase_if(all.raised, [&](const Warning& warning) { return warning.code == code; });
  if (ignore) {
    all.ignored_codes.insert(code);
  } else {
    all.ignored_codes.erase(code);
  }
  Replace(context, queue, std::move(all));
}

void WriteRecord(const QueueState& queue, records::QueueRecord* record) {
  record->clear_warnings();
  record->clear_ignored_warnings();
  for (const Warning& warning : WarningsOf(queue).raised) {
    records::QueueRecord::Warning& stored = *record->add_warnings();
    stored.set_code(warning.code);
    stored.set_subject(warning.subject);
    stored.set_message(warning.message);
    stored.set_time(warning.time);
  }
  for (const std::string& code : WarningsOf(queue).ignored_codes) record->add_ignored_warnings(code);
}

void ReadRecord(const records::QueueRecord& record, QueueState* queue) {
  if (record.warnings().empty() && record.ignored_warnings().empty()) return;
  QueueWarnings all;
  for (const records::QueueRecord::Warning& stored : record.warnings()) {
    all.raised.push_back({stored.code(), stored.subject(), stored.message(), stored.time()});
  }
  all.ignored_codes.insert(record.ignored_warnings().begin(), record.ignored_warnings().end());
  queue->warnings = std::make_shared<const QueueWarnings>(std::move(all));
}

}  // namespace penstock::broker::warnings
