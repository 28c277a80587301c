#include "client/cli/workflow/source_map.h"

#include "common/status_details.h"
#include "fmt/format.h"

namespace penstock::cli::workflow {

void SourceMap::Remove(const std::string& path) {
  std::erase_if(sources_, [&](const auto& source) {
    return source.first == path || source.first.starts_with(path + "[") || source.first.starts_with(path + ".");
  });
}

absl::Status SourceMap::Locate(const absl::Status& status) const {
  if (status.ok() || sources_.empty()) return status;
  std::string problem(status.message());
  std::string field = FieldOf(status);
  if (field.empty()) field = problem.substr(0, problem.find(": "));
  if (problem.starts_with(field + ": ")) problem.erase(0, field.size() + 2);
  if (field.starts_with("schedule.")) field.erase(0, field.find('.') + 1);
  for (size_t end = field.size(); end != 0 && end != std::string::npos; end = field.find_last_of(".[", end - 1)) {
    const auto source = sources_.find(field.substr(0, end));
    if (source == sources_.end()) continue;
    return {status.code(), fmt::format("{}{}: {}", source->second, field.substr(end), problem)};
  }
  return status;
}

}  // namespace penstock::cli::workflow
