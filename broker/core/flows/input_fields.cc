#include "broker/core/flows/input_fields.h"

#include <algorithm>

#include "broker/core/flows/json_values.h"
#include "common/status.h"
#include "fmt/format.h"

namespace penstock::broker::flows {

absl::Status InputFields::CheckPath(std::string_view source) {
  constexpr int kMaxNames = 16;
  if (!source.ends_with('.') && source.find("..") == std::string_view::npos &&
      source.find_first_of("[]{}*") == std::string_view::npos &&
      std::count(source.begin(), source.end(), '.') <= kMaxNames)
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      fmt::format("invalid path '{}'; expected up to {} field names without array indexes, as in $input.customer.id",
                  Abbreviate(source), kMaxNames));
}

// Errors quote nothing from the input, because reading them does not require the read-payloads permission.
absl::StatusOr<std::string_view> InputFields::Find(std::string_view source) {
  RETURN_IF_ERROR(CheckPath(source));
  const auto missing = [&](std::string_view reason) {
    return absl::InvalidArgumentError(fmt::format("cannot read {}: {}", Abbreviate(source), Abbreviate(reason)));
  };
  if (input_.empty()) return missing("the workflow has no input; pass a JSON object with this field");
  std::string_view value = input_;
  for (size_t dot = source.find('.'); dot != std::string_view::npos;) {
    const std::string parent(source.substr(0, dot));
    auto object = objects_.find(parent);
    if (object == objects_.end()) {
      if (!IsJson(value, '{')) return missing(parent + " is not a JSON object; correct the input or the path");
      object = objects_.emplace(parent, api_json::SplitObject(value)).first;
    }
    const size_t begin = dot + 1;
    dot = source.find('.', begin);
    const std::string name(source.substr(begin, dot - begin));
    const auto field = object->second.find(name);
    if (field == object->second.end())
      return missing(fmt::format("{} has no field '{}'; add it to the input, or correct the path", parent, name));
    value = field->second;
  }
  return value;
}

}  // namespace penstock::broker::flows
