#include "common/prometheus_text.h"

#include <cmath>

#include "absl/strings/str_replace.h"
#include "common/text.h"
#include "fmt/format.h"

namespace penstock::prometheus_text {

std::string Header(std::string_view name, std::string_view type, std::string_view help) {
  return fmt::format("# HELP {0} {2}\n# TYPE {0} {1}\n", name, type, help);
}

std::string Sample(std::string_view name, std::initializer_list<Label> labels, double value) {
  std::string list;
  for (const Label& label : labels) {
    const std::string escaped =
        absl::StrReplaceAll(ToAbsl(label.value), {{"\\", R"(\\)"}, {"\"", R"(\")"}, {"\n", R"(\n)"}});
    list += fmt::format(R"({}{}="{}")", list.empty() ? '{' : ',', label.name, escaped);
  }
  if (!list.empty()) list += '}';
  return fmt::format("{}{} {}\n", name, list, Number(value));
}

std::string Number(double value) {
  if (std::isinf(value)) return value > 0 ? "+Inf" : "-Inf";
  return std::isnan(value) ? "NaN" : fmt::format("{}", value);
}

}  // namespace penstock::prometheus_text
