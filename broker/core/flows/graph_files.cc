#include "broker/core/flows/graph_files.h"

#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "broker/core/files/specs.h"
#include "broker/core/files/task_files.h"
#include "fmt/format.h"

namespace penstock::broker::flows {
namespace {

std::vector<v1::TaskFile> FilesOfSource(Env& env, const Flow& flow, const std::string& source) {
  const Definition& definition = *flow.definition;
  if (source == kInputSource) return {definition.spec.files().begin(), definition.spec.files().end()};
  const StepRecord& step = flow.journal.steps(definition.graph->numbers.at(source));
  if (step.state() != v1::STEP_STATE_COMPLETED) return {};
  return env.lifecycle.files().OutputsOfStep(flow.id, step.id());
}

template <class Files>
absl::Status CheckFileNames(const Files& all, std::string_view origin) {
  if (std::ssize(all) > files::kMaxFiles) {
    return absl::InvalidArgumentError(
        fmt::format("{} has more than {} files; put them into an archive", origin, files::kMaxFiles));
  }
  std::set<std::string_view> names;
  for (const v1::TaskFile& file : all) {
    if (names.insert(file.name()).second) continue;
    return absl::InvalidArgumentError(
        fmt::format("{} has two files named {}; attach them under different names", origin, file.name()));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status AddFilesFrom(Env& env, const Flow& flow, const v1::WorkflowStep& node, v1::TaskSpec* spec) {
  std::set<std::string_view> seen;
  for (const std::string& source : node.files_from()) {
    if (!seen.insert(source).second || spec->files_size() > files::kMaxFiles) continue;
    for (v1::TaskFile& file : FilesOfSource(env, flow, source)) *spec->add_files() = std::move(file);
    env.Spend(1);
  }
  return CheckFileNames(spec->files(), "files_from");
}

absl::StatusOr<bool> PublishFilesOf(Env& env, const Flow& flow, const std::string& step) {
  const std::vector<v1::TaskFile> outputs = FilesOfSource(env, flow, step);
  if (outputs.empty()) return false;
  RETURN_IF_ERROR(CheckFileNames(outputs, "step " + step));
  env.lifecycle.files().SetOutputs(flow.id, outputs);
  env.Spend(4 * std::ssize(outputs));
  return true;
}

}  // namespace penstock::broker::flows
