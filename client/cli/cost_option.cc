#include "client/cli/cost_option.h"

#include <cstdint>
#include <map>
#include <vector>

#include "absl/strings/str_join.h"
#include "client/cli/arguments.h"
#include "common/written_values.h"
#include "fmt/format.h"

namespace penstock::cli {

void AddCostOption(CLI::App& command, const std::string& help, TaskArguments* out) {
  static constexpr uint64_t kMaxPlainCost = 1'000;
  const auto check = [](const std::string& text) {
    const auto [unit, amount] = ToPair(text, text.find('='));
    const absl::StatusOr<uint64_t> number = ParseCount(unit.empty() ? text : amount);
    if (number.ok() && (!unit.empty() || (*number >= 1 && *number <= kMaxPlainCost))) return std::string();
    return fmt::format("invalid value '{}'; expected a number from 1 to {}, or a named cost such as tokens=12000", text,
                       kMaxPlainCost);
  };
  const auto set = [out](const std::string& text) {
    const auto [unit, amount] = ToPair(text, text.find('='));
    if (unit.empty()) {
      out->spec.set_cost(static_cast<uint32_t>(*ParseCount(text)));
    } else {
      (*out->spec.mutable_named_costs())[unit] = *ParseCount(amount);
    }
    out->given.add_paths(unit.empty() ? "cost" : "named_costs");
  };
  AddTexts(command, "--cost", set, "[UNIT=]NUMBER", help)->check(check);
}

std::string CostText(const v1::TaskSpec& spec) {
  std::vector<std::string> parts;
  if (spec.cost() > 1) parts.push_back(std::to_string(spec.cost()));
  const std::map<std::string, uint64_t> named(spec.named_costs().begin(), spec.named_costs().end());
  if (!named.empty()) parts.push_back(absl::StrJoin(named, ", ", absl::PairFormatter("=")));
  return absl::StrJoin(parts, ", ");
}

}  // namespace penstock::cli
