#include "client/cli/payload_reader.h"

#include <iterator>
#include <utility>
#include <vector>

#include "client/cli/task_fields.h"
#include "common/json/syntax.h"
#include "common/mutex.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::cli {

PayloadReader::PayloadReader(int fd, bool json) : lines_(fd, kPayloadMax), json_(json) {}

absl::StatusOr<std::optional<std::string_view>> PayloadReader::Next() {
  while (true) {
    ++line_;
    const absl::StatusOr<std::optional<std::string_view>> line = lines_.Next();
    if (!line.ok()) {
      std::string problem = fmt::format("cannot read standard input: {}", ToStd(line.status().message()));
      if (absl::IsOutOfRange(line.status())) problem += kOverPayloadMax;
      return absl::Status(line.status().code(), problem);
    }
    if (!*line) return line;
    const std::string_view text = **line;
    if (text.empty() || (json_ && text.find_first_not_of(" \t") == std::string_view::npos)) continue;
    // Invalid JSON ends the input: later lines of a pretty-printed document can be valid by accident.
    if (const absl::Status valid = json_ ? api_json::CheckSyntax(text, line_) : absl::OkStatus(); !valid.ok()) {
      return absl::InvalidArgumentError(
          fmt::format("{}; --stdin-lines requires one complete JSON value per line (split an array with jq -c '.[]')",
                      ToStd(valid.message())));
    }
    return line;
  }
}

struct ReadAhead::Shared {
  void ReadAll(PayloadReader reader, size_t max_lines, size_t max_bytes) {
    while (true) {
      const absl::StatusOr<std::optional<std::string_view>> payload = reader.Next();
      MutexLock lock(mu);
      changed.Signal();
      if (!payload.ok() || !*payload) {
        end = End{payload.status(), reader.line()};
        return;
      }
      lines.push_back({std::string(**payload), reader.line(), reader.bytes()});
      bytes += (*payload)->size();
      while (!abandoned && (lines.size() >= max_lines || bytes >= max_bytes)) changed.Wait(mu);
      if (abandoned) return;
    }
  }

  Mutex mu;
  CondVar changed;
  std::vector<PayloadLine> lines ABSL_GUARDED_BY(mu);
  size_t bytes ABSL_GUARDED_BY(mu) = 0;
  std::optional<End> end ABSL_GUARDED_BY(mu);
  bool abandoned ABSL_GUARDED_BY(mu) = false;
};

ReadAhead::ReadAhead(int fd, bool json, size_t max_lines, size_t max_bytes)
    : shared_(std::make_shared<Shared>()),
      thread_(&Shared::ReadAll, shared_, PayloadReader(fd, json), max_lines, max_bytes) {}

ReadAhead::~ReadAhead() {
  bool ended = false;
  {
    MutexLock lock(shared_->mu);
    shared_->abandoned = true;
    shared_->changed.Signal();
    ended = shared_->end.has_value();
  }
  // A read from a pipe or a terminal may never return.
  ended ? thread_.join() : thread_.detach();
}

std::optional<ReadAhead::End> ReadAhead::Take(absl::Duration timeout, std::deque<PayloadLine>* lines) {
  Shared& shared = *shared_;
  MutexLock lock(shared.mu);
  if (shared.lines.empty() && !shared.end && timeout > absl::ZeroDuration()) shared.changed.WaitFor(shared.mu, timeout);
  lines->insert(lines->end(), std::make_move_iterator(shared.lines.begin()),
                std::make_move_iterator(shared.lines.end()));
  shared.lines.clear();
  shared.bytes = 0;
  shared.changed.Signal();
  return shared.end;
}

}  // namespace penstock::cli
