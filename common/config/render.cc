#include "common/config/render.h"

#include <vector>

#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "common/config/redaction.h"
#include "fmt/format.h"

namespace penstock {
namespace {

constexpr size_t kWidth = 100;

// Words in comment lines of at most kWidth characters. Lines of the text stay lines.
std::string Comment(const std::string& text, size_t indent) {
  const std::string margin = std::string(indent, ' ') + "#";
  std::string out;
  for (const std::string& line : std::vector<std::string>(absl::StrSplit(text, '\n'))) {
    std::string comment = margin;
    for (const std::string& word : std::vector<std::string>(absl::StrSplit(line, ' ', absl::SkipEmpty()))) {
      if (comment.size() + 1 + word.size() > kWidth && comment != margin) {
        out += comment + "\n";
        comment = margin;
      }
      comment += " " + word;
    }
    out += comment + "\n";
  }
  return out;
}

// Calls `section(path, indent)` at the start of each section and `option(option, name, indent)` for each option.
template <class SectionFn, class OptionFn>
void Walk(const OptionSet& options, SectionFn section, OptionFn option) {
  std::vector<std::string> open;
  for (const Option& each : options.options()) {
    const std::vector<std::string> parts = absl::StrSplit(each.about().path, '.');
    size_t shared = 0;
    while (shared < open.size() && shared + 1 < parts.size() && open[shared] == parts[shared]) ++shared;
    open.resize(shared);
    while (open.size() + 1 < parts.size()) {
      open.push_back(parts[open.size()]);
      section(absl::StrJoin(open, "."), open.back(), 2 * (open.size() - 1));
    }
    option(each, parts.back(), 2 * open.size());
  }
}

}  // namespace

std::string RenderEffective(const OptionSet& options) {
  std::string out;
  Walk(
      options,
      [&](const std::string&, const std::string& name, size_t indent) {
        out += fmt::format("{:{}}{}:\n", "", indent, name);
      },
      [&](const Option& option, const std::string& name, size_t indent) {
        if (option.subtree() == nullptr) {
          out += fmt::format("{:{}}{}: {}  # {}\n", "", indent, name, option.Yaml(), option.origin());
        } else if (option.subtree()->kind != YamlNode::Kind::kNull) {
          out += fmt::format("{:{}}{}:  # {}\n", "", indent, name, option.origin());
          out += EmitYaml(RedactSecrets(*option.subtree()), static_cast<int>(indent) + 2);
        }
      });
  return out;
}

std::string RenderCommented(const OptionSet& options, const std::string& title) {
  std::string out = Comment(title, 0);
  Walk(
      options,
      [&](const std::string& path, const std::string& name, size_t indent) {
        out += "\n";
        const auto what = options.sections().find(path);
        if (what != options.sections().end()) out += Comment(what->second, indent);
        out += fmt::format("{:{}}{}:\n", "", indent, name);
      },
      [&](const Option& option, const std::string& name, size_t indent) {
        if (!out.ends_with(":\n")) out += "\n";
        std::string text = option.about().what;
        if (!option.about().why.empty()) text += " " + option.about().why;
        if (!option.valid().empty()) text += "\nValid: " + option.valid() + ".";
        out += Comment(text, indent);
        if (option.subtree() == nullptr) out += fmt::format("{:{}}{}: {}\n", "", indent, name, option.Yaml());
      });
  return out;
}

}  // namespace penstock
