#ifndef PENSTOCK_COMMON_WORKFLOW_SOURCES_H_
#define PENSTOCK_COMMON_WORKFLOW_SOURCES_H_

// The sources from which the steps of a graph read, as both the broker and the CLI recognize them.

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/ascii.h"
#include "penstock/v1/task.pb.h"

namespace penstock::workflow_sources {

inline constexpr std::string_view kInputFieldPrefix = "$input.";

inline bool IsInputField(std::string_view source) { return source.starts_with(kInputFieldPrefix); }
inline bool IsInput(std::string_view source) { return source == "$input" || IsInputField(source); }

inline bool IsWordCharacter(char c) { return absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '_'; }

// Whether `text` has a source such as $input as a whole word, unlike in $inputs or $$input.
inline bool Mentions(std::string_view text, std::string_view source) {
  for (size_t at = text.find(source); at != std::string_view::npos; at = text.find(source, at + 1)) {
    const size_t end = at + source.size();
    if ((at == 0 || text[at - 1] != '$') && (end == text.size() || !IsWordCharacter(text[end]))) return true;
  }
  return false;
}

struct Use {
  std::string field;  // "input", "for_each" or "inputs.NAME"
  std::string_view source;
};

// Sorted by field.
inline std::vector<Use> UsesOf(const v1::WorkflowStep& step) {
  std::vector<Use> uses;
  if (!step.for_each().empty()) uses.push_back({"for_each", step.for_each()});
  if (!step.input().empty()) uses.push_back({"input", step.input()});
  for (const auto& [name, source] : step.inputs()) uses.push_back({"inputs." + name, source});
  std::sort(uses.begin(), uses.end(), [](const Use& a, const Use& b) { return a.field < b.field; });
  return uses;
}

template <class Predicate>
bool AnySource(const v1::WorkflowStep& step, Predicate matches) {
  return (!step.input().empty() && matches(step.input())) || (!step.for_each().empty() && matches(step.for_each())) ||
         std::any_of(step.inputs().begin(), step.inputs().end(), [&](const auto& use) { return matches(use.second); });
}

inline bool HasSources(const v1::WorkflowStep& step) {
  return AnySource(step, [](std::string_view) { return true; });
}

inline bool HasDependencies(const v1::WorkflowStep& step) {
  const auto is_step = [](std::string_view source) { return !source.starts_with('$'); };
  return !step.depends_on().empty() || AnySource(step, is_step) ||
         std::any_of(step.files_from().begin(), step.files_from().end(), is_step);
}

inline bool ReadsInput(const v1::Workflow& workflow) {
  return std::any_of(workflow.steps().begin(), workflow.steps().end(),
                     [](const v1::WorkflowStep& step) { return AnySource(step, IsInput); });
}

}  // namespace penstock::workflow_sources

#endif  // PENSTOCK_COMMON_WORKFLOW_SOURCES_H_
